/* forwarding.c - forwards calls to the node that leads their shard, or that has their worker's
 * session, and matches the responses to the calls. */
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "sharding/region/region_core.h"

/* extra wait beyond a forwarded call's timeout, so that the other node's own timeout response
 * arrives first */
#define GRACE_MS     500u
#define FORWARDS_MAX 65536u
/* Redirects that a call follows at once; limited, since two nodes may name each other as leader. */
#define MOVES_MAX    2u
/* The limit of a response in pieces; a batch of turns with the largest snapshot has a quarter. */
#define PIECES_BYTES (64u * 1024u * 1024u)

/* The id of a forwarded call packs the thread, the table index and the entry's reuse counter
 * (`generation`), so that the response finds its call. */
#define ID_THREAD_BITS 6u
#define ID_PLACE_BITS  20u

struct sh_forward {
	struct ac_call *call; /* NULL if the entry is free */
	uint64_t node;
	uint64_t expires_ms;
	uint64_t flushes; /* sh_forwards.flushes when queued; while equal, the frame is unsent */
	uint32_t generation;
	uint32_t next_free;
};

/* ---- the table ---- */
static bool forwards_grow(struct sh_region *region)
{
	struct sh_forwards *forwards = &region->forwards;
	uint32_t cap = forwards->cap == 0 ? 256 : forwards->cap * 2;
	struct sh_forward *slots =
		cap > FORWARDS_MAX ? NULL : realloc(forwards->slots, cap * sizeof(*slots));
	if (slots == NULL) {
		return false;
	}
	for (uint32_t i = forwards->cap; i < cap; i++) {
		/* Start each generation counter at random, so that late responses to this node's
		 * previous process match no new call. */
		uint64_t begin = rt_hash_mix(region->options.instance + i);
		slots[i] = (struct sh_forward){.next_free = i + 1, .generation = (uint32_t)begin};
	}
	forwards->slots = slots;
	forwards->free = forwards->cap;
	forwards->cap = cap;
	return true;
}

static struct ac_call *forwards_take(struct sh_forwards *forwards, uint32_t place)
{
	struct sh_forward *slot = &forwards->slots[place];
	struct ac_call *call = slot->call;
	*slot = (struct sh_forward){
		.next_free = forwards->free, .generation = slot->generation + 1};
	forwards->free = place;
	forwards->count--;
	return call;
}

static uint64_t forwards_id(const struct sh_region *region, uint32_t place)
{
	uint64_t generation = region->forwards.slots[place].generation;
	return generation << (ID_THREAD_BITS + ID_PLACE_BITS) | (uint64_t)place << ID_THREAD_BITS |
	       rt_thread_index(region->host.thread);
}

void sh_forwards_send(struct sh_group *group, struct ac_call *call, uint64_t node)
{
	struct sh_region *region = group->region;
	struct sh_forwards *forwards = &region->forwards;
	if (forwards->free == forwards->cap && !forwards_grow(region)) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, SH_BUSY_MS,
			"too many calls are being forwarded to other nodes; retry later");
		sh_calls_answer(region, call);
		return;
	}
	uint64_t now = sh_region_now_ms(region);
	uint64_t deadline = sh_calls_deadline(region, call);
	/* Take the slot first, because sh_outgoing_alloc may lose a frame, which frees others. */
	uint32_t place = forwards->free;
	forwards->free = forwards->slots[place].next_free;
	struct pr_call copy = call->in;
	copy.call_id = forwards_id(region, place);
	copy.timeout_ms = deadline > now ? (uint32_t)(deadline - now) : 1;
	size_t size = pr_call_size(&copy);
	uint8_t *at = sh_outgoing_alloc(&region->outgoing, node, SH_OUTGOING_CALLS, size);
	if (at == NULL) {
		forwards->slots[place].next_free = forwards->free;
		forwards->free = place;
		sh_calls_hold(group, call);
		return;
	}
	pr_call_put(at, &copy);
	struct sh_forward *slot = &forwards->slots[place];
	slot->call = call;
	slot->node = node;
	slot->expires_ms = deadline + GRACE_MS;
	slot->flushes = forwards->flushes;
	forwards->count++;
	sh_calls_sweep_soon(region);
}

static void forwards_fail_work(struct sh_region *region, struct ac_call *call, const char *why)
{
	ac_call_rewind(call);
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, SH_BUSY_MS,
		"node %llu cannot forward this worker's calls to node %llu: %s",
		(unsigned long long)region->options.node, (unsigned long long)sh_work_node(call),
		why);
	sh_calls_answer(region, call);
}

void sh_forwards_send_work(struct sh_group *group, struct ac_call *call)
{
	struct sh_region *region = group->region;
	const struct sh_wire *wire = region->options.wire;
	if (region->life >= SH_CLOSING) {
		forwards_fail_work(region, call, "the node is shutting down");
	} else if (wire == NULL || !wire->up(wire->arg, sh_work_node(call))) {
		forwards_fail_work(region, call, "the nodes are not connected");
	} else {
		sh_forwards_send(group, call, sh_work_node(call));
	}
}

/* Makes `node` end the sessions that this node forwards, without suspecting their turns. A worker
 * closes its connection after a failed call, which would otherwise look like a crash. */
static void forwards_end_sessions(const struct sh_region *region, uint64_t node)
{
	static const uint8_t frame[] = {SH_FRAME_STOPPING};
	const struct sh_wire *wire = region->options.wire;
	(void)wire->send(wire->arg, node, SH_LANE_CALL, rt_bytes_of(frame, sizeof(frame)));
}

/* Handles a frame of forwarded calls that could not be sent to `node`, by routing the calls of this
 * loop iteration again. An earlier, full frame may have delivered some of them. A worker's calls
 * are not deduplicated, so they fail instead. */
void sh_forwards_lost(struct sh_region *region, uint64_t node)
{
	for (uint32_t i = 0; i < region->forwards.cap; i++) {
		struct sh_forward *slot = &region->forwards.slots[i];
		if (slot->call != NULL && slot->flushes == region->forwards.flushes &&
			slot->node == node) {
			struct ac_call *call = forwards_take(&region->forwards, i);
			if (call->in.kind == TROUPE__KIND__KIND_WORK) {
				forwards_end_sessions(region, node);
				forwards_fail_work(region, call, "the call could not be sent");
			} else {
				sh_calls_hold(sh_region_group(region, call->shard), call);
			}
		}
	}
}

/* Gives up waiting for a response. A read may be retried, but a command's outcome is unknown. */
static void forwards_give_up(
	struct sh_region *region, uint32_t place, uint32_t code, const char *why)
{
	struct ac_call *call = forwards_take(&region->forwards, place);
	if (call->in.kind == TROUPE__KIND__KIND_WORK) {
		forwards_fail_work(
			region, call, region->life >= SH_CLOSING ? why : "no response came");
		return;
	}
	if (sh_calls_is_read(call) && code == TROUPE__CODE__CODE_UNKNOWN) {
		sh_calls_hold(sh_region_group(region, call->shard), call);
		return;
	}
	ac_call_fail(call, code, "%s", why);
	sh_calls_answer(region, call);
}

/* ---- responses from the leader ---- */
static void forwards_copy_answer(struct ac_call *call, const struct pr_answer *from)
{
	struct rt_bytes made = call->out.command_id;
	if (from->error.size == 0) {
		ac_call_payload(call, from->payload);
	} else {
		size_t size = from->payload.size + from->error.size;
		uint8_t *bytes = RT_MUST(malloc(size));
		rt_bytes_put(rt_bytes_put(bytes, from->payload), from->error);
		ac_call_payload_take(call, bytes, from->payload.size);
		call->out.error = rt_bytes_of(bytes + from->payload.size, from->error.size);
	}
	call->out.code = from->code;
	call->out.shard = from->shard;
	call->out.offset = from->offset;
	call->out.seq = from->seq;
	call->out.retry_after_ms = from->retry_after_ms;
	call->out.events = from->events;
	call->out.repeated = from->repeated;
	call->out.node = from->node;
	call->out.command_id = made;
}

/* Handles a redirect, in which the node `from` names the leader and its term. */
static void forwards_moved(struct sh_region *region, struct ac_call *call, uint64_t from,
	const struct pr_answer *answer)
{
	struct sh_group *group = sh_region_group(region, call->shard);
	sh_leader_redirected(group, from, answer->node, answer->seq);
	uint64_t leader = sh_leader_of(group);
	if (leader != 0 && leader != from && call->moves < MOVES_MAX) {
		call->moves++;
		sh_calls_again(region, call);
	} else {
		sh_calls_hold(group, call);
	}
}

/* Appends a piece to the response to a worker's call, and completes the call at the last piece. */
static void forwards_take_piece(
	struct sh_region *region, uint32_t place, const struct pr_answer *got)
{
	struct ac_call *call = region->forwards.slots[place].call;
	const size_t had = call->out.payload.size, size = had + got->payload.size;
	if (got->offset != had || size > PIECES_BYTES) {
		forwards_fail_work(region, forwards_take(&region->forwards, place),
			"a part of the response was lost");
		return;
	}
	call->heap = RT_MUST(realloc(call->heap, size + 1));
	rt_bytes_put(call->heap + had, got->payload);
	call->out.payload = rt_bytes_of(call->heap, size);
	if (got->code != SH_CODE_PIECE) {
		sh_calls_answer(region, forwards_take(&region->forwards, place));
	}
}

static void forwards_answer(struct sh_region *region, uint64_t from, const struct pr_answer *got)
{
	struct sh_forwards *forwards = &region->forwards;
	uint32_t place = (uint32_t)(got->call_id >> ID_THREAD_BITS) & ((1u << ID_PLACE_BITS) - 1);
	if (place >= forwards->cap || forwards->slots[place].call == NULL ||
		forwards->slots[place].node != from || forwards_id(region, place) != got->call_id) {
		return; /* The response is late, and its call has already been completed. */
	}
	if (forwards->slots[place].call->in.kind == TROUPE__KIND__KIND_WORK &&
		(got->code == SH_CODE_PIECE || got->code == TROUPE__CODE__CODE_OK)) {
		forwards_take_piece(region, place, got);
		return;
	}
	struct ac_call *call = forwards_take(forwards, place);
	if (got->code == SH_CODE_MOVED) {
		forwards_moved(region, call, from, got);
	} else {
		forwards_copy_answer(call, got);
		sh_unknown_types_answered(region, call, from);
		sh_calls_answer(region, call);
	}
}

void sh_forwards_answers(struct sh_region *region, uint64_t from, struct rt_bytes answers)
{
	struct pr_answer got;
	while (pr_answers_next(&answers, &got) == 1) {
		forwards_answer(region, from, &got);
	}
}

/* ---- calls that get no response ---- */
void sh_forwards_broken(struct sh_region *region, uint64_t node)
{
	for (uint32_t i = 0; i < region->forwards.cap; i++) {
		const struct sh_forward *slot = &region->forwards.slots[i];
		if (slot->call != NULL && slot->node == node) {
			forwards_give_up(region, i, TROUPE__CODE__CODE_UNKNOWN,
				"the connection to the shard's leader broke; the outcome is "
				"unknown, repeat with the same command id");
		}
	}
}

void sh_forwards_sweep(struct sh_region *region, uint64_t now_ms)
{
	for (uint32_t i = 0; region->forwards.count > 0 && i < region->forwards.cap; i++) {
		const struct sh_forward *slot = &region->forwards.slots[i];
		if (slot->call != NULL && slot->expires_ms <= now_ms) {
			forwards_give_up(region, i, TROUPE__CODE__CODE_TIMEOUT,
				"the shard's leader did not respond in time");
		}
	}
}

static bool forwards_is_poll(const struct ac_call *call)
{
	const enum ac_server server = ac_call_server(call);
	return call->in.kind == TROUPE__KIND__KIND_WORK ||
	       (sh_calls_is_read(call) && (server == AC_BY_TIMERS || server == AC_BY_RUNS ||
						  server == AC_BY_CONSUMERS));
}

void sh_forwards_end_polls(struct sh_region *region)
{
	for (uint32_t i = 0; i < region->forwards.cap; i++) {
		const struct ac_call *call = region->forwards.slots[i].call;
		if (call != NULL && forwards_is_poll(call)) {
			forwards_give_up(region, i, TROUPE__CODE__CODE_UNAVAILABLE,
				"the node is shutting down");
		}
	}
}

void sh_forwards_end(struct sh_region *region, const char *why)
{
	for (uint32_t i = 0; i < region->forwards.cap; i++) {
		const struct ac_call *call = region->forwards.slots[i].call;
		if (call != NULL) {
			uint32_t code = sh_calls_is_read(call) ? TROUPE__CODE__CODE_UNAVAILABLE
							       : TROUPE__CODE__CODE_UNKNOWN;
			forwards_give_up(region, i, code, why);
		}
	}
}

void sh_forwards_done(struct sh_forwards *forwards)
{
	free(forwards->slots);
	*forwards = (struct sh_forwards){0};
}
