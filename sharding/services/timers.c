/* timers.c - fans an operator's call about timers, schedules or effects out to the shards
 * concerned. The thread that receives the last response merges them all. */
#include "actors/timers/timers.h"

#include <stdio.h>

#include "actors/call/operations.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/node/node_core.h"

#define PATIENCE_MS 6000u

struct part {
	struct ac_call call; /* must be first: cast to the part */
	struct fanout *fanout;
	Troupe__Timers__Listing *listing; /* NULL if the shard's call failed */
	Troupe__Timers__Missed missed;
	size_t taken; /* number of items already added to the page */
	char id[12];
};

struct fanout {
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Timers__Ask *ask;
	struct rt_bytes payload;
	struct part *parts;
	uint32_t count;
	_Atomic uint32_t left;
};

static void fanout_part_read(struct part *part)
{
	const struct pr_answer *out = &part->call.out;
	part->listing = sh_node_unpack_reply(&part->call, &troupe__timers__listing__descriptor);
	if (part->listing != NULL) {
		return;
	}
	if (out->error.size == 0) {
		ac_call_fail(&part->call, TROUPE__CODE__CODE_INTERNAL,
			"the shard's response is malformed");
	} else if (rt_bytes_has_prefix(out->error, AC_NO_TYPE) ||
		   rt_bytes_has_prefix(out->error, "field state: expected") ||
		   rt_bytes_has_prefix(out->error, "field entity: expected") ||
		   rt_bytes_has_prefix(out->error, "field name: expected")) {
		/* This node has validated the fields, so only an older leader rejects a field. */
		ac_call_fail(&part->call, TROUPE__CODE__CODE_UNAVAILABLE,
			"the leader of shard %u runs an older release of Troupe",
			part->missed.shard);
	}
	part->missed.why = RT_MUST(strndup((const char *)out->error.data, out->error.size));
}

/* Returns the part whose next item sorts first. Returns NULL if no item is left, or if a shard may
 * have an earlier item than those it returned. */
static struct part *fanout_first(const struct fanout *fanout)
{
	struct part *first = NULL;
	for (struct part *part = fanout->parts; part < fanout->parts + fanout->count; part++) {
		const Troupe__Timers__Listing *listing = part->listing;
		if (listing != NULL && part->taken == listing->n_items && listing->more) {
			return NULL;
		}
		if (listing != NULL && part->taken < listing->n_items &&
			(first == NULL ||
				strcmp(listing->items[part->taken]->place,
					first->listing->items[first->taken]->place) < 0)) {
			first = part;
		}
	}
	return first;
}

static void fanout_add_up(const struct fanout *fanout, Troupe__Timers__Listing *all)
{
	for (struct part *first;
		all->n_items < fanout->ask->limit && (first = fanout_first(fanout)) != NULL;) {
		all->items[all->n_items++] = first->listing->items[first->taken++];
	}
	for (struct part *part = fanout->parts; part < fanout->parts + fanout->count; part++) {
		const Troupe__Timers__Listing *listing = part->listing;
		if (listing == NULL) {
			all->missed[all->n_missed++] = &part->missed;
			continue;
		}
		all->more = all->more || listing->more || part->taken < listing->n_items;
		all->changed += listing->changed;
		all->now_ms = listing->now_ms > all->now_ms ? listing->now_ms : all->now_ms;
	}
}

static void fanout_answer(const struct fanout *fanout)
{
	struct ac_call *call = fanout->call;
	Troupe__Timers__Missed *missed[SH_SHARDS_MAX];
	Troupe__Timers__Listing all = TROUPE__TIMERS__LISTING__INIT;
	all.items = RT_MUST(calloc(fanout->ask->limit, sizeof(Troupe__Timers__Item *)));
	all.missed = missed;
	fanout_add_up(fanout, &all);
	if (all.n_missed == fanout->count) {
		const struct part *first = &fanout->parts[0];
		ac_call_fail_retry(call, first->call.out.code, first->call.out.retry_after_ms, "%s",
			first->missed.why);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && fanout->ask->key[0] != '\0' &&
		   all.changed + all.n_missed == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no %seffect with the key %s",
			call->operation == AC_OP_TIMERS_RETRY ? "parked " : "", fanout->ask->key);
	} else {
		ac_timers_answer(call, &all, fanout->ask->limit);
	}
	free(all.items);
}

static void fanout_part_answered(struct ac_call *call)
{
	struct fanout *fanout = ((struct part *)call)->fanout;
	/* Only the thread with the last response continues, and it sees all other responses. */
	if (atomic_fetch_sub_explicit(&fanout->left, 1, memory_order_acq_rel) > 1) {
		return;
	}
	for (uint32_t i = 0; i < fanout->count; i++) {
		fanout_part_read(&fanout->parts[i]);
	}
	fanout_answer(fanout);
	for (uint32_t i = 0; i < fanout->count; i++) {
		troupe__timers__listing__free_unpacked(fanout->parts[i].listing, NULL);
		free(fanout->parts[i].missed.why);
		ac_call_clear(&fanout->parts[i].call);
	}
	troupe__timers__ask__free_unpacked(fanout->ask, NULL);
	rt_bytes_free(fanout->payload);
	free(fanout->parts);
	sh_node_answered(fanout->node, fanout->call);
	free(fanout);
}

static uint32_t fanout_shard_of(const struct sh_node *node, const char *entity)
{
	size_t size = strcspn(entity, "/");
	struct ac_call call = {
		.in = {.type = rt_bytes_of(entity, size), .id = rt_bytes_str(entity + size + 1)}};
	sh_region_address(&call, node->shard_count);
	/* An entity of the meta group maps to shard 0, which is harmless: it has no timers. */
	return call.shard % node->shard_count;
}

/* Returns true if a leader older than 0.8.0 would accept the call but ignore or misread a
 * filter. */
static bool fanout_has_new_filters(const struct ac_call *call, const Troupe__Timers__Ask *ask)
{
	if (call->operation == AC_OP_TIMERS_CLEAR) {
		return ask->all;
	}
	return call->operation == AC_OP_TIMERS_LIST &&
	       ((ask->type[0] != '\0' && ask->n_commands == 0) ||
		       (ask->name[0] != '\0' && ask->entity[0] == '\0'));
}

static void fanout_send(struct fanout *fanout, uint32_t first)
{
	const struct pr_call *in = &fanout->call->in;
	char any[] = AC_TIMERS_ANY_STATE;
	Troupe__Timers__Ask ask = *fanout->ask;
	if (ask.state[0] == '\0' && fanout_has_new_filters(fanout->call, &ask)) {
		ask.state = any;
	}
	size_t size = fanout->count * sizeof(*fanout->parts);
	fanout->parts = memset(RT_MUST(aligned_alloc(_Alignof(struct part), size)), 0, size);
	fanout->payload = pr_pack(&ask.base);
	for (uint32_t i = 0; i < fanout->count; i++) {
		struct part *part = &fanout->parts[i];
		part->fanout = fanout;
		troupe__timers__missed__init(&part->missed);
		part->missed.shard = first + i;
		part->missed.why = NULL;
		(void)snprintf(part->id, sizeof(part->id), "%u", first + i);
		part->call = (struct ac_call){.next = i + 1 < fanout->count ? &part[1].call : NULL,
			.in = {.kind = in->kind,
				.type = in->type,
				.id = rt_bytes_str(part->id),
				.name = in->name,
				.payload = fanout->payload,
				.command_id = in->command_id,
				.by = in->by,
				.metadata = in->metadata,
				.trace.maker = PR_TRACE_NODE},
			.deadline_ms = rt_clock_now_ms() + PATIENCE_MS,
			.done = fanout_part_answered};
	}
	sh_node_submit(fanout->node, &fanout->parts[0].call);
}

void sh_node_answer_timers(struct sh_node *node, struct ac_call *call)
{
	enum ac_timers_reach reach;
	Troupe__Timers__Ask *ask = ac_timers_read_ask(call, &reach);
	if (ask == NULL) {
		sh_node_answered(node, call);
		return;
	}
	uint32_t count = reach == AC_REACH_ALL ? node->shard_count : 1;
	struct fanout *fanout = RT_MUST(malloc(sizeof(*fanout)));
	*fanout = (struct fanout){
		.node = node, .call = call, .ask = ask, .count = count, .left = count};
	fanout_send(fanout, reach == AC_REACH_ENTITY      ? fanout_shard_of(node, ask->entity)
			    : reach == AC_REACH_SCHEDULES ? AC_SCHEDULES_SHARD
							  : 0);
}
