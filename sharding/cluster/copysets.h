/*
 * copysets.h - divides a cluster's nodes into copysets, and gives each Raft group a copyset to live
 * in. A node then replicates with few others, so its batches stay large as the cluster grows, and
 * few pairs of failures can take a majority.
 *
 * A copyset has as many nodes as a group has replicas, each in another zone. The last one also takes
 * the nodes that are left over. Copysets are not stored. They are derived from the current targets,
 * so that the nodes which share the fewest groups with outsiders stay together. They then stay the
 * same until the nodes, their zones or the number of replicas change; if each plan derived them
 * anew, two choices could undo each other's moves for ever.
 */
#ifndef SHARDING_CLUSTER_COPYSETS_H
#define SHARDING_CLUSTER_COPYSETS_H

#include "sharding/cluster/allocate.h"

struct sh_copysets {
	uint64_t formed_for; /* a hash of the nodes, their zones and the number of replicas */
	uint64_t nodes
		[SH_CLUSTER_NODES_MAX]; /* of each copyset, as bits for positions in in->nodes */
	uint8_t of_group[SH_CLUSTER_GROUPS_MAX];
};

/* Updates in->copysets. Returns false if there are to be no copysets now: a node is not usable and reachable, a
 * group is not whole, the nodes are too few for two copysets, or the zones do not allow them.
 *
 * The groups are divided so that the nodes' loads can be even, and so that few replicas have to move.
 * A group with a pinned leader lives in that node's copyset. */
bool sh_copysets_plan(const struct sh_allocation *in);

#endif
