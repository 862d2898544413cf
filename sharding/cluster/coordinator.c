/* coordinator.c - the coordinator's life cycle and timers, its calls to the entity "cluster", and
 * its intake of reports. */
#include "sharding/cluster/coordinator.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/cluster/coordinator_core.h"

#define TICK_MS       200u
#define PUSH_SOON_MS  10u /* delay after a leader change, to batch several changes */
/* minimum time between pushes of the cluster table after leader changes; a failover causes many */
#define PUSH_APART_MS 50u
#define ASK_EVER_MS   5000u /* periodic query, in case sh_coordinator_changed was not called */
#define ASK_LOST_MS   10000u
/* A group that has had no leader for this long does not count against moves_max, the limit on
 * groups whose replicas move at the same time. */
#define LOST_MS       10000u

/* ---- life cycle ---- */

rt_err sh_coordinator_new(const struct sh_coordinator_options *options, struct sh_coordinator **out)
{
	if (options->node == 0) {
		return RT_E_INVAL;
	}
	struct sh_coordinator *coordinator = calloc(1, sizeof(*coordinator));
	if (coordinator == NULL) {
		return RT_E_NOMEM;
	}
	coordinator->options = *options;
	*out = coordinator;
	return RT_OK;
}

static void drop_buffers(struct sh_coordinator *coordinator)
{
	free(coordinator->groups);
	free(coordinator->next);
	coordinator->groups = NULL;
	coordinator->next = NULL;
	coordinator->group_count = 0;
	sh_reports_done(&coordinator->reports);
}

/* Discards the in-memory state when this node stops being the coordinator. The next coordinator
 * rebuilds that state from the entity "cluster" and the nodes' reports. */
void sh_coordinator_follow(struct sh_coordinator *coordinator)
{
	troupe__cluster__cluster_state__free_unpacked(coordinator->state, NULL);
	coordinator->state = NULL;
	drop_buffers(coordinator);
	coordinator->awake = false;
	coordinator->version = 0;
	coordinator->query = coordinator->command = (struct sh_pending_call){0};
	coordinator->told_count = 0;
}

void sh_coordinator_free(struct sh_coordinator *coordinator)
{
	if (coordinator != NULL) {
		sh_coordinator_follow(coordinator);
		free(coordinator);
	}
}

static rt_err make_buffers(struct sh_coordinator *coordinator, uint32_t count)
{
	rt_err err = sh_reports_init(&coordinator->reports, count, coordinator->woke);
	coordinator->group_count = count;
	coordinator->groups = calloc(count, sizeof(*coordinator->groups));
	coordinator->next = calloc(count, sizeof(*coordinator->next));
	if (err != RT_OK || coordinator->groups == NULL || coordinator->next == NULL) {
		drop_buffers(coordinator);
		return RT_E_NOMEM;
	}
	return RT_OK;
}

/* ---- the state of nodes and groups, as reported ---- */

bool sh_coordinator_reaches(const struct sh_coordinator *coordinator, uint64_t node)
{
	return node == coordinator->options.node ||
	       sh_reports_reachable(&coordinator->reports, node, coordinator->now);
}

uint64_t sh_coordinator_silent_ms(
	const struct sh_coordinator *coordinator, uint64_t node, uint64_t now_ms)
{
	const struct sh_seen_node *seen = sh_reports_node(&coordinator->reports, node);
	uint64_t since = coordinator->woke;
	if (node == coordinator->options.node) {
		return 0;
	}
	if (seen != NULL && seen->at_ms > since) {
		since = seen->at_ms;
	}
	return now_ms > since ? now_ms - since : 0;
}

void sh_coordinator_group(const struct sh_coordinator *coordinator, uint32_t group, uint64_t now_ms,
	struct sh_alloc_group *out)
{
	const Troupe__Cluster__Placement *placement = coordinator->state->placements[group];
	const struct sh_seen_group *seen = &coordinator->reports.groups[group];
	*out = (struct sh_alloc_group){.actual = seen->actual,
		.leader = sh_reports_led(&coordinator->reports, group, now_ms),
		.lost = now_ms > seen->led_at_ms + LOST_MS};
	out->target.count = (uint32_t)placement->n_replicas;
	memcpy(out->target.node, placement->replicas,
		placement->n_replicas * sizeof(*placement->replicas));
	out->target.preferred = placement->preferred;
	out->target.pinned = placement->pinned;
}

/* ---- calls to the entity ---- */

static rt_err coordinator_ask(struct sh_coordinator *coordinator, struct sh_pending_call *slot,
	const char *name, const ProtobufCMessage *message, uint64_t expected)
{
	const struct sh_coordinator_port *port = coordinator->options.port;
	RT_ASSERT(slot->ticket == 0);
	size_t size = protobuf_c_message_get_packed_size(message);
	uint8_t *packed = malloc(size + 1);
	if (packed == NULL) {
		return RT_E_NOMEM;
	}
	protobuf_c_message_pack(message, packed);
	*slot = (struct sh_pending_call){
		.ticket = ++coordinator->tickets, .at_ms = coordinator->now};
	coordinator->asking = true;
	rt_err err = port->ask(port->arg, name, slot == &coordinator->command,
		rt_bytes_of(packed, size), expected, slot->ticket);
	coordinator->asking = false;
	free(packed);
	if (err != RT_OK) {
		*slot = (struct sh_pending_call){0};
	}
	return err;
}

static void ask_state(struct sh_coordinator *coordinator)
{
	Troupe__Cluster__Nothing nothing = TROUPE__CLUSTER__NOTHING__INIT;
	if (coordinator->awake && coordinator->stale && coordinator->query.ticket == 0 &&
		coordinator_ask(coordinator, &coordinator->query, "State", &nothing.base, 0) ==
			RT_OK) {
		coordinator->stale = coordinator->query.ticket == 0;
		coordinator->asked_ms = coordinator->now;
	}
}

bool sh_coordinator_command(
	struct sh_coordinator *coordinator, const char *name, const ProtobufCMessage *message)
{
	coordinator->doing = name;
	if (coordinator_ask(coordinator, &coordinator->command, name, message,
		    coordinator->version + 1) != RT_OK) {
		coordinator->hold_ms = coordinator->now + TICK_MS;
	}
	return true;
}

static void coordinator_found(struct sh_coordinator *coordinator)
{
	const struct sh_coordinator_options *options = &coordinator->options;
	Troupe__Cluster__Member founder = TROUPE__CLUSTER__MEMBER__INIT;
	Troupe__Cluster__Found message = TROUPE__CLUSTER__FOUND__INIT;
	if (options->key == NULL || options->node != 1 || coordinator->command.ticket != 0 ||
		coordinator->now < coordinator->hold_ms) {
		return;
	}
	founder.node = options->node;
	founder.key = (char *)(uintptr_t)options->key;
	founder.name = (char *)(uintptr_t)options->name;
	founder.rpc = (char *)(uintptr_t)options->rpc;
	founder.peer = (char *)(uintptr_t)options->peer;
	founder.identity = (char *)(uintptr_t)options->identity;
	founder.build = options->build;
	message.cluster = (char *)(uintptr_t)options->cluster;
	message.shard_count = options->shard_count;
	message.replication = options->replication;
	message.dead_after_ms = options->dead_after_ms;
	message.moves_max = options->moves_max;
	message.founder = &founder;
	coordinator->version = 0;
	(void)sh_coordinator_command(coordinator, "Found", &message.base);
}

/* ---- responses ---- */

static void take_state(struct sh_coordinator *coordinator, uint64_t seq, struct rt_bytes payload)
{
	Troupe__Cluster__ClusterState *state =
		pr_validate_unpack(&troupe__cluster__cluster_state__descriptor, NULL, payload);
	if (state == NULL || !sh_cluster_valid(state) ||
		(coordinator->state != NULL &&
			state->shard_count != coordinator->state->shard_count) ||
		(coordinator->state == NULL &&
			make_buffers(coordinator, state->shard_count + 1) != RT_OK)) {
		troupe__cluster__cluster_state__free_unpacked(state, NULL);
		rt_log(RT_LOG_ERROR, "coordinator",
			"ignored the cluster's stored state: it is invalid, or memory ran out");
		return;
	}
	sh_coordinator_note_left(coordinator, state);
	troupe__cluster__cluster_state__free_unpacked(coordinator->state, NULL);
	coordinator->state = state;
	coordinator->version = seq;
}

static void answered_query(
	struct sh_coordinator *coordinator, uint32_t code, uint64_t seq, struct rt_bytes payload)
{
	if (code == TROUPE__CODE__CODE_OK) {
		take_state(coordinator, seq, payload);
	} else if (code == TROUPE__CODE__CODE_NOT_FOUND && coordinator->state == NULL) {
		coordinator_found(coordinator);
	}
	/* If the query has failed, the next tick queries the cluster's state again. */
	ask_state(coordinator);
	sh_coordinator_decide(coordinator);
}

static void answered_command(struct sh_coordinator *coordinator, uint32_t code, uint64_t seq)
{
	bool moved = seq != coordinator->version;
	if (code != TROUPE__CODE__CODE_OK && code != TROUPE__CODE__CODE_CONFLICT) {
		rt_log(RT_LOG_WARN, "coordinator",
			"the coordinator's command %s failed with code %" PRIu32,
			coordinator->doing, code);
		moved = false;
	}
	/* Back off, or the coordinator would at once repeat the command for the unchanged state. */
	if (!moved) {
		coordinator->hold_ms = coordinator->now + TICK_MS;
	}
	coordinator->stale = true;
	ask_state(coordinator);
}

static void set_now(struct sh_coordinator *coordinator, uint64_t now_ms)
{
	coordinator->now = now_ms > coordinator->now ? now_ms : coordinator->now;
}

void sh_coordinator_answer(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t ticket,
	uint32_t code, uint64_t seq, struct rt_bytes payload)
{
	set_now(coordinator, now_ms);
	if (!coordinator->awake || ticket == 0) {
		return;
	}
	if (coordinator->asking) {
		/* The port has responded from inside `ask`, which its contract forbids. Drop the
		 * response, or calls and responses would recurse forever. */
		coordinator->query = coordinator->command = (struct sh_pending_call){0};
		coordinator->stale = true;
		return;
	}
	if (ticket == coordinator->query.ticket) {
		coordinator->query = (struct sh_pending_call){0};
		answered_query(coordinator, code, seq, payload);
	} else if (ticket == coordinator->command.ticket) {
		coordinator->command = (struct sh_pending_call){0};
		answered_command(coordinator, code, seq);
	}
}

/* ---- activation, reports and ticks ---- */

void sh_coordinator_lead(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t term)
{
	sh_coordinator_follow(coordinator);
	set_now(coordinator, now_ms);
	coordinator->awake = true;
	/* Recompute the copysets: they may have changed while this node was not the coordinator. */
	coordinator->copysets.formed_for = 0;
	coordinator->term = term;
	coordinator->woke = coordinator->tick_at = coordinator->ticked = coordinator->now;
	coordinator->push_at = UINT64_MAX;
	coordinator->pushed = coordinator->hold_ms = 0;
	coordinator->stale = true;
	ask_state(coordinator);
}

void sh_coordinator_report(
	struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t from, struct rt_bytes report)
{
	set_now(coordinator, now_ms);
	if (!coordinator->awake || coordinator->state == NULL) {
		return;
	}
	uint64_t routes = coordinator->reports.routes;
	rt_err err = sh_reports_take(
		&coordinator->reports, coordinator->state, coordinator->now, from, report);
	if (err == RT_E_PROTO) {
		rt_log(RT_LOG_DEBUG, "coordinator",
			"node %" PRIu64 ": dropped an invalid status report", from);
	}
	if (coordinator->reports.routes != routes && coordinator->push_at == UINT64_MAX) {
		uint64_t soon = coordinator->now + PUSH_SOON_MS;
		uint64_t apart = coordinator->pushed + PUSH_APART_MS;
		coordinator->push_at = soon > apart ? soon : apart;
	}
}

void sh_coordinator_changed(struct sh_coordinator *coordinator)
{
	coordinator->stale = true;
	ask_state(coordinator);
}

bool sh_coordinator_awaits(const struct sh_coordinator *coordinator, uint64_t seq)
{
	return coordinator->query.ticket != 0 && coordinator->version < seq;
}

static void forget_lost(struct sh_coordinator *coordinator, struct sh_pending_call *slot)
{
	if (slot->ticket != 0 && coordinator->now >= slot->at_ms + ASK_LOST_MS) {
		*slot = (struct sh_pending_call){0};
		coordinator->stale = true;
	}
}

static void coordinator_step(struct sh_coordinator *coordinator)
{
	uint64_t pause = coordinator->now - coordinator->ticked;
	if (pause > SH_REACH_MS + TICK_MS) {
		/* This process was stalled, so it could not receive reports. Restart the silence
		 * timeouts instead of declaring nodes dead. */
		coordinator->woke = coordinator->now;
	}
	coordinator->ticked = coordinator->now;
	coordinator->tick_at = coordinator->now + TICK_MS;
	forget_lost(coordinator, &coordinator->query);
	forget_lost(coordinator, &coordinator->command);
	if (coordinator->state == NULL || coordinator->now >= coordinator->asked_ms + ASK_EVER_MS) {
		coordinator->stale = true;
	}
	ask_state(coordinator);
	sh_coordinator_decide(coordinator);
	sh_coordinator_push(coordinator);
}

void sh_coordinator_tick(struct sh_coordinator *coordinator, uint64_t now_ms)
{
	set_now(coordinator, now_ms);
	if (!coordinator->awake) {
		return;
	}
	if (coordinator->now >= coordinator->tick_at) {
		coordinator_step(coordinator);
	} else if (coordinator->now >= coordinator->push_at) {
		sh_coordinator_push(coordinator);
	}
}

uint64_t sh_coordinator_next_timeout(const struct sh_coordinator *coordinator)
{
	if (!coordinator->awake) {
		return UINT64_MAX;
	}
	return coordinator->tick_at < coordinator->push_at ? coordinator->tick_at
							   : coordinator->push_at;
}
