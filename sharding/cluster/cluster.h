/*
 * cluster.h - the aggregate "cluster": which nodes there are, and where every shard is to be.
 *
 * It has one entity, "cluster|cluster", in the meta group. Operators and joining nodes send it
 * commands as clients do; the coordinator (coordinator.h) sends it what it decided. Its commands,
 * events and state (ClusterState) are messages of cluster.proto.
 *
 *              Drain                    Leave, Remove
 *        UP <========> DRAINING ----------------------> LEFT   (for good)
 *           Drain cancel  |  ^                           ^
 *         \ ^             |  |  SetAlive                 |
 *          \ \  SetAlive  v  |                           |
 *            +=========> DEAD ---------------------------+
 *                              Remove; Leave if it was draining
 *
 * Purity: that of an aggregate.
 * Limits: the constants below. A node that has left is remembered, so that its key is refused,
 *         until SH_CLUSTER_KNOWN_MAX nodes are known: then the one that left first is forgotten.
 */
#ifndef SHARDING_CLUSTER_CLUSTER_H
#define SHARDING_CLUSTER_CLUSTER_H

#include <troupe/aggregate.h>

#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/raft/members.h"
#include "sharding/shard.h"

#define SH_CLUSTER_TYPE      "cluster" /* and the id of its one entity */
/* The refusal of a founder whose first command is under way: the node that joins asks again. */
#define SH_CLUSTER_UNFOUNDED "the cluster is not founded"
/* Member.authority of the one node that is to make the cluster's. */
#define SH_CLUSTER_CLAIMED   "claimed"

#define SH_CLUSTER_NODES_MAX       64u  /* that have not left */
#define SH_CLUSTER_KNOWN_MAX       192u /* with those that have */
#define SH_CLUSTER_GROUPS_MAX      (SH_SHARDS_MAX + 1u)
#define SH_CLUSTER_KEY_MAX         32u
#define SH_CLUSTER_NAME_MAX        64u
#define SH_CLUSTER_URL_MAX         255u
#define SH_CLUSTER_REPLICATION_MAX 5u /* two less than a group holds: changes need room */
#define SH_CLUSTER_MOVES_MAX       256u
#define SH_CLUSTER_DEAD_AFTER_MIN  100u      /* ms */
#define SH_CLUSTER_DEAD_AFTER_MAX  86400000u /* ms */
#define SH_CLUSTER_REPLICATION     3u        /* defaults */
#define SH_CLUSTER_MOVES           8u
#define SH_CLUSTER_DEAD_AFTER      60000u

#define SH_NODE_UP       TROUPE__CLUSTER__NODE_STATE__NODE_UP
#define SH_NODE_DRAINING TROUPE__CLUSTER__NODE_STATE__NODE_DRAINING
#define SH_NODE_DEAD     TROUPE__CLUSTER__NODE_STATE__NODE_DEAD
#define SH_NODE_LEFT     TROUPE__CLUSTER__NODE_STATE__NODE_LEFT

extern const struct troupe_aggregate sh_cluster_aggregate;

/* NULL: no such node. */
Troupe__Cluster__Member *sh_cluster_node(const Troupe__Cluster__ClusterState *state, uint64_t node);
/* How many nodes are in this state. */
uint32_t sh_cluster_count(
	const Troupe__Cluster__ClusterState *state, Troupe__Cluster__NodeState wanted);
/* It is whole and free of contradictions, as if the aggregate had made it. */
bool sh_cluster_valid(const Troupe__Cluster__ClusterState *state);
bool sh_cluster_holds(const Troupe__Cluster__Placement *placement, uint64_t node);
bool sh_cluster_url_valid(const char *url);
/* Shard in range; replicas 1 to 5, ascending; preferred one of them. */
bool sh_cluster_placement_valid(const Troupe__Cluster__Placement *placement, uint32_t shard_count);

#endif
