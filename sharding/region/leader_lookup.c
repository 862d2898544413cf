/* leader_lookup.c - tracks which node is believed to lead each group, and so where to forward a
 * call. */
#include "sharding/cluster/cluster.h"
#include "sharding/region/region_core.h"

bool sh_group_is_member(const struct sh_group *group)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_raft_set *set = sh_raft_members(raft);
	return !raft->install.running && !raft->removed &&
	       sh_members_find(&set->members, raft->settings.node) >= 0;
}

/* Returns true if this node's replica is a better source for the group's leader than another node
 * that reports a leader for `term`. A removed member may believe in an old leader forever. So the
 * other node's report wins if its term is newer, or if the terms are equal and the replica knows no
 * leader. */
static bool leader_is_heard(const struct sh_group *group, uint64_t term)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	return sh_group_is_member(group) &&
	       (raft->term > term || (raft->term == term && raft->leader != 0));
}

uint64_t sh_leader_of(const struct sh_group *group)
{
	return leader_is_heard(group, group->leader.term) ? sh_replica_raft(group->replica)->leader
							  : group->leader.node;
}

uint64_t sh_leader_term(const struct sh_group *group)
{
	return leader_is_heard(group, group->leader.term) ? sh_replica_raft(group->replica)->term
							  : group->leader.term;
}

/* Returns another reachable node with a replica of the group, cycling through them from call to
 * call, or 0 if there is none. When this node knows no leader, the returned node may know one. */
static uint64_t leader_guess(struct sh_group *group)
{
	const struct sh_region *region = group->region;
	const Troupe__Cluster__Placement *target = sh_report_target(region, group->shard.index);
	const struct sh_wire *wire = region->options.wire;
	for (size_t i = 0; target != NULL && i < target->n_replicas; i++) {
		uint64_t node = target->replicas[group->leader.guess++ % target->n_replicas];
		if (node != region->options.node && wire->up(wire->arg, node)) {
			return node;
		}
	}
	return 0;
}

uint64_t sh_leader_target(struct sh_group *group)
{
	const struct sh_wire *wire = group->region->options.wire;
	if (wire == NULL) {
		return 0;
	}
	uint64_t leader = sh_leader_of(group);
	if (leader != 0 && leader != group->region->options.node && wire->up(wire->arg, leader)) {
		return leader;
	}
	return leader == 0 && !sh_group_is_member(group) ? leader_guess(group) : 0;
}

/* A removed replica's term may be ahead of the group's for good, so that it takes every reported
 * leader for an old one. If the target placement omits this node, its nodes are tried in turn. */
uint64_t sh_leader_to_ask(struct sh_group *group)
{
	const struct sh_region *region = group->region;
	const Troupe__Cluster__Placement *target = sh_report_target(region, group->shard.index);
	const uint64_t leader = sh_leader_of(group);
	return leader == 0 && target != NULL && region->options.wire != NULL &&
			       !sh_cluster_holds(target, region->options.node)
		       ? leader_guess(group)
		       : leader;
}

/* ---- updating the presumed leader ---- */
/* A late message may name the leader of an older term, so the stored term is lowered to match.
 * Otherwise that node would pass for the leader of the newer term, and sh_leader_hint would ignore
 * the real leader until the next election. */
void sh_leader_set(struct sh_group *group, uint64_t node, uint64_t term)
{
	group->leader.node = node;
	if (node != 0 && term < group->leader.term) {
		group->leader.term = term;
	}
}

void sh_leader_moved(struct sh_group *group, uint64_t from, uint64_t node, uint64_t term)
{
	if (group->leader.node == from) {
		sh_leader_set(group, node, term);
	}
}

/* A term has only one leader, so a hint for the known term counts only if no leader is stored. */
void sh_leader_hint(struct sh_group *group, uint64_t node, uint64_t term)
{
	struct sh_leader *leader = &group->leader;
	if (term < leader->term || leader_is_heard(group, term)) {
		return;
	}
	bool news = term > leader->term || leader->node == 0;
	leader->term = term;
	if (news && node != leader->node) {
		leader->node = node == group->region->options.node ? 0 : node;
		sh_calls_wake(group);
	}
}

/* Ignores a redirect in which `from` names itself: every response carries its sender's id by
 * default, so `from` knows no leader. Recording it as leader would make sh_leader_hint ignore the
 * term's real leader. */
void sh_leader_redirected(struct sh_group *group, uint64_t from, uint64_t node, uint64_t term)
{
	if (node == from) {
		return;
	}
	if (node != 0) {
		sh_leader_hint(group, node, term);
	}
	sh_leader_moved(group, from, node, term);
}

/* ---- for feeds ---- */
/* Returns true if the offset was certainly never committed: this node is sure that it still leads,
 * and so has every committed record, but its log ends before the offset. Feed readers get only
 * committed offsets. */
static bool leader_is_over(const struct sh_group *group, uint64_t offset)
{
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	return group->serve.state == SH_SERVING && sh_raft_leads(raft) && offset > raft->last &&
	       (sh_raft_members(raft)->members.count == 1 ||
		       sh_raft_has_lease(raft, rt_thread_clock_ms(group->region->host.thread)));
}

void sh_region_locate(struct sh_region *region, struct sh_location *place)
{
	struct sh_group *group = sh_region_group(region, place->shard);
	/* Read locally only as a member: a replica removed during its fetch gets no more
	 * records. */
	place->here = place->here && sh_group_is_member(group);
	place->node = sh_leader_target(group);
	place->node = place->node == place->exclude ? 0 : place->node;
	if (place->node == 0 && !place->here && region->options.wire != NULL) {
		place->node = leader_guess(group);
	}
	place->past_end = leader_is_over(group, place->offset);
}
