/*
 * topology.h - the cluster as its coordinator says it is: the JSON of "status", read and judged.
 *
 * Memory:  a view owns its JSON and its arrays; strings and members are borrowed until tr_topology_done.
 * Threads: one.
 * Failure: bytes of a node are checked whole; a view is there whole or not at all.
 */
#ifndef CMD_TROUPE_CLUSTER_TOPOLOGY_H
#define CMD_TROUPE_CLUSTER_TOPOLOGY_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct tr_member {
	uint64_t node;
	const char *name, *rpc, *peer;
	const char *state;            /* up, draining, dead, left */
	const char *version, *commit; /* of its program; "": not known */
	bool reachable;
	bool space_low;    /* false also from nodes that do not say it */
	uint64_t heard_ms; /* ago */
	uint64_t replicas, leaders;
};

struct tr_replica {
	uint64_t node, lag;
	uint64_t
		heard_ms; /* since it last answered its leader; UINT64_MAX: no leader has reported */
	bool has_heard_ms; /* false from a coordinator of an earlier release */
	bool voter;
};

struct tr_group {
	uint32_t shard;
	const char *name; /* the number, or "meta" */
	uint64_t leader;  /* node; 0: none known */
	uint64_t preferred, term, commit;
	bool moving;
	struct tr_replica *replicas;
	size_t replica_count;
	uint64_t *target; /* nodes that should hold it */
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

/* RT_E_PROTO: info says what is missing. */
RT_NODISCARD rt_err tr_topology_read(
	struct rt_bytes json, struct tr_topology *out, struct rt_errinfo *info);
void tr_topology_done(struct tr_topology *topology); /* zeroed is a no-op */

const struct tr_member *tr_topology_member(
	const struct tr_topology *topology, uint64_t node); /* or NULL */
/* By number or name. NULL: info says which there are. */
const struct tr_member *tr_topology_find(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info);
/* By number or "meta". NULL: info says why. */
const struct tr_group *tr_topology_shard(
	const struct tr_topology *topology, const char *word, struct rt_errinfo *info);

bool tr_member_is(const struct tr_member *member, const char *state);
bool tr_group_targets(const struct tr_group *group, uint64_t node);
/* NULL: holds none. */
const struct tr_replica *tr_group_replica(const struct tr_group *group, uint64_t node);
/* The voters are the nodes that should hold it, and nothing is under way. */
bool tr_group_is_placed(const struct tr_group *group);
/* Voters that can be reached. */
size_t tr_group_reachable_voters(const struct tr_topology *topology, const struct tr_group *group);

/* False: the coordinator is of a release that does not say when replicas were heard. */
bool tr_topology_has_heard_ms(const struct tr_topology *topology);
/* How many replicas a group has with so many nodes. */
uint64_t tr_topology_replicas(const struct tr_topology *topology, size_t nodes);
/* So many nodes are up, each group is placed and has its preferred leader, and no node has much
 * more than another. */
bool tr_topology_is_balanced(const struct tr_topology *topology, size_t nodes);

#endif
