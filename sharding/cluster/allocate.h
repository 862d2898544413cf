/*
 * allocate.h - decides which nodes are to hold and lead which group, a few moves at a time.
 *
 * Pure and deterministic: ties go by number. Called again and again with what came of its last
 * answer, it reaches a state in which it changes nothing. Groups 0..group_count-2 are data shards.
 * The last one is the meta group, which is placed like the others and comes first.
 *
 * Limits: no group begins to move while moves_max groups are moving: their replicas are not yet
 *         where they should be. Lost groups do not count, nor do changes of `preferred` alone.
 */
#ifndef SHARDING_CLUSTER_ALLOCATE_H
#define SHARDING_CLUSTER_ALLOCATE_H

#include "sharding/cluster/cluster.h"

struct sh_placement {
	uint64_t node[SH_CLUSTER_REPLICATION_MAX]; /* ascending; behind count all zero */
	uint32_t count;
	uint64_t preferred;
	bool pinned;
};

enum sh_usable {
	SH_NODE_GONE, /* draining: its replicas are moved */
	SH_NODE_AWAY, /* dead: its replicas are replaced where there is a node for them */
	SH_NODE_USABLE
};

struct sh_alloc_node {
	uint64_t node;
	enum sh_usable usable;
	bool reachable; /* else it gets no new replicas */
};

struct sh_alloc_group {
	struct sh_placement target;
	struct sh_members actual; /* as its leader said last; none: not known */
	uint64_t leader;          /* 0: none at this moment, so its replicas stay as they are */
	bool lost;                /* no leader for long: it does not count as moving */
};

struct sh_allocation {
	const struct sh_alloc_node *nodes; /* ascending; all that have not left */
	uint32_t node_count;
	const struct sh_alloc_group *groups;
	uint32_t group_count;
	uint32_t replication, moves_max;
};

/* `next` gets a placement for each group; returns how many of them differ from the targets.
 *
 * Replicas per node differ by at most 1, and leaders too, with the fewest replicas moved. A node
 * that dies is replaced by the emptiest one. Where too few nodes are left for that, the dead node
 * keeps its place if the living replicas are even in number: they need as many votes without it,
 * and it need not copy everything when it is back. A pinned preference stays while its node is
 * usable. */
uint32_t sh_allocate(const struct sh_allocation *in, struct sh_placement *next);

bool sh_placement_equal(const struct sh_placement *a, const struct sh_placement *b);
bool sh_placement_has(const struct sh_placement *placement, uint64_t node);
/* The group's members are those of its target, and all of them vote. */
bool sh_alloc_converged(const struct sh_alloc_group *group);

#endif
