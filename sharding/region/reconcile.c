/* reconcile.c - brings each group that this node leads to the placement in the cluster table, one
 * step at a time. Adds missing nodes as learners, promotes them once they have caught up, removes
 * surplus nodes, and transfers leadership to the preferred node. */
#include "runtime/base/assert.h"
#include "sharding/cluster/cluster.h"
#include "sharding/region/region_core.h"

#define MEMBERS_SPARE 1u

/* Returns true if the voters without member `at` still have a responding majority. */
static bool reconcile_may_go(const struct sh_members *set, uint32_t alive, int at)
{
	uint32_t without = set->voters & ~(1u << at);
	return 2 * __builtin_popcount(without & alive) > __builtin_popcount(without);
}

/* Dead nodes are removed before live ones. Otherwise the group could lose its quorum. */
bool sh_reconcile_next(const Troupe__Cluster__Placement *target, uint64_t self, uint32_t alive,
	struct sh_members *set)
{
	uint32_t surplus = 0;
	for (int i = 0; i < set->count; i++) {
		surplus += !sh_cluster_holds(target, set->node[i]);
	}
	bool has_space = set->count + MEMBERS_SPARE <= SH_MEMBERS_MAX;
	for (size_t i = 0; (has_space || surplus == 0) && i < target->n_replicas; i++) {
		uint64_t node = target->replicas[i];
		int at = sh_members_find(set, node);
		if (at < 0 || (set->voters >> at & 1) == 0) {
			return sh_members_put(set, node, at >= 0) == RT_OK;
		}
	}
	for (int i = 0; surplus > 0 && i < set->count; i++) {
		if (set->node[i] != self && !sh_cluster_holds(target, set->node[i]) &&
			reconcile_may_go(set, alive, i)) {
			sh_members_remove(set, set->node[i]);
			return true;
		}
	}
	return false;
}

/* Returns a mask with bit i set if member i is this node, or has acknowledged entries in this term
 * and responded within an election timeout. A new leader does not yet know who is alive. */
static uint32_t reconcile_alive(const struct sh_raft *raft)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint32_t alive = 0;
	for (int i = 0; i < members->count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		bool heard = members->node[i] == raft->settings.node ||
			     (peer->match > 0 &&
				     raft->now - peer->heard_at <= raft->settings.election_ms);
		alive |= (uint32_t)heard << i;
	}
	return alive;
}

static void reconcile_change(struct sh_group *group, const struct sh_members *next)
{
	uint64_t index = 0;
	if (group->shard.entry_count > 0) {
		/* Records that are not yet proposed to Raft have been assigned the next offsets.
		 * The membership change needs an offset too, so it must wait. */
		return;
	}
	/* Reserve the offset before proposing. If the change shrinks the quorum, records may commit
	 * and reads be confirmed during the call below, and a transaction may then append a record
	 * before that call returns. */
	const uint64_t offset = ++group->shard.tail;
	rt_err err = sh_replica_propose_members(group->replica, next, &index);
	if (err == RT_OK) {
		RT_ASSERT(index == offset);
		sh_report_soon(group->region);
	} else if (index == 0) {
		group->shard.tail--;
	}
	/* RT_E_AGAIN means that another change is in flight, or the new voter has not caught up. */
	sh_region_check(group, err);
}

static void reconcile_step(
	struct sh_group *group, const Troupe__Cluster__Placement *target, uint64_t now_ms)
{
	struct sh_region *region = group->region;
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	struct sh_members set = sh_raft_members(raft)->members;
	/* While this log is damaged, remove no member: it would erase what may be the last good
	 * copy. */
	const bool is_damaged = ps_health_is_damaged(region->host.store, group->shard.index);
	const uint32_t alive = is_damaged ? 0 : reconcile_alive(raft);
	if (sh_reconcile_next(target, region->options.node, alive, &set)) {
		sh_upkeep_soon(region);
		reconcile_change(group, &set);
		return;
	}
	bool stays = sh_cluster_holds(target, region->options.node);
	if (!stays || target->preferred != region->options.node) {
		sh_transfer_prefer(group, target, stays, now_ms);
	}
}

/* A replica that missed its own removal would keep starting elections forever, and a learner starts
 * none, so neither would find out. Such a replica therefore asks the node that others name as
 * leader whether it was removed. */
static void reconcile_ask_leader(struct sh_group *group, uint64_t now_ms)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint64_t leader = sh_leader_to_ask(group);
	int at = sh_members_find(members, raft->settings.node);
	bool stands_by = at >= 0 ? (members->voters >> at & 1) == 0 : raft->last > 0;
	stands_by = stands_by || (at >= 0 && !sh_raft_is_whole(raft));
	bool lost = raft->role == SH_PRE_CANDIDATE && !sh_members_votes(members, leader);
	if ((stands_by || lost) && leader != 0 && leader != raft->settings.node) {
		if (lost) {
			sh_upkeep_soon(group->region);
		}
		sh_region_check(group, sh_replica_ask_removed(group->replica, now_ms, leader));
	}
}

/* Returns true if this leader should transfer the group away, because it cannot decode the whole
 * log, is low on disk space, or has a sick disk. */
static bool reconcile_is_unfit(const struct sh_group *group)
{
	const struct sh_region *region = group->region;
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	/* Ask Raft whether this node leads: serve.state is still SH_NOT_LEADING if the disk hangs
	 * while it writes the term's first record. */
	if (region->disk.gives_up && group->transfer.to == 0 && sh_raft_leads(raft) &&
		raft->lead.transferee == 0 && sh_transfer_is_possible(group)) {
		return true;
	}
	return group->transfer.to == 0 &&
	       ((group->serve.state == SH_PREPARING && group->serve.unreadable_why[0] != '\0') ||
		       (group->serve.state == SH_SERVING && region->space.scarce &&
			       region->transfers.done == NULL && sh_transfer_is_possible(group)));
}

/* Returns true if this node, after losing data (refill.h), has got back all records that it should
 * have of the group. The node may still be a member even if its replica is empty and the
 * coordinator's target placement omits it. It would learn that only from the leader's messages, so
 * in that case the result is true only while the leader is reachable. */
static bool reconcile_is_filled(const struct sh_group *group, uint64_t now_ms)
{
	const struct sh_region *region = group->region;
	const Troupe__Cluster__Placement *target = sh_report_target(region, group->shard.index);
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_wire *wire = region->options.wire;
	const uint64_t leader = sh_leader_of(group);
	if (target == NULL || leader == 0) {
		return false;
	}
	if (sh_cluster_holds(target, region->options.node) || sh_group_is_member(group) ||
		(raft->leader != 0 && now_ms < raft->contact + raft->settings.election_ms)) {
		return sh_raft_is_whole(raft) && group->serve.committed >= raft->vote_floor.index;
	}
	return wire != NULL && wire->up(wire->arg, leader);
}

/* Counts the groups whose lost records this node still has to get back. Once none is left, the
 * count is held at 1 for two election timeouts, so that every leader has had time to contact this
 * node. */
static void reconcile_count_unfilled(struct sh_region *region, uint64_t now_ms)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < region->count; i++) {
		count += !reconcile_is_filled(&region->groups[i], now_ms);
	}
	if (count > 0 || region->unfilled_ms == 0) {
		region->unfilled_ms = now_ms;
	}
	const uint32_t wait_ms =
		2 * sh_replica_raft(region->groups[0].replica)->settings.election_ms;
	region->unfilled = count == 0 && now_ms < region->unfilled_ms + wait_ms ? 1 : count;
}

uint32_t sh_region_unfilled(const struct sh_region *region)
{
	return region->unfilled;
}

void sh_reconcile(struct sh_region *region, uint64_t now_ms)
{
	if (region->unfilled > 0) {
		reconcile_count_unfilled(region, now_ms);
	}
	for (uint32_t i = 0; i < region->count && !sh_region_is_dropped(region); i++) {
		struct sh_group *group = &region->groups[i];
		const Troupe__Cluster__Placement *target =
			sh_report_target(region, group->shard.index);
		const struct sh_raft *raft = sh_replica_raft(group->replica);
		if (group->serve.state == SH_SERVING && group->transfer.to == 0 &&
			sh_raft_needs_fence(raft)) {
			const struct sh_members same = sh_raft_members(raft)->members;
			reconcile_change(group, &same);
		} else if (reconcile_is_unfit(group)) {
			sh_transfer_away(group, now_ms);
		} else if (group->serve.state == SH_SERVING && group->transfer.to == 0 &&
			   target != NULL && target->n_replicas > 0 &&
			   region->transfers.done == NULL) {
			reconcile_step(group, target, now_ms);
		} else if (group->serve.state == SH_NOT_LEADING) {
			reconcile_ask_leader(group, now_ms);
		}
	}
}
