/*
 * cluster.h - the aggregate "cluster", which records the cluster's nodes and the target placement
 * of every shard.
 *
 * Its only entity, "cluster|cluster", lives in the meta group. Operators and joining nodes send it
 * commands as any client would, and the coordinator (coordinator.h) sends it its decisions.
 * cluster.proto defines its commands, events and state (ClusterState). A node's state changes as
 * follows:
 *
 *              Drain                    Leave, Remove
 *        UP <========> DRAINING ----------------------> LEFT   (for good)
 *           Drain cancel  |  ^                           ^
 *         \ ^             |  |  SetAlive                 |
 *          \ \  SetAlive  v  |                           |
 *            +=========> DEAD ---------------------------+
 *                              Remove; Leave if it was draining
 *
 * Purity: like every aggregate, it uses no clock, I/O or threads.
 * Limits: see the constants below. A node that has left is remembered, so that its key is refused.
 *         Once SH_CLUSTER_KNOWN_MAX nodes are known, a join forgets the node with the lowest id
 *         that has left and holds no shard.
 */
#ifndef SHARDING_CLUSTER_CLUSTER_H
#define SHARDING_CLUSTER_CLUSTER_H

#include <troupe/aggregate.h>

#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/raft/members.h"
#include "sharding/shard.h"

/* The aggregate's name, and also the id of its only entity. */
#define SH_CLUSTER_TYPE      "cluster"
/* The refusal while the founder's first command, Found, is still in flight. A joining node retries
 * after this refusal. */
#define SH_CLUSTER_UNFOUNDED "the cluster is not founded"
/* The value of Member.authority for the one node that has claimed the job of creating the cluster's
 * CA. */
#define SH_CLUSTER_CLAIMED   "claimed"

#define SH_CLUSTER_NODES_MAX       64u /* maximum number of nodes that have not left */
/* Maximum number of nodes, including those that have left. */
#define SH_CLUSTER_KNOWN_MAX       192u
#define SH_CLUSTER_GROUPS_MAX      (SH_SHARDS_MAX + 1u)
#define SH_CLUSTER_KEY_MAX         32u
#define SH_CLUSTER_NAME_MAX        64u
#define SH_CLUSTER_ZONE_MAX        64u
#define SH_CLUSTER_URL_MAX         255u
/* Two less than SH_MEMBERS_MAX, because a moving group has extra members for a while. */
#define SH_CLUSTER_REPLICATION_MAX 5u
#define SH_CLUSTER_MOVES_MAX       256u
#define SH_CLUSTER_DEAD_AFTER_MIN  100u      /* smallest allowed dead_after_ms */
#define SH_CLUSTER_DEAD_AFTER_MAX  86400000u /* largest allowed dead_after_ms: one day */
/* Defaults of replication, moves_max and dead_after_ms. */
#define SH_CLUSTER_REPLICATION     3u
#define SH_CLUSTER_MOVES           8u
#define SH_CLUSTER_DEAD_AFTER      60000u

#define SH_NODE_UP       TROUPE__CLUSTER__NODE_STATE__NODE_UP
#define SH_NODE_DRAINING TROUPE__CLUSTER__NODE_STATE__NODE_DRAINING
#define SH_NODE_DEAD     TROUPE__CLUSTER__NODE_STATE__NODE_DEAD
#define SH_NODE_LEFT     TROUPE__CLUSTER__NODE_STATE__NODE_LEFT

extern const struct troupe_aggregate sh_cluster_aggregate;

/* Returns the member with this node id, even if it has left, or NULL if there is none. */
Troupe__Cluster__Member *sh_cluster_node(const Troupe__Cluster__ClusterState *state, uint64_t node);
/* Returns the number of nodes whose state is `wanted`. */
uint32_t sh_cluster_count(
	const Troupe__Cluster__ClusterState *state, Troupe__Cluster__NodeState wanted);
/* Returns the number of nodes that have not left. */
uint32_t sh_cluster_size(const Troupe__Cluster__ClusterState *state);
/* Returns true if the state is complete and consistent, as any state that the aggregate produces
 * is. */
bool sh_cluster_valid(const Troupe__Cluster__ClusterState *state);
bool sh_cluster_holds(const Troupe__Cluster__Placement *placement, uint64_t node);
bool sh_cluster_url_valid(const char *url);
/* Returns true for at most SH_CLUSTER_ZONE_MAX letters, digits, dots, dashes and underscores. The
 * empty name means that a node has no zone. */
bool sh_cluster_zone_valid(const char *zone);
/* Returns true if both members have a zone, and the same one. Case does not matter. */
bool sh_cluster_same_zone(const Troupe__Cluster__Member *one, const Troupe__Cluster__Member *other);
/* Returns true if the shard exists, has 1 to 5 replicas in ascending order, and its preferred
 * leader is one of them. */
bool sh_cluster_placement_valid(const Troupe__Cluster__Placement *placement, uint32_t shard_count);

#endif
