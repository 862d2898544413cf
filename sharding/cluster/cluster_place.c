/* cluster_place.c - decides the commands about placements in the aggregate "cluster": Place from
 * the coordinator, and Move from an operator. */
#include <inttypes.h>
#include <string.h>

#include "sharding/cluster/cluster_state.h"

static bool place_is_same(const Troupe__Cluster__Placement *a, const Troupe__Cluster__Placement *b)
{
	return a->preferred == b->preferred && a->pinned == b->pinned &&
	       a->n_replicas == b->n_replicas &&
	       memcmp(a->replicas, b->replicas, a->n_replicas * sizeof(*a->replicas)) == 0;
}

/* Refuses a placement that adds a node which is not up. An existing replica may even be on a node
 * that has left: it is replaced later, and the preferred leader may change before that. */
static bool place_refuse_replicas(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Placement *wanted, struct troupe_out *out)
{
	const Troupe__Cluster__Placement *now = state->placements[wanted->shard];
	for (size_t i = 0; i < wanted->n_replicas; i++) {
		if (sh_cluster_holds(now, wanted->replicas[i])) {
			continue;
		}
		const Troupe__Cluster__Member *member =
			sh_cluster_present(state, wanted->replicas[i], out);
		if (member == NULL) {
			return false;
		}
		if (member->state != SH_NODE_UP) {
			return troupe_refuse(out, "shard %" PRIu32 ": node %" PRIu64 " is not up",
				wanted->shard, member->node);
		}
	}
	return true;
}

bool sh_cluster_decide_place(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Place *command, struct troupe_out *out)
{
	Troupe__Cluster__ShardsPlaced event = TROUPE__CLUSTER__SHARDS_PLACED__INIT;
	Troupe__Cluster__Placement *changed[SH_CLUSTER_GROUPS_MAX];
	event.placements = changed;
	for (size_t i = 0; i < command->n_placements; i++) {
		Troupe__Cluster__Placement *wanted = command->placements[i];
		if (i > 0 && wanted->shard <= command->placements[i - 1]->shard) {
			return troupe_refuse(
				out, "placements must be in ascending order of shards");
		}
		if (wanted->shard > state->shard_count) {
			return troupe_refuse(out, "there is no shard %" PRIu32, wanted->shard);
		}
		if (!sh_cluster_placement_valid(wanted, state->shard_count)) {
			return troupe_refuse(out,
				"shard %" PRIu32 " needs 1 to %u replicas in ascending order, and "
				"one of them as its preferred leader",
				wanted->shard, SH_CLUSTER_REPLICATION_MAX);
		}
		if (!place_refuse_replicas(state, wanted, out)) {
			return false;
		}
		if (!place_is_same(wanted, state->placements[wanted->shard])) {
			changed[event.n_placements++] = wanted;
		}
	}
	if (event.n_placements > 0) {
		troupe_emit(out, &event.base);
	}
	return true;
}

/* Returns the index of the replica that `node` replaces. Prefers a replica whose node is not up,
 * then a replica in the same zone as `node`, then the replica on the most loaded node. */
static size_t place_victim(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Placement *placement, uint64_t node)
{
	size_t best = 0;
	uint32_t most = 0;
	for (size_t i = 0; i < placement->n_replicas; i++) {
		const Troupe__Cluster__Member *member =
			sh_cluster_node(state, placement->replicas[i]);
		if (member == NULL || member->state != SH_NODE_UP) {
			return i;
		}
		uint32_t load = sh_cluster_load(state, member->node);
		if (sh_cluster_same_zone(member, sh_cluster_node(state, node))) {
			load += SH_CLUSTER_GROUPS_MAX;
		}
		if (load >= most) {
			most = load;
			best = i;
		}
	}
	return best;
}

/* Adds the node to the placement, and drops another replica if the placement is full.
 * placement->replicas then points to the caller's array `nodes`. */
static void place_put_node(const Troupe__Cluster__ClusterState *state,
	Troupe__Cluster__Placement *placement, uint64_t node, uint64_t *nodes)
{
	uint32_t up = sh_cluster_count(state, SH_NODE_UP);
	uint32_t wanted = up < state->replication ? up : state->replication;
	size_t out =
		placement->n_replicas < wanted ? SIZE_MAX : place_victim(state, placement, node);
	size_t count = 0;
	bool put = false;
	for (size_t i = 0; i < placement->n_replicas; i++) {
		if (i == out) {
			continue;
		}
		if (!put && placement->replicas[i] > node) {
			nodes[count++] = node;
			put = true;
		}
		nodes[count++] = placement->replicas[i];
	}
	if (!put) {
		nodes[count++] = node;
	}
	placement->replicas = nodes;
	placement->n_replicas = count;
}

bool sh_cluster_decide_move(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Move *command, struct troupe_out *out)
{
	uint64_t nodes[SH_CLUSTER_REPLICATION_MAX + 1];
	Troupe__Cluster__ShardsPlaced event = TROUPE__CLUSTER__SHARDS_PLACED__INIT;
	if (command->shard > state->shard_count) {
		return troupe_refuse(out, "there is no shard %" PRIu32, command->shard);
	}
	Troupe__Cluster__Placement placement = *state->placements[command->shard];
	Troupe__Cluster__Placement *list = &placement;
	placement.pinned = command->node != 0;
	if (command->node != 0) {
		const Troupe__Cluster__Member *member =
			sh_cluster_present(state, command->node, out);
		if (member == NULL) {
			return false;
		}
		if (member->state != SH_NODE_UP) {
			return troupe_refuse(out, "node %" PRIu64 " is %s", command->node,
				member->state == SH_NODE_DEAD ? "dead" : "draining");
		}
		placement.preferred = command->node;
		if (!sh_cluster_holds(&placement, command->node)) {
			place_put_node(state, &placement, command->node, nodes);
		}
	}
	if (!place_is_same(&placement, state->placements[command->shard])) {
		event.placements = &list;
		event.n_placements = 1;
		troupe_emit(out, &event.base);
	}
	return true;
}
