/* region_coordinator.c - runs the coordinator on the thread that owns the meta group. Connects it
 * to the entity "cluster" and to the other nodes, and serves operators' status calls. */
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/cluster/cluster.h"
#include "sharding/region/region_core.h"

#define RETRY_MS 100u

/* A call from the coordinator to the entity "cluster". */
struct ask {
	struct ac_call call; /* must be the first member */
	struct sh_region *region;
	uint64_t ticket;
	uint64_t id[2];
	uint8_t payload[];
};

static void region_coord_arm(struct sh_region *region)
{
	uint64_t at = sh_coordinator_next_timeout(region->coord.coordinator);
	uint64_t now_ms = sh_region_now_ms(region);
	if (at == UINT64_MAX) {
		rt_timer_stop(region->host.thread, &region->coord.timer);
	} else {
		rt_timer_start(
			region->host.thread, &region->coord.timer, at > now_ms ? at - now_ms : 1);
	}
}

static void region_coord_coordinate(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, coord.timer);
	if (!sh_region_is_dropped(region)) {
		sh_coordinator_tick(region->coord.coordinator, rt_thread_now_ms(thread));
		region_coord_arm(region);
	}
}

/* ---- calls to the entity "cluster" ---- */
static void ask_done(struct ac_call *call)
{
	struct ask *ask = (struct ask *)call;
	struct sh_region *region = ask->region;
	sh_coordinator_answer(region->coord.coordinator, sh_region_now_ms(region), ask->ticket,
		call->out.code, call->out.seq, call->out.payload);
	ac_call_clear(call);
	free(ask);
	if (region->life != SH_STOPPED) {
		region_coord_arm(region);
	}
}

static struct ask *ask_new(struct sh_region *region, const char *name, struct rt_bytes payload)
{
	struct ask *ask = RT_MUST(calloc(1, sizeof(*ask) + payload.size));
	ask->region = region;
	/* The command id contains the node and the meta group's term. It stays unique across
	 * restarts, because a node leads each term at most once. */
	ask->id[0] = region->options.node << 40 ^
		     sh_region_group(region, region->options.shard_count)->serve.term;
	ask->id[1] = region->options.instance ^ ++region->coord.count;
	rt_bytes_put(ask->payload, payload);
	ask->call.in = (struct pr_call){.type = rt_bytes_str("cluster"),
		.id = rt_bytes_str("cluster"),
		.name = rt_bytes_str(name),
		.payload = rt_bytes_of(ask->payload, payload.size),
		.command_id = rt_bytes_of((const uint8_t *)ask->id, sizeof(ask->id)),
		.made = true};
	return ask;
}

/* NOLINTNEXTLINE(readability-function-size): the port's shape */
static rt_err region_coord_entity(void *arg, const char *name, bool command,
	struct rt_bytes payload, uint64_t expected, uint64_t ticket)
{
	struct sh_region *region = arg;
	uint32_t meta = region->options.shard_count;
	if (sh_region_group(region, meta)->serve.state != SH_SERVING ||
		sh_region_is_dropped(region)) {
		return RT_E_FULL;
	}
	struct ask *question = ask_new(region, name, payload);
	struct ac_call *call = &question->call;
	question->ticket = ticket;
	call->in.kind = command ? TROUPE__KIND__KIND_COMMAND : TROUPE__KIND__KIND_QUERY;
	call->in.expected = expected;
	call->deadline_ms = sh_region_now_ms(region) + 5000;
	call->done = ask_done;
	sh_region_address(call, meta);
	atomic_fetch_add_explicit(region->options.calls, 1, memory_order_relaxed);
	/* Flag the call as already forwarded, so that it is not passed on to another node if this
	 * node stops leading. */
	call->forwarded = true;
	sh_calls_again(region, call);
	return RT_OK;
}

/* ---- tables ---- */
static void region_coord_push_here(struct sh_region *region, struct rt_bytes frame)
{
	uint32_t self = rt_thread_index(region->host.thread);
	for (uint32_t i = 0; i < region->options.thread_count; i++) {
		if (i != self) {
			region->options.to_thread(region->options.arg, i, frame);
		}
	}
	sh_region_frame(region, region->options.node, SH_LANE_CALL, frame);
}

static void region_coord_push(void *arg, uint64_t node, struct rt_bytes table)
{
	struct sh_region *region = arg;
	const struct sh_wire *wire = region->options.wire;
	uint8_t *bytes = malloc(table.size + 1);
	if (bytes == NULL) {
		/* The node's next report shows that its cluster table is old, so the table is sent
		 * again. */
		return;
	}
	bytes[0] = SH_FRAME_TABLE;
	memcpy(bytes + 1, table.data, table.size);
	struct rt_bytes frame = rt_bytes_of(bytes, table.size + 1);
	if (node == region->options.node) {
		region_coord_push_here(region, frame);
	} else if (wire != NULL) {
		(void)wire->send(wire->arg, node, SH_LANE_CALL, frame);
	}
	free(bytes);
}

/* ---- inputs from the region ---- */
rt_err sh_coord_open(struct sh_region *region)
{
	const struct sh_coordinator_options *options = region->options.coordinator;
	rt_timer_init(&region->coord.timer, region_coord_coordinate);
	if (options == NULL || !sh_region_owns(region, region->options.shard_count)) {
		return RT_OK;
	}
	region->coord.port = (struct sh_coordinator_port){
		.ask = region_coord_entity, .push = region_coord_push, .arg = region};
	struct sh_coordinator_options full = *options;
	full.port = &region->coord.port;
	full.node = region->options.node;
	full.shard_count = region->options.shard_count;
	return sh_coordinator_new(&full, &region->coord.coordinator);
}

void sh_coord_lead(struct sh_group *group)
{
	struct sh_region *region = group->region;
	if (region->coord.coordinator != NULL) {
		sh_coordinator_lead(
			region->coord.coordinator, sh_region_now_ms(region), group->serve.term);
		sh_report_soon(region);
		region_coord_arm(region);
	}
}

void sh_coord_follow(struct sh_group *group)
{
	struct sh_region *region = group->region;
	if (region->coord.coordinator != NULL) {
		sh_coordinator_follow(region->coord.coordinator);
		region_coord_arm(region);
	}
}

void sh_coord_report(struct sh_region *region, uint64_t from, struct rt_bytes report)
{
	if (region->coord.coordinator != NULL && region->life != SH_STOPPED) {
		sh_coordinator_report(
			region->coord.coordinator, sh_region_now_ms(region), from, report);
		region_coord_arm(region);
	}
}

void sh_coord_answered(struct sh_region *region, const struct ac_call *call)
{
	if (region->coord.coordinator != NULL && call->shard == region->options.shard_count &&
		call->out.events > 0 && call->done != ask_done) {
		if (rt_bytes_is(call->in.type, SH_CLUSTER_TYPE) &&
			call->out.seq > region->coord.acknowledged_seq) {
			region->coord.acknowledged_seq = call->out.seq;
		}
		sh_coordinator_changed(region->coord.coordinator);
		region_coord_arm(region);
	}
}

void sh_coord_call(struct sh_region *region, struct ac_call *call)
{
	struct pr_buffer text = {0};
	uint64_t now_ms = sh_region_now_ms(region);
	if (region->coord.coordinator == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "this node is not in a cluster");
	} else if (sh_coordinator_awaits(
			   region->coord.coordinator, region->coord.acknowledged_seq)) {
		sh_calls_hold(sh_region_group(region, region->options.shard_count), call);
		return;
	} else if (sh_coordinator_status(region->coord.coordinator, now_ms, &text) != RT_OK) {
		pr_buffer_clear(&text);
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
			"the coordinator is starting");
	} else {
		call->out.code = TROUPE__CODE__CODE_OK;
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	}
	sh_calls_answer(region, call);
}

void sh_coord_done(struct sh_region *region)
{
	sh_coordinator_free(region->coord.coordinator);
	region->coord.coordinator = NULL;
}
