/*
 * find.c - runs one step of an entity search (sharding/find/find.h) over all shards, and merges
 * their hits into one page.
 *
 * A shard is searched in this node's replica, which needs no leader. If this node has no replica,
 * the shard is searched at its leader.
 *
 * Threads: shard thread 0.
 */
#include "sharding/find/find.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/pack.h"
#include "proto/position.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/node/node_core.h"

#define STEP_LOOKS  262144u /* records to scan per step, over all shards */
#define LEAST_LOOKS 64u     /* minimum records to scan per shard */
/* The most local shards that one text search reads at once. It is low because feeds use the same
 * queue of disk reads. */
#define READS_MAX   4u
#define PATIENCE_MS 3000u /* timeout of a search at another node */
#define FROM_END    UINT64_MAX

struct part {
	struct ac_call call; /* must be first: cast to the part */
	struct rt_post back;
	struct step *step;
	uint64_t committed; /* this node's committed offset; 0 if another node is asked */
	char id[12];
	struct rt_bytes payload; /* data is NULL if the shard has nothing left to search */
	Troupe__Find__Found *found;
	Troupe__Find__Missed missed;
	size_t taken; /* number of hits already added to the page */
};

struct step {
	struct rt_post begin;
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Find__Search *search;
	bool by_text;
	uint64_t *upto; /* for each shard, the newest offset that is not searched yet */
	struct part *parts;
	uint32_t begun, reads, in_flight;
};

/* ---- the response ---- */
static Troupe__Find__Hit *part_head(const struct part *part)
{
	return part->found != NULL && part->taken < part->found->n_hits
		       ? part->found->hits[part->taken]
		       : NULL;
}

/* Returns the part whose next hit sorts first, or NULL if no hit is left. */
static struct part *step_first(const struct step *step)
{
	struct part *first = NULL;
	for (uint32_t i = 0; i < step->node->shard_count; i++) {
		const Troupe__Find__Hit *hit = part_head(&step->parts[i]);
		const Troupe__Find__Hit *best = first == NULL ? NULL : part_head(first);
		if (hit != NULL &&
			(best == NULL || (step->by_text ? hit->time_ms > best->time_ms
							: sh_find_compare(hit, best) < 0))) {
			first = &step->parts[i];
		}
	}
	return first;
}

/* Returns the time back to which all shards have been searched. Older hits wait for a later step,
 * since a newer hit may still be found. */
static uint64_t step_horizon(const struct step *step)
{
	uint64_t horizon_ms = 0;
	for (uint32_t i = 0; i < step->node->shard_count; i++) {
		const Troupe__Find__Found *found = step->parts[i].found;
		if (found != NULL && found->left > 0 && found->back_to_ms > horizon_ms) {
			horizon_ms = found->back_to_ms;
		}
	}
	return horizon_ms;
}

static void step_move_back(struct step *step, Troupe__Find__Found *all)
{
	for (uint32_t i = 0; i < step->node->shard_count; i++) {
		const Troupe__Find__Found *found = step->parts[i].found;
		const Troupe__Find__Hit *waits = part_head(&step->parts[i]);
		step->upto[i] = waits != NULL ? waits->offset : found != NULL ? found->left : 0;
		all->left += step->upto[i];
		all->looked += found != NULL ? found->left + found->looked - step->upto[i] : 0;
		if (waits != NULL && waits->time_ms > all->back_to_ms) {
			all->back_to_ms = waits->time_ms;
		}
	}
	all->back_to_ms = all->back_to_ms == UINT64_MAX ? 0 : all->back_to_ms;
	all->more = all->left > 0;
}

static void step_answer(struct step *step)
{
	uint32_t shards = step->node->shard_count;
	size_t capacity = PR_POSITION_MAX(shards) + PS_PID_MAX;
	Troupe__Find__Hit *hits[SH_FIND_HITS];
	Troupe__Find__Missed *missed[SH_SHARDS_MAX];
	Troupe__Find__Found all = TROUPE__FIND__FOUND__INIT;
	struct part *first;
	all.hits = hits;
	all.missed = missed;
	all.next = RT_MUST(calloc(1, capacity));
	all.back_to_ms = step_horizon(step);
	while ((first = step_first(step)) != NULL && all.n_hits < step->search->limit &&
		part_head(first)->time_ms >= all.back_to_ms) {
		hits[all.n_hits++] = first->found->hits[first->taken++];
	}
	for (uint32_t i = 0; i < shards; i++) {
		if (step->parts[i].payload.data != NULL && step->parts[i].found == NULL) {
			missed[all.n_missed++] = &step->parts[i].missed;
		}
	}
	if (step->by_text) {
		step_move_back(step, &all);
		if (all.more) {
			pr_position_print(step->upto, shards, all.next);
		}
	} else if (first != NULL && all.n_hits > 0) {
		all.more = true;
		(void)snprintf(all.next, capacity, "%s/%s", hits[all.n_hits - 1]->type,
			hits[all.n_hits - 1]->id);
	}
	ac_call_reply(step->call, &all.base);
	free(all.next);
}

static void step_end(struct step *step)
{
	for (uint32_t i = 0; step->parts != NULL && i < step->node->shard_count; i++) {
		troupe__find__found__free_unpacked(step->parts[i].found, NULL);
		free(step->parts[i].missed.why);
		rt_bytes_free(step->parts[i].payload);
	}
	troupe__find__search__free_unpacked(step->search, NULL);
	free(step->parts);
	free(step->upto);
	sh_node_answered(step->node, step->call);
	free(step);
}

/* ---- the shards ---- */
static void step_go_on(struct step *step);

static void part_take_answer(struct rt_thread *thread, struct rt_post *post)
{
	struct part *part = RT_CONTAINER(post, struct part, back);
	const struct pr_answer *out = &part->call.out;
	(void)thread;
	part->found = sh_node_unpack_reply(&part->call, &troupe__find__found__descriptor);
	if (part->found == NULL) {
		struct rt_bytes why =
			out->code == TROUPE__CODE__CODE_NOT_FOUND
				? rt_bytes_str("the shard's leader runs an older release of Troupe")
			: out->error.size == 0 ? rt_bytes_str("the shard's response is malformed")
					       : out->error;
		part->missed.why = RT_MUST(strndup((const char *)why.data, why.size));
	}
	ac_call_clear(&part->call);
	part->step->in_flight--;
	part->step->reads -= part->committed > 0 ? 1 : 0;
	step_go_on(part->step);
}

/* Runs on any thread, and passes the shard's response to shard thread 0. */
static void part_answered(struct ac_call *call)
{
	struct part *part = (struct part *)call;
	part->back = (struct rt_post){.run = part_take_answer};
	rt_thread_post(rt_system_thread(part->step->node->system, 0), &part->back);
}

static void part_was_read(struct ac_host *host, struct ac_call *call)
{
	(void)host;
	part_answered(call);
}

static void step_go_on(struct step *step)
{
	struct sh_node *node = step->node;
	while (step->begun < node->shard_count && (!step->by_text || step->reads < READS_MAX)) {
		struct part *part = &step->parts[step->begun++];
		if (part->payload.data != NULL && part->committed > 0) {
			step->reads++;
			sh_find_shard(sh_region_host(node->regions[0]), part->committed,
				&part->call, part_was_read);
		}
	}
	if (step->in_flight == 0) {
		step_answer(step);
		step_end(step);
	}
}

static void part_begin(struct step *step, uint32_t shard, uint64_t now_ms)
{
	struct part *part = &step->parts[shard];
	part->step = step;
	part->payload = pr_pack(&step->search->base);
	troupe__find__missed__init(&part->missed);
	part->missed.shard = shard;
	part->missed.why = NULL;
	(void)snprintf(part->id, sizeof(part->id), "%u", shard);
	part->call = (struct ac_call){.in = {.kind = TROUPE__KIND__KIND_QUERY,
					      .type = rt_bytes_str(SH_FIND_TYPE),
					      .id = rt_bytes_str(part->id),
					      .payload = part->payload},
		.deadline_ms = now_ms + PATIENCE_MS,
		.done = part_answered,
		.shard = shard};
	step->in_flight++;
	if (part->committed == 0) {
		sh_node_submit(step->node, &part->call);
	}
}

/* Each shard searches the same fraction of its remaining records, so all shards go back in time
 * together. */
static void step_divide(struct step *step, uint64_t now_ms)
{
	struct sh_node *node = step->node;
	uint64_t *upto = step->upto;
	double left = 0;
	for (uint32_t i = 0; i < node->shard_count; i++) {
		/* Pairs with the release store of the region: records up to here can be read. */
		uint64_t here = atomic_load_explicit(&node->committed[i], memory_order_acquire);
		upto[i] = upto[i] == FROM_END && here > 0 ? here : upto[i];
		step->parts[i].committed = upto[i] <= here ? here : 0;
		left += upto[i] == FROM_END ? 0 : (double)upto[i];
	}
	for (uint32_t i = 0; i < node->shard_count; i++) {
		if (upto[i] > 0) {
			double share = upto[i] == FROM_END ? 1.0 / node->shard_count
							   : (double)upto[i] / left;
			step->search->upto = upto[i];
			step->search->looks = LEAST_LOOKS + (uint32_t)(share * STEP_LOOKS);
			part_begin(step, i, now_ms);
		}
	}
}

/* Parses the search and its cursor. Returns false, and fails the call, if they are invalid. */
static bool step_read(struct step *step)
{
	uint32_t shards = step->node->shard_count;
	step->search = sh_find_read(step->call);
	if (step->search == NULL) {
		return false;
	}
	step->by_text = step->search->text[0] != '\0';
	step->upto = RT_MUST(calloc(shards, sizeof(*step->upto)));
	for (uint32_t i = 0; i < shards; i++) {
		step->upto[i] = FROM_END;
	}
	if (!step->by_text || step->search->after[0] == '\0') {
		return true;
	}
	if (!pr_position_parse(step->search->after, step->upto, shards)) {
		ac_call_fail(step->call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field after: expected the `next` value from the previous page of this "
			"search");
		return false;
	}
	step->search->after[0] = '\0';
	return true;
}

static void step_begin(struct rt_thread *thread, struct rt_post *post)
{
	struct step *step = RT_CONTAINER(post, struct step, begin);
	if (!step_read(step)) {
		step_end(step);
		return;
	}
	size_t size = step->node->shard_count * sizeof(*step->parts);
	step->parts = memset(RT_MUST(aligned_alloc(_Alignof(struct part), size)), 0, size);
	step_divide(step, rt_thread_now_ms(thread));
	step_go_on(step);
}

void sh_node_answer_find(struct sh_node *node, struct ac_call *call)
{
	struct step *step = RT_MUST(malloc(sizeof(*step)));
	*step = (struct step){.begin.run = step_begin, .node = node, .call = call};
	rt_thread_post(rt_system_thread(node->system, 0), &step->begin);
}
