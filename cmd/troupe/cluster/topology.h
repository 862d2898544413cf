/*
 * topology.h - parses the JSON status of a cluster, as its coordinator reports it, into nodes and
 * Raft groups, and answers questions about it.
 *
 * Memory:  a topology owns its JSON and its arrays. Strings and members are borrowed until
 *          tr_topology_done.
 * Threads: one.
 * Failure: the whole response is validated; a failed parse leaves no partial topology.
 */
#ifndef CMD_TROUPE_CLUSTER_TOPOLOGY_H
#define CMD_TROUPE_CLUSTER_TOPOLOGY_H

#include <jansson.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct tr_member {
	uint64_t node;
	const char *name, *rpc, *peer;
	const char *state;            /* "up", "draining", "dead" or "left" */
	const char *version, *commit; /* of the node's trouped; "" if unknown */
	const char *zone;             /* "" if the node has none */
	bool reachable;
	bool relays;       /* the node relays traffic between two nodes whose link is broken */
	bool is_sick;      /* true if the node reports a faulty disk */
	bool space_low;    /* true if the node reports low disk space */
	uint64_t heard_ms; /* time since the coordinator last heard from the node */
	uint64_t replicas, leaders;
};

struct tr_replica {
	uint64_t node, lag;
	/* Time since the replica last responded to its leader; UINT64_MAX if no leader has reported
	 * it. */
	uint64_t heard_ms;
	/* False if the coordinator runs an earlier version, which does not report heard_ms. */
	bool has_heard_ms;
	bool voter;
};

struct tr_group {
	uint32_t shard;
	const char *name; /* the shard's number as text, or "meta" */
	uint64_t leader;  /* the leader's node number; 0 if no leader is known */
	uint64_t preferred, term, commit;
	bool moving;
	struct tr_replica *replicas;
	size_t replica_count;
	uint64_t *target; /* the nodes that should hold a replica */
	size_t target_count;
};

struct tr_topology {
	json_t *root;
	const char *cluster;
	uint64_t version, coordinator, term, replication, shards, moves_max, dead_after_ms, moves;
	struct tr_member *members;
	size_t member_count;
	struct tr_group *groups;
	size_t group_count;
};

/* Parses a status. Returns RT_E_PROTO, with the missing or invalid field in info, if it is
 * malformed. */
rt_err tr_topology_read(struct rt_bytes json, struct tr_topology *out, struct rt_errinfo *info);
/* Frees the topology. Does nothing for a zeroed struct. */
void tr_topology_done(struct tr_topology *topology);

/* Returns the member with this node number, or NULL. */
const struct tr_member *tr_topology_member(const struct tr_topology *topology, uint64_t node);
/* Finds a member by its number or name. Returns NULL if there is none; info then lists the
 * members. */
const struct tr_member *tr_topology_find(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info);
/* Finds a group by its shard number or "meta". Returns NULL, with the reason in info, if there is
 * none. */
const struct tr_group *tr_topology_shard(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info);

bool tr_member_is(const struct tr_member *member, const char *state);
bool tr_group_targets(const struct tr_group *group, uint64_t node);
/* Returns the node's replica of the group, or NULL if the node holds none. */
const struct tr_replica *tr_group_replica(const struct tr_group *group, uint64_t node);
/* Returns true if the group's replicas are exactly its target nodes, all are voters, and no move is
 * in progress. */
bool tr_group_is_placed(const struct tr_group *group);
/* Returns the number of the group's voters that the coordinator can reach. */
size_t tr_group_reachable_voters(const struct tr_topology *topology, const struct tr_group *group);

/* Returns false if the coordinator runs an earlier version, which does not report when each replica
 * last responded. */
bool tr_topology_has_heard_ms(const struct tr_topology *topology);
/* Returns the number of replicas that each group has in a cluster of `nodes` nodes. */
uint64_t tr_topology_replicas(const struct tr_topology *topology, size_t nodes);
/* Returns true if at least `nodes` nodes are up, each group is on its target nodes and has its
 * preferred leader, and replicas and leaders are spread about evenly. */
bool tr_topology_is_balanced(const struct tr_topology *topology, size_t nodes);

#endif
