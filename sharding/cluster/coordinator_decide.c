/* coordinator_decide.c - chooses the coordinator's next command: declare a node dead or alive,
 * update its URLs, build or zone, let a drained node leave, or move shards. Only one command is in
 * flight at a time, and each is decided on the state that the previous command produced. */
#include <inttypes.h>

#include "runtime/base/log.h"
#include "sharding/cluster/coordinator_core.h"

/* ---- nodes ---- */

/* Returns the id of a newer node that reports from this member's address, or 0. The member has then
 * most likely lost its data and rejoined, so its old id will not return. */
static uint64_t decide_find_successor(
	const struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member)
{
	for (uint32_t i = 0; i < coordinator->reports.node_count; i++) {
		const struct sh_seen_node *seen = &coordinator->reports.nodes[i];
		if (seen->node > member->node && member->peer[0] != '\0' &&
			strcmp(seen->peer, member->peer) == 0 &&
			sh_coordinator_reaches(coordinator, seen->node)) {
			return seen->node;
		}
	}
	return 0;
}

/* The last node that is up is never declared dead. */
static bool decide_alive(
	struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member, uint32_t up)
{
	Troupe__Cluster__SetAlive message = TROUPE__CLUSTER__SET_ALIVE__INIT;
	uint64_t silent = sh_coordinator_silent_ms(coordinator, member->node, coordinator->now);
	bool heard = sh_coordinator_reaches(coordinator, member->node);
	bool dead = member->state == SH_NODE_DEAD;
	bool last = member->state == SH_NODE_UP && up == 1;
	message.node = member->node;
	message.alive = dead;
	bool waits = silent < coordinator->state->dead_after_ms &&
		     (silent < SH_REACH_MS || decide_find_successor(coordinator, member) == 0);
	if (dead ? !heard : (last || heard || waits)) {
		return false;
	}
	rt_log(RT_LOG_INFO, "coordinator",
		dead ? "node %" PRIu64 " is back after %" PRIu64 " ms"
		     : "node %" PRIu64 " is dead: no report for %" PRIu64 " ms",
		member->node, silent);
	return sh_coordinator_command(coordinator, "SetAlive", &message.base);
}

static bool decide_urls(struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member)
{
	const struct sh_seen_node *seen = sh_reports_node(&coordinator->reports, member->node);
	Troupe__Cluster__Announce message = TROUPE__CLUSTER__ANNOUNCE__INIT;
	if (seen == NULL || !sh_cluster_url_valid(seen->peer) ||
		(seen->rpc[0] != '\0' && !sh_cluster_url_valid(seen->rpc)) ||
		(strcmp(seen->rpc, member->rpc) == 0 && strcmp(seen->peer, member->peer) == 0)) {
		return false;
	}
	message.node = member->node;
	message.rpc = (char *)(uintptr_t)seen->rpc;
	message.peer = (char *)(uintptr_t)seen->peer;
	return sh_coordinator_command(coordinator, "Announce", &message.base);
}

static bool decide_build_and_zone(
	struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member)
{
	const struct sh_seen_node *seen = sh_reports_node(&coordinator->reports, member->node);
	if (seen == NULL) {
		return false;
	}
	Troupe__Cluster__Build build = sh_reports_build(seen);
	Troupe__Cluster__Zone zone = TROUPE__CLUSTER__ZONE__INIT;
	zone.name = (char *)(uintptr_t)seen->zone;
	if (sh_build_equal(&build, member->build) && strcmp(seen->zone, member->zone) == 0) {
		return false;
	}
	Troupe__Cluster__Announce message = TROUPE__CLUSTER__ANNOUNCE__INIT;
	message.node = member->node;
	message.rpc = member->rpc;
	message.peer = member->peer;
	message.build = &build;
	message.zone = &zone;
	return sh_coordinator_command(coordinator, "Announce", &message.base);
}

/* Returns true if no Raft group has the node as a member or in its target placement. Returns false
 * until every group's leader has reported that it has the newest cluster table: a leader with an
 * older table may be about to add the node, or to transfer leadership to it. */
static bool decide_is_empty(const struct sh_coordinator *coordinator, uint64_t node)
{
	for (uint32_t i = 0; i < coordinator->group_count; i++) {
		struct sh_alloc_group group;
		sh_coordinator_group(coordinator, i, coordinator->now, &group);
		if (coordinator->reports.groups[i].led_version < coordinator->version ||
			group.actual.count == 0 || sh_members_find(&group.actual, node) >= 0 ||
			sh_placement_has(&group.target, node)) {
			return false;
		}
	}
	return true;
}

static bool decide_is_draining(const Troupe__Cluster__Member *member)
{
	return member->state == SH_NODE_DRAINING || member->drain;
}

static bool decide_leave(struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member)
{
	Troupe__Cluster__Leave message = TROUPE__CLUSTER__LEAVE__INIT;
	if (!decide_is_draining(member) || !decide_is_empty(coordinator, member->node)) {
		return false;
	}
	rt_log(RT_LOG_INFO, "coordinator", "node %" PRIu64 " is drained and leaves", member->node);
	message.node = member->node;
	return sh_coordinator_command(coordinator, "Leave", &message.base);
}

/* Removes a dead member that holds no replica, if a new node with the same address and name has
 * replaced it. The address alone is not enough, since nodes may have swapped their addresses. */
static bool decide_retire(struct sh_coordinator *coordinator, const Troupe__Cluster__Member *member)
{
	Troupe__Cluster__Remove message = TROUPE__CLUSTER__REMOVE__INIT;
	const Troupe__Cluster__Member *successor =
		member->state == SH_NODE_DEAD ? sh_cluster_node(coordinator->state,
							decide_find_successor(coordinator, member))
					      : NULL;
	if (successor == NULL || member->name[0] == '\0' ||
		strcmp(successor->name, member->name) != 0 ||
		!decide_is_empty(coordinator, member->node)) {
		return false;
	}
	rt_log(RT_LOG_INFO, "coordinator",
		"node %" PRIu64 " is removed, because node %" PRIu64 " has replaced it",
		member->node, successor->node);
	message.node = member->node;
	return sh_coordinator_command(coordinator, "Remove", &message.base);
}

static bool decide_nodes(struct sh_coordinator *coordinator)
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	uint32_t up = sh_cluster_count(state, SH_NODE_UP);
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->state != SH_NODE_LEFT &&
			(decide_alive(coordinator, member, up) ||
				decide_urls(coordinator, member) ||
				decide_build_and_zone(coordinator, member) ||
				decide_leave(coordinator, member) ||
				decide_retire(coordinator, member))) {
			return true;
		}
	}
	return false;
}

/* ---- placements ---- */

/* Returns true once all nodes that are up have reported, or had the time to. An earlier plan would
 * favour the nodes that reported first. */
static bool decide_knows_enough(const struct sh_coordinator *coordinator)
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	if (coordinator->now >= coordinator->woke + SH_REACH_MS) {
		return true;
	}
	for (size_t i = 0; i < state->n_members; i++) {
		if (state->members[i]->state == SH_NODE_UP &&
			!sh_coordinator_reaches(coordinator, state->members[i]->node)) {
			return false;
		}
	}
	return true;
}

/* Returns the id of the first member in this member's zone, or 0 if it has no zone. */
static uint64_t decide_zone_of(
	const Troupe__Cluster__ClusterState *state, const Troupe__Cluster__Member *member)
{
	for (size_t i = 0; i < state->n_members; i++) {
		if (sh_cluster_same_zone(member, state->members[i])) {
			return state->members[i]->node;
		}
	}
	return 0;
}

static uint32_t decide_list_nodes(
	const struct sh_coordinator *coordinator, struct sh_alloc_node nodes[SH_CLUSTER_KNOWN_MAX])
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	uint32_t count = 0;
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->state != SH_NODE_LEFT) {
			nodes[count++] = (struct sh_alloc_node){.node = member->node,
				.zone = decide_zone_of(state, member),
				.usable = decide_is_draining(member)      ? SH_NODE_GONE
					  : member->state == SH_NODE_DEAD ? SH_NODE_AWAY
									  : SH_NODE_USABLE,
				.reachable = sh_coordinator_reaches(coordinator, member->node)};
		}
	}
	return count;
}

static void decide_placements(struct sh_coordinator *coordinator)
{
	struct sh_alloc_node nodes[SH_CLUSTER_KNOWN_MAX];
	Troupe__Cluster__Placement changed[SH_CLUSTER_GROUPS_MAX], *list[SH_CLUSTER_GROUPS_MAX];
	struct sh_allocation in = {.nodes = nodes,
		.node_count = decide_list_nodes(coordinator, nodes),
		.groups = coordinator->groups,
		.group_count = coordinator->group_count,
		.replication = coordinator->state->replication,
		.moves_max = coordinator->state->moves_max,
		.copysets = &coordinator->copysets};
	Troupe__Cluster__Place message = TROUPE__CLUSTER__PLACE__INIT;
	for (uint32_t i = 0; i < in.group_count; i++) {
		sh_coordinator_group(coordinator, i, coordinator->now, &coordinator->groups[i]);
	}
	if (!decide_knows_enough(coordinator) || sh_allocate(&in, coordinator->next) == 0) {
		return;
	}
	message.placements = list;
	for (uint32_t i = 0; i < in.group_count; i++) {
		struct sh_placement *next = &coordinator->next[i];
		if (!sh_placement_equal(next, &in.groups[i].target)) {
			Troupe__Cluster__Placement *placement = &changed[message.n_placements];
			troupe__cluster__placement__init(placement);
			placement->shard = i;
			placement->replicas = next->node;
			placement->n_replicas = next->count;
			placement->preferred = next->preferred;
			placement->pinned = next->pinned;
			list[message.n_placements++] = placement;
		}
	}
	(void)sh_coordinator_command(coordinator, "Place", &message.base);
}

void sh_coordinator_decide(struct sh_coordinator *coordinator)
{
	if (coordinator->state != NULL && !coordinator->stale && coordinator->query.ticket == 0 &&
		coordinator->command.ticket == 0 && coordinator->now >= coordinator->hold_ms &&
		!decide_nodes(coordinator)) {
		decide_placements(coordinator);
	}
}
