/* quorum.c - checks that every Raft group keeps its quorum without a node, and explains why not. */
#include "cmd/troupe/cluster/quorum.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/troupe/cluster/table.h"

#define REASONS_MAX 8u

enum replica_state {
	REPLICA_CAUGHT_UP,
	REPLICA_MISSING,
	REPLICA_UNREACHABLE,
	REPLICA_NO_SPACE,
	REPLICA_SICK,
	REPLICA_NOT_HEARD,
	REPLICA_BEHIND
};

/* The Raft memberships that a group has or may have next. They differ only during a move. */
enum membership {
	MEMBERS_VOTERS,
	MEMBERS_TARGET,
	MEMBERS_BOTH,
	MEMBERSHIPS
};

static bool quorum_is_reported(const struct tr_group *group)
{
	return group->leader != 0 && group->replica_count > 0;
}

static bool quorum_was_heard(const struct tr_quorum_evidence *evidence,
	const struct tr_group *group, const struct tr_replica *replica)
{
	if (replica->has_heard_ms) {
		return replica->heard_ms < evidence->elapsed_ms;
	}
	const struct tr_member *leader = tr_topology_member(evidence->later, group->leader);
	return evidence->elapsed_ms >= TR_QUORUM_OLD_COORDINATOR_MS && leader != NULL &&
	       leader->reachable;
}

static bool quorum_has_records(const struct tr_quorum_evidence *evidence,
	const struct tr_group *group, const struct tr_replica *replica)
{
	const struct tr_topology *earlier = evidence->earlier;
	if (replica->lag == 0) {
		return true;
	}
	if (group->shard >= earlier->group_count ||
		!quorum_is_reported(&earlier->groups[group->shard])) {
		return false;
	}
	/* The lag counts back from the leader's last record, which is at or after the commit index.
	 * So commit - lag is a lower bound for the replica's last record. */
	return replica->lag <= group->commit &&
	       group->commit - replica->lag >= earlier->groups[group->shard].commit;
}

static enum replica_state quorum_replica_state(
	const struct tr_quorum_evidence *evidence, const struct tr_group *group, uint64_t node)
{
	const struct tr_member *member = tr_topology_member(evidence->later, node);
	const struct tr_replica *replica = tr_group_replica(group, node);
	if (member == NULL || !member->reachable) {
		return REPLICA_UNREACHABLE;
	}
	if (replica == NULL) {
		return REPLICA_MISSING;
	}
	if (member->space_low) {
		/* If it became the leader, its low disk space would keep it from accepting
		 * commands. */
		return REPLICA_NO_SPACE;
	}
	if (member->is_sick) {
		return REPLICA_SICK;
	}
	if (!quorum_has_records(evidence, group, replica)) {
		return REPLICA_BEHIND;
	}
	return quorum_was_heard(evidence, group, replica) ? REPLICA_CAUGHT_UP : REPLICA_NOT_HEARD;
}

static bool quorum_includes(const struct tr_group *group, enum membership which, uint64_t node)
{
	const struct tr_replica *replica = tr_group_replica(group, node);
	return (which != MEMBERS_TARGET && replica != NULL && replica->voter) ||
	       (which != MEMBERS_VOTERS && tr_group_targets(group, node));
}

/* Returns how many nodes the group has in the membership `which`: its voters, its target placement,
 * or both. Sets *out_left to how many of them are caught up, not counting the node `stopped`. */
static size_t quorum_count(const struct tr_quorum_evidence *evidence, const struct tr_group *group,
	enum membership which, uint64_t stopped, size_t *out_left)
{
	const struct tr_topology *topology = evidence->later;
	size_t voters = 0, known = 0;
	*out_left = 0;
	for (size_t i = 0; i < topology->member_count; i++) {
		uint64_t node = topology->members[i].node;
		if (quorum_includes(group, which, node)) {
			known++;
			*out_left += node != stopped && quorum_replica_state(evidence, group,
								node) == REPLICA_CAUGHT_UP;
		}
	}
	/* A voter that the status no longer lists as a node still raises the majority needed. */
	for (size_t i = 0; which != MEMBERS_TARGET && i < group->replica_count; i++) {
		voters += group->replicas[i].voter &&
			  tr_topology_member(topology, group->replicas[i].node) == NULL;
	}
	return known + voters;
}

static void quorum_explain_replica(const struct tr_quorum_evidence *evidence,
	const struct tr_group *group, const struct tr_member *member, struct pr_buffer *out)
{
	static const char *const words[] = {[REPLICA_MISSING] = "has no replica yet",
		[REPLICA_UNREACHABLE] = "is unreachable",
		[REPLICA_NO_SPACE] = "has a full disk",
		[REPLICA_SICK] = "has a sick disk",
		[REPLICA_NOT_HEARD] = "has not answered the leader lately"};
	enum replica_state state = quorum_replica_state(evidence, group, member->node);
	const struct tr_member_name name = tr_table_member(member);
	if (state == REPLICA_BEHIND) {
		pr_buffer_printf(out, "; %s is %" PRIu64 " records behind", name.text,
			tr_group_replica(group, member->node)->lag);
	} else if (state != REPLICA_CAUGHT_UP) {
		pr_buffer_printf(out, "; %s %s", name.text, words[state]);
	}
}

/* Returns false, and appends the reason, if the group has no majority without `stopped`. */
static bool quorum_group_survives(const struct tr_quorum_evidence *evidence,
	const struct tr_group *group, const struct tr_member *stopped, struct pr_buffer *reason)
{
	const struct tr_topology *topology = evidence->later;
	if (!quorum_is_reported(group)) {
		pr_buffer_str(reason, "no leader has reported");
		return false;
	}
	for (enum membership which = 0; which < MEMBERSHIPS; which++) {
		size_t left = 0, all = quorum_count(evidence, group, which, stopped->node, &left);
		if (left > all / 2) {
			continue;
		}
		pr_buffer_printf(reason,
			"without %s, %zu of %zu replicas are caught up and %zu are needed%s",
			tr_table_member(stopped).text, left, all, all / 2 + 1,
			which != MEMBERS_VOTERS ? " during its move" : "");
		for (size_t i = 0; i < topology->member_count; i++) {
			const struct tr_member *member = &topology->members[i];
			if (member != stopped && quorum_includes(group, which, member->node)) {
				quorum_explain_replica(evidence, group, member, reason);
			}
		}
		if (all < 3 && which == MEMBERS_VOTERS) {
			pr_buffer_str(reason,
				"; a group needs three replicas to keep its majority without one");
		}
		return false;
	}
	return true;
}

bool tr_quorum_survives(
	const struct tr_quorum_evidence *evidence, uint64_t node, struct pr_buffer *reasons)
{
	const struct tr_topology *topology = evidence->later;
	size_t failed = 0;
	if (topology->group_count != topology->shards + 1 || topology->member_count == 0) {
		pr_buffer_str(reasons, "  the coordinator does not know all groups (shards) yet\n");
		return false;
	}
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		if (member->relays && member->reachable && (node == 0 || member->node == node)) {
			pr_buffer_printf(reasons,
				"  %s relays the traffic of a broken link; troupe status names "
				"it\n",
				tr_table_member(member).text);
			return false;
		}
	}
	for (size_t g = 0; g < topology->group_count; g++) {
		struct pr_buffer reason = {0};
		bool survives = true;
		for (size_t i = 0; survives && i < topology->member_count; i++) {
			const struct tr_member *member = &topology->members[i];
			bool asked =
				node != 0 ? member->node == node : !tr_member_is(member, "left");
			survives = !asked || quorum_group_survives(evidence, &topology->groups[g],
						     member, &reason);
		}
		if (!survives && failed++ < REASONS_MAX) {
			pr_buffer_printf(reasons, "  shard %s: %.*s\n", topology->groups[g].name,
				(int)reason.size, reason.data);
		}
		pr_buffer_clear(&reason);
	}
	if (failed > REASONS_MAX) {
		pr_buffer_printf(reasons, "  and %zu more\n", failed - REASONS_MAX);
	}
	return failed == 0;
}

bool tr_quorum_survives_name(
	const struct tr_quorum_evidence *evidence, const char *name, struct pr_buffer *reasons)
{
	const struct tr_topology *topology = evidence->later;
	for (size_t i = topology->member_count; i-- > 0;) {
		if (strcmp(topology->members[i].name, name) == 0 &&
			!tr_quorum_survives(evidence, topology->members[i].node, reasons)) {
			return false;
		}
	}
	return true;
}
