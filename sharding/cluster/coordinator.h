/*
 * coordinator.h - the coordinator, which alone decides which nodes hold and lead each shard.
 *
 * Every node has a coordinator, but only the one on the leader of the meta group is active. Its
 * durable state is the entity "cluster" (cluster.h) in that group's log; it learns the rest from
 * the nodes' reports. From both it computes placements (allocate.h). It sends each decision to the
 * entity as a command with an expected sequence number (optimistic concurrency), and pushes the
 * *table* (a ClusterTable: members, placements and leaders) to every node. Shards elect leaders and
 * serve without the coordinator.
 *
 * The coordinator writes only targets, so neither it nor a group's leader must remember its
 * progress when it fails.
 *
 * Threads: the shard thread that owns the meta group.
 * Memory:  bounded by the number of nodes times the number of groups.
 */
#ifndef SHARDING_CLUSTER_COORDINATOR_H
#define SHARDING_CLUSTER_COORDINATOR_H

#include "proto/json.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct sh_coordinator;
struct Troupe__Cluster__Build;

struct sh_coordinator_port {
	/* Sends a command, or a query if `command` is false, to the entity "cluster". The payload
	 * is protobuf. `expected` is the entity's expected sequence number plus 1, or 0 for any.
	 * The response must come later, never from inside this call, through sh_coordinator_answer
	 * with the same ticket. Returns RT_E_FULL if the call cannot be sent now. */
	rt_err (*ask)(void *arg, const char *name, bool command, struct rt_bytes payload,
		uint64_t expected, uint64_t ticket);
	/* Sends a packed ClusterTable to a node, which may be this node. Delivery may fail. */
	void (*push)(void *arg, uint64_t node, struct rt_bytes table);
	void *arg;
};

struct sh_coordinator_options {
	const struct sh_coordinator_port *port;
	uint64_t node; /* id of this node */
	/* The values for the command Found, which creates a new cluster. If key is NULL, this node
	 * never founds a cluster. The strings are borrowed until the coordinator is freed; those
	 * after key may be NULL. */
	const char *cluster, *key, *name, *rpc, *peer, *identity;
	/* Settings of a new cluster; 0 selects the default in cluster.h. */
	uint32_t shard_count, replication, dead_after_ms, moves_max;
	bool had_peers; /* the data comes from an earlier cluster that had several nodes */
	/* The build that this node runs, which its reports also carry; borrowed until the
	 * coordinator is freed. If it is NULL, the node reports no build, and founds a cluster with
	 * all features off. */
	struct Troupe__Cluster__Build *build;
	/* This node's zone, or NULL. Like `build`, it is sent in the node's reports, and borrowed
	 * until the coordinator is freed. */
	const char *zone;
};

rt_err sh_coordinator_new(
	const struct sh_coordinator_options *options, struct sh_coordinator **out);
void sh_coordinator_free(struct sh_coordinator *coordinator);

/* sh_coordinator_lead activates the coordinator when this node starts to serve as leader of the
 * meta group. sh_coordinator_follow deactivates it when leadership is lost. */
void sh_coordinator_lead(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t term);
void sh_coordinator_follow(struct sh_coordinator *coordinator);
/* Handles a packed NodeReport from the node `from`, which may be this node. An invalid report is
 * dropped. */
void sh_coordinator_report(
	struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t from, struct rt_bytes report);
/* Delivers the entity's response to port->ask. code is a troupe.Code (proto/troupe.proto), and seq
 * is the entity's sequence number. */
void sh_coordinator_answer(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t ticket,
	uint32_t code, uint64_t seq, struct rt_bytes payload);
/* Tells the coordinator that some command has changed the entity "cluster", so that it queries the
 * new state at once. */
void sh_coordinator_changed(struct sh_coordinator *coordinator);
/* Returns true while the coordinator queries the entity "cluster", and its state is still older
 * than the sequence number `seq`. */
bool sh_coordinator_awaits(const struct sh_coordinator *coordinator, uint64_t seq);
void sh_coordinator_tick(struct sh_coordinator *coordinator, uint64_t now_ms);
/* Returns when sh_coordinator_tick is next due, or UINT64_MAX for never. */
uint64_t sh_coordinator_next_timeout(const struct sh_coordinator *coordinator);
/* Appends the JSON for "troupe cluster status" to out. Returns RT_E_FENCED if the coordinator is
 * not active on this node, and RT_E_AGAIN if it has not received the cluster's state yet. */
rt_err sh_coordinator_status(
	const struct sh_coordinator *coordinator, uint64_t now_ms, struct pr_buffer *out);

#endif
