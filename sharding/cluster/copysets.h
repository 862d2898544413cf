/*
 * copysets.h - divides a cluster's nodes into copysets, and gives each Raft group a copyset to live
 * in. A node then replicates with few others, so its batches stay large as the cluster grows, and
 * few pairs of failures can cost a group its quorum.
 *
 * A copyset has as many nodes as a group has replicas, each in a different zone. The last copyset
 * also takes the nodes that are left over. Copysets are not stored, so older nodes can read the
 * coordinator's state. They are derived from the current targets, so that the nodes which share the
 * fewest groups with outsiders stay together. They then stay the same until the nodes, their zones
 * or the number of replicas change; if each plan derived them anew, two choices could undo each
 * other's moves forever.
 */
#ifndef SHARDING_CLUSTER_COPYSETS_H
#define SHARDING_CLUSTER_COPYSETS_H

#include "sharding/cluster/allocate.h"

struct sh_copysets {
	/* A hash of the inputs from which these copysets were formed: the nodes, their zones and
	 * the number of replicas. */
	uint64_t formed_for;
	uint64_t nodes
		[SH_CLUSTER_NODES_MAX]; /* each copyset, as a bit mask of indexes into in->nodes */
	uint8_t of_group[SH_CLUSTER_GROUPS_MAX];
};

/* Updates in->copysets. Returns false if copysets cannot be used now: a node is unusable or
 * unreachable, a group lacks its full set of replicas, the nodes are too few for two copysets, or
 * the zones do not allow them.
 *
 * The groups are divided so that the nodes' loads can be even, and so that few replicas have to
 * move. A group with a pinned leader lives in that node's copyset. */
bool sh_copysets_plan(const struct sh_allocation *in);

#endif
