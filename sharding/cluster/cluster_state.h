/*
 * cluster_state.h - private declarations shared by the files of the aggregate "cluster"
 * (cluster.h).
 *
 *   cluster.c          decides the commands about nodes and settings
 *   cluster_place.c    decides the commands about placements
 *   cluster_upgrade.c  decides the commands about versions and the feature level
 *   cluster_state.c    validates the state, applies events, saves and restores snapshots
 */
#ifndef SHARDING_CLUSTER_CLUSTER_STATE_H
#define SHARDING_CLUSTER_CLUSTER_STATE_H

#include "sharding/cluster/cluster.h"

struct sh_cluster {
	Troupe__Cluster__ClusterState *at; /* NULL until the cluster is founded */
};

enum { /* Indexes into the aggregate's table of events. */
	SH_CLUSTER_FOUNDED,
	SH_CLUSTER_JOINED,
	SH_CLUSTER_ANNOUNCED,
	SH_CLUSTER_STATE_CHANGED,
	SH_CLUSTER_PLACED,
	SH_CLUSTER_CONFIGURED,
	SH_CLUSTER_UPGRADED,
	SH_CLUSTER_CARRIED
};

bool sh_cluster_id_valid(const char *text);
/* Returns the member with this node id. Refuses the command and returns NULL if the node is unknown
 * or has left. */
const Troupe__Cluster__Member *sh_cluster_present(
	const Troupe__Cluster__ClusterState *state, uint64_t node, struct troupe_out *out);
/* Returns the number of shards that are placed on the node. */
uint32_t sh_cluster_load(const Troupe__Cluster__ClusterState *state, uint64_t node);

bool sh_cluster_decide_place(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Place *command, struct troupe_out *out);
bool sh_cluster_decide_move(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Move *command, struct troupe_out *out);

bool sh_cluster_decide_upgrade(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Upgrade *command, struct troupe_out *out);
/* Emits the event that raises the level, which is from 1 to AC_FEATURE_LEVEL. */
void sh_cluster_emit_upgraded(uint32_t level, struct troupe_out *out);
/* Refuses the command and returns false if the build is malformed, or does not support the
 * cluster's feature level. */
bool sh_cluster_admit_build(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Build *build, struct troupe_out *out);

void sh_cluster_done(void *state);
bool sh_cluster_evolve(void *state, const struct troupe_event *event);
bool sh_cluster_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out);
void sh_cluster_save(const void *state, struct troupe_out *out);
bool sh_cluster_restore(void *state, const ProtobufCMessage *snapshot);

#endif
