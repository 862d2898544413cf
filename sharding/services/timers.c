/* timers.c - fans an operator's call about timers, schedules or effects out to the shards
 * concerned. The thread that receives the last response merges them all. */
#include "actors/timers/timers.h"

#include "actors/call/operations.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/node/node_core.h"

#define PATIENCE_MS 6000u

struct fanout {
	struct sh_fanout shards; /* must be first: cast to the struct */
	struct sh_node *node;
	struct ac_call *call;
	Troupe__Timers__Ask *ask;
};

/* Returns why a shard has sent no listing, as a message that the caller frees. */
static Troupe__Timers__Missed *fanout_explain(struct ac_call *call, uint32_t shard)
{
	const struct pr_answer *out = &call->out;
	if (out->error.size == 0) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_INTERNAL, "the shard's response is malformed");
	} else if (rt_bytes_has_prefix(out->error, AC_NO_TYPE) ||
		   rt_bytes_has_prefix(out->error, "field state: expected") ||
		   rt_bytes_has_prefix(out->error, "field entity: expected") ||
		   rt_bytes_has_prefix(out->error, "field name: expected")) {
		/* This node has validated the request, so a leader that rejects it must run an
		 * older release. */
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"the leader of shard %u runs an older release of Troupe", shard);
	}
	Troupe__Timers__Missed *missed = RT_MUST(malloc(sizeof(*missed)));
	troupe__timers__missed__init(missed);
	missed->shard = shard;
	missed->why = RT_MUST(strndup((const char *)out->error.data, out->error.size));
	return missed;
}

/* One step of merging the shards' sorted listings: takes the smallest item that is not taken yet.
 * Returns NULL if there is none, or if a shard's listing is used up while that shard has more
 * items, which might sort earlier. */
static Troupe__Timers__Item *fanout_take_first(const struct sh_fanout *shards)
{
	struct sh_fanout_part *first = NULL;
	Troupe__Timers__Item *item = NULL;
	for (struct sh_fanout_part *part = shards->parts; part < shards->parts + shards->count;
		part++) {
		const Troupe__Timers__Listing *listing = part->reply;
		if (listing != NULL && part->taken == listing->n_items && listing->more) {
			return NULL;
		}
		if (listing != NULL && part->taken < listing->n_items &&
			(item == NULL ||
				strcmp(listing->items[part->taken]->place, item->place) < 0)) {
			first = part;
			item = listing->items[part->taken];
		}
	}
	if (first != NULL) {
		first->taken++;
	}
	return item;
}

/* Merges the shards' listings into `all`, whose lists the caller frees. */
static void fanout_add_up(const struct fanout *fanout, Troupe__Timers__Listing *all)
{
	const struct sh_fanout *shards = &fanout->shards;
	all->items = RT_MUST(calloc(fanout->ask->limit, sizeof(Troupe__Timers__Item *)));
	all->missed = RT_MUST(calloc(shards->count, sizeof(Troupe__Timers__Missed *)));
	for (uint32_t i = 0; i < shards->count; i++) {
		shards->parts[i].reply = sh_node_unpack_reply(
			&shards->parts[i].call, &troupe__timers__listing__descriptor);
	}
	for (Troupe__Timers__Item *item;
		all->n_items < fanout->ask->limit && (item = fanout_take_first(shards)) != NULL;) {
		all->items[all->n_items++] = item;
	}
	for (uint32_t i = 0; i < shards->count; i++) {
		struct sh_fanout_part *part = &shards->parts[i];
		const Troupe__Timers__Listing *listing = part->reply;
		if (listing == NULL) {
			all->missed[all->n_missed++] =
				fanout_explain(&part->call, shards->first + i);
			continue;
		}
		all->more = all->more || listing->more || part->taken < listing->n_items;
		all->changed += listing->changed;
		all->now_ms = listing->now_ms > all->now_ms ? listing->now_ms : all->now_ms;
	}
}

static void fanout_answered(struct sh_fanout *shards)
{
	struct fanout *fanout = (struct fanout *)shards;
	struct ac_call *call = fanout->call;
	Troupe__Timers__Listing all = TROUPE__TIMERS__LISTING__INIT;
	fanout_add_up(fanout, &all);
	if (all.n_missed == shards->count) {
		const struct pr_answer *first = &shards->parts[0].call.out;
		ac_call_fail_retry(call, first->code, first->retry_after_ms, "%.*s",
			RT_BYTES_ARG(first->error));
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && fanout->ask->key[0] != '\0' &&
		   all.changed + all.n_missed == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no %seffect with the key %s",
			call->operation == AC_OP_TIMERS_RETRY ? "parked " : "", fanout->ask->key);
	} else {
		ac_timers_answer(call, &all, fanout->ask->limit);
	}
	for (size_t i = 0; i < all.n_missed; i++) {
		troupe__timers__missed__free_unpacked(all.missed[i], NULL);
	}
	free(all.missed);
	free(all.items);
	sh_fanout_done(shards);
	troupe__timers__ask__free_unpacked(fanout->ask, NULL);
	sh_node_answered(fanout->node, call);
	free(fanout);
}

static uint32_t fanout_shard_of(const struct sh_node *node, const char *entity)
{
	size_t size = strcspn(entity, "/");
	const uint32_t shard = sh_region_shard_of(
		rt_bytes_of(entity, size), rt_bytes_str(entity + size + 1), node->shard_count);
	/* An entity of the meta group maps to shard 0, which is harmless: it has no timers. */
	return shard % node->shard_count;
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

static void fanout_send(struct fanout *fanout)
{
	const struct pr_call *in = &fanout->call->in;
	char any[] = AC_TIMERS_ANY_STATE;
	Troupe__Timers__Ask ask = *fanout->ask;
	if (ask.state[0] == '\0' && fanout_has_new_filters(fanout->call, &ask)) {
		ask.state = any;
	}
	const struct pr_call each = {.kind = in->kind,
		.type = in->type,
		.name = in->name,
		.payload = pr_pack(&ask.base),
		.command_id = in->command_id,
		.by = in->by,
		.metadata = in->metadata,
		.trace.maker = PR_TRACE_NODE};
	sh_fanout_send(&fanout->shards, fanout->node, each, rt_clock_now_ms() + PATIENCE_MS);
}

void sh_node_answer_timers(struct sh_node *node, struct ac_call *call)
{
	enum ac_timers_reach reach;
	Troupe__Timers__Ask *ask = ac_timers_read_ask(call, &reach);
	if (ask == NULL) {
		sh_node_answered(node, call);
		return;
	}
	struct sh_fanout shards = {.count = 1, .done = fanout_answered};
	if (reach == AC_REACH_ALL) {
		shards.count = node->shard_count;
	} else if (reach == AC_REACH_ENTITY) {
		shards.first = fanout_shard_of(node, ask->entity);
	} else if (reach == AC_REACH_SCHEDULES) {
		shards.first = AC_SCHEDULES_SHARD;
	}
	struct fanout *fanout = RT_MUST(malloc(sizeof(*fanout)));
	*fanout = (struct fanout){.shards = shards, .node = node, .call = call, .ask = ask};
	fanout_send(fanout);
}
