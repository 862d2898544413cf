/* region_status.c - prints a region's part of the node's status as JSON. */

#include "actors/entity/entity.h"
#include "actors/entity/import_hold.h"
#include "proto/status_fields.h"
#include "sharding/cluster/cluster.h"
#include "sharding/region/region_core.h"

/* Returns the leader to show in the status. A node without a replica of the shard forgets a leader
 * whose connection breaks, and learns of it again only from a call or from the coordinator's next
 * table of placements and leaders. Until then, the status uses the leader in the last table. */
static uint64_t region_status_leader(const struct sh_group *group)
{
	const Troupe__Cluster__ClusterTable *table = group->region->report.table;
	const uint64_t leader = sh_leader_of(group);
	if (leader == 0 && table != NULL && !sh_group_is_member(group)) {
		for (size_t i = 0; i < table->n_routes; i++) {
			if (table->routes[i]->shard == group->shard.index) {
				return table->routes[i]->leader;
			}
		}
	}
	return leader;
}

uint32_t sh_region_leaderless(const struct sh_region *region)
{
	const struct sh_wire *wire = region->options.wire;
	uint32_t unknown = 0;
	for (uint32_t i = 0; i < region->count; i++) {
		const struct sh_group *group = &region->groups[i];
		const uint64_t leader = region_status_leader(group);
		unknown += leader == region->options.node
				   ? group->serve.state != SH_SERVING
				   : leader == 0 || wire == NULL || !wire->up(wire->arg, leader);
	}
	return unknown;
}

static void region_status_add_blocked(
	struct pr_buffer *out, size_t index, struct rt_bytes pid, const char *reason)
{
	pr_buffer_str(out, index == 0 ? "{" : ",{");
	pr_json_bytes(out, PR_FIELD(entity), pid);
	pr_json_text(out, PR_FIELD(reason), reason);
	pr_buffer_str(out, "}");
}

void sh_region_quarantined(struct sh_region *region, struct pr_buffer *out)
{
	const struct ac_entity *entity;
	size_t count = 0;
	pr_buffer_str(out, "[");
	LIST_FOREACH (entity, &region->host.quarantined, quarantine) {
		region_status_add_blocked(out, count++, ac_entity_pid(entity), entity->reason);
	}
	for (uint32_t i = 0; i < region->host.shard_cap; i++) {
		if (region->host.shards[i] == NULL) {
			continue;
		}
		const struct rt_bytes held = ac_import_hold_find_abandoned(region->host.shards[i]);
		if (held.size > 0) {
			region_status_add_blocked(out, count++, held, AC_BEING_REPLACED);
		}
	}
	pr_buffer_str(out, "]");
}

/* ---- groups ---- */

/* Statistics of each follower, summed over the groups that this node leads. */
struct followers {
	uint32_t count;
	struct follower {
		uint64_t node, silent_ms, lag_records;
		uint64_t voter_lag_records; /* counts only groups in which the node is a voter */
		uint32_t behind_shards;     /* counts only groups in which the node is a voter */
	} all[SH_UP_MAX];
};

static void region_status_add_follower(struct followers *followers, struct follower one)
{
	uint32_t at = 0;
	while (at < followers->count && followers->all[at].node != one.node) {
		at++;
	}
	if (at < SH_UP_MAX) {
		struct follower *sum = &followers->all[at];
		followers->count += at == followers->count;
		sum->node = one.node;
		sum->silent_ms = one.silent_ms > sum->silent_ms ? one.silent_ms : sum->silent_ms;
		sum->lag_records += one.lag_records;
		sum->voter_lag_records += one.voter_lag_records;
		sum->behind_shards += one.behind_shards;
	}
}

/* Adds the group's followers to the statistics, and returns how many voters respond, this node
 * included. Lag counts only committed records, since later ones are still in flight. */
static uint32_t region_status_look(const struct sh_group *group, struct followers *followers)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint64_t now_ms = sh_region_now_ms(group->region);
	uint32_t answering = 0;
	for (int i = 0; i < members->count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		bool self = members->node[i] == raft->settings.node;
		uint64_t silent_ms = self || peer->heard_at > now_ms ? 0 : now_ms - peer->heard_at;
		uint64_t lag = raft->commit > peer->match ? raft->commit - peer->match : 0;
		bool votes = (members->voters >> i & 1) != 0;
		answering += votes && silent_ms <= raft->settings.election_ms;
		if (!self) {
			region_status_add_follower(followers,
				(struct follower){members->node[i], silent_ms, lag, votes ? lag : 0,
					votes && peer->match < group->past_commit.older});
		}
	}
	return answering;
}

/* Returns the target number of replicas. A dead node still counts, so that its groups show as
 * under-replicated until another node replaces it. */
static uint32_t region_status_copies_wanted(const struct sh_region *region)
{
	if (region->report.table == NULL) {
		return 1;
	}
	const Troupe__Cluster__ClusterState *state = region->report.table->state;
	uint32_t nodes = sh_cluster_size(state);
	return nodes < state->replication ? nodes : state->replication;
}

static bool region_status_is_zone_bound(
	const Troupe__Cluster__ClusterState *state, const Troupe__Cluster__Placement *placement)
{
	bool is = false;
	for (size_t i = 0; i < placement->n_replicas; i++) {
		const Troupe__Cluster__Member *one = sh_cluster_node(state, placement->replicas[i]);
		size_t together = 0;
		for (size_t k = 0; one != NULL && k < placement->n_replicas; k++) {
			const Troupe__Cluster__Member *other =
				sh_cluster_node(state, placement->replicas[k]);
			together += other != NULL && sh_cluster_same_zone(one, other);
		}
		is = is || 2 * together >= placement->n_replicas;
	}
	return is;
}

/* Adds the numbers of groups that have too few replicas or depend on one zone. Only the meta
 * group's leader counts them, and not in a cluster that has always been a single node. */
static void region_status_add_redundancy(const struct sh_region *region, struct pr_buffer *out)
{
	const struct sh_coordinator_options *coordinator = region->options.coordinator;
	const Troupe__Cluster__ClusterState *state =
		region->report.table != NULL ? region->report.table->state : NULL;
	uint32_t few = 0, bound = 0;
	bool counts = false;
	for (uint32_t i = 0; coordinator != NULL && state != NULL && i < region->count; i++) {
		const struct sh_group *group = &region->groups[i];
		counts = counts || (group->shard.index == region->options.shard_count &&
					   sh_raft_leads(sh_replica_raft(group->replica)) &&
					   (state->next_node > 2 || coordinator->had_peers));
	}
	for (size_t i = 0; counts && i < state->n_placements; i++) {
		const Troupe__Cluster__Placement *placement = state->placements[i];
		few += placement->n_replicas < state->replication;
		bound +=
			placement->n_replicas >= 3 && region_status_is_zone_bound(state, placement);
	}
	pr_json_uint(out, PR_FIELD(shortOfReplicas), few);
	pr_json_uint(out, PR_FIELD(zoneBound), bound);
}

void sh_region_status(const struct sh_region *region, struct pr_buffer *out)
{
	struct followers followers = {0};
	uint32_t led = 0, under = 0, unreadable = 0, wanted = region_status_copies_wanted(region);
	for (uint32_t i = 0; i < region->count; i++) {
		const struct sh_group *group = &region->groups[i];
		unreadable += group->serve.unreadable_why[0] != '\0';
		if (sh_raft_leads(sh_replica_raft(group->replica))) {
			led++;
			under += region_status_look(group, &followers) < wanted;
		}
	}
	pr_json_raw(out, PR_FIELD(groups), "{");
	pr_json_uint(out, PR_FIELD(count), region->count);
	pr_json_uint(out, PR_FIELD(led), led);
	pr_json_uint(out, PR_FIELD(underReplicated), under);
	region_status_add_redundancy(region, out);
	pr_json_bool(out, PR_FIELD(oldBackup), region->has_old_backup);
	pr_json_uint(out, PR_FIELD(unreadable), unreadable);
	pr_json_uint(out, PR_FIELD(held), region->calls.held_count);
	pr_json_uint(out, PR_FIELD(commits), region->counts.commits);
	pr_json_uint(out, PR_FIELD(elections), region->counts.elections);
	pr_json_uint(out, PR_FIELD(handOvers), region->counts.transfers);
	pr_json_uint(out, PR_FIELD(handOversFailed), region->counts.transfers_failed);
	pr_buffer_str(out, "}");
	pr_json_raw(out, PR_FIELD(followers), "[");
	for (uint32_t i = 0; i < followers.count; i++) {
		const struct follower *follower = &followers.all[i];
		pr_buffer_str(out, i == 0 ? "{" : ",{");
		pr_json_uint(out, PR_FIELD(node), follower->node);
		pr_json_uint(out, PR_FIELD(lagRecords), follower->lag_records);
		pr_json_uint(out, PR_FIELD(voterLagRecords), follower->voter_lag_records);
		pr_json_uint(out, PR_FIELD(silentMs), follower->silent_ms);
		pr_json_uint(out, PR_FIELD(behindShards), follower->behind_shards);
		pr_buffer_str(out, "}");
	}
	pr_buffer_str(out, "]");
}

/* ---- nodes ---- */
void sh_region_nodes(const struct sh_region *region, struct pr_buffer *out)
{
	if (region->report.table == NULL) {
		return;
	}
	const Troupe__Cluster__ClusterState *state = region->report.table->state;
	const struct sh_wire *wire = region->options.wire;
	const char *before = "";
	pr_json_uint(out, PR_FIELD(replication), state->replication);
	pr_json_raw(out, PR_FIELD(nodes), "[");
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->state == SH_NODE_LEFT || member->node == region->options.node) {
			continue;
		}
		pr_buffer_printf(out, "%s{", before);
		pr_json_uint(out, PR_FIELD(node), member->node);
		pr_json_text(out, PR_FIELD(name), member->name);
		pr_json_text(out, PR_FIELD(state),
			member->state == SH_NODE_DEAD       ? "dead"
			: member->state == SH_NODE_DRAINING ? "draining"
							    : "up");
		pr_json_bool(out, PR_FIELD(linked),
			wire != NULL && wire->up(wire->arg, member->node) &&
				(wire->via == NULL || wire->via(wire->arg, member->node) == 0));
		pr_buffer_str(out, "}");
		before = ",";
	}
	pr_buffer_str(out, "],");
}
