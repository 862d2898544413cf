/*
 * allocate.h - the shard allocator: decides which nodes should hold and lead each Raft group, a few
 * moves at a time.
 *
 * The allocator is deterministic; ties are broken by number. Called repeatedly with the
 * outcome of its last plan, it converges to a state that it leaves unchanged. Groups
 * 0..group_count-2 are data shards. The last group is the meta group, which is placed like the
 * others but has priority.
 *
 * Limits: no group starts to move while moves_max groups are moving, that is, while their replicas
 *         differ from their targets. Lost groups do not count, nor do changes of `preferred` alone.
 */
#ifndef SHARDING_CLUSTER_ALLOCATE_H
#define SHARDING_CLUSTER_ALLOCATE_H

#include "sharding/cluster/cluster.h"

struct sh_placement {
	uint64_t node[SH_CLUSTER_REPLICATION_MAX]; /* node ids, ascending; unused entries are 0 */
	uint32_t count;
	uint64_t preferred;
	bool pinned;
};

enum sh_usable {
	SH_NODE_GONE, /* the node is draining, so its replicas are moved away */
	SH_NODE_AWAY, /* the node is dead, so its replicas are replaced where possible */
	SH_NODE_USABLE
};

struct sh_alloc_node {
	uint64_t node;
	enum sh_usable usable;
	bool reachable; /* an unreachable node gets no new replicas */
	uint64_t zone;  /* equal for all nodes of one zone; 0 if the node has no zone */
};

struct sh_alloc_group {
	struct sh_placement target;
	struct sh_members actual; /* the members as last reported by the leader; empty if unknown */
	/* 0 if the group has no leader now; its replicas then stay in place. */
	uint64_t leader;
	/* The group has had no leader for a long time, so it does not count against moves_max, the
	 * limit on groups that move at once. */
	bool lost;
};

struct sh_allocation {
	const struct sh_alloc_node *nodes; /* all nodes that have not left, by ascending id */
	uint32_t node_count;
	const struct sh_alloc_group *groups;
	uint32_t group_count;
	uint32_t replication, moves_max;
	struct sh_copysets *copysets; /* zeroed before the first plan, and kept between plans */
};

/* Writes the next placement of each group to `next`. Returns how many of them differ from the
 * current targets.
 *
 * Each group's replicas are spread over the zones as evenly as the usable nodes allow, and are kept
 * in one copyset while all nodes are up (copysets.h). As far as that permits, the plan moves as few
 * replicas as possible so that the nodes' replica counts differ by at most 1, and their leader
 * counts too. The least loaded node replaces a dead node. If too few nodes remain for that, the
 * dead node keeps its replica when the number of live replicas is even: the quorum is the same
 * without it, and it need not copy the shard when it returns. A pinned leader stays while its node
 * is usable. */
uint32_t sh_allocate(const struct sh_allocation *in, struct sh_placement *next);

bool sh_placement_equal(const struct sh_placement *a, const struct sh_placement *b);
bool sh_placement_has(const struct sh_placement *placement, uint64_t node);
/* Returns true if the group's members are exactly those of its target, and all are voters. */
bool sh_alloc_converged(const struct sh_alloc_group *group);

#endif
