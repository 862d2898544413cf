/*
 * coordinator.h - the one place that decides which nodes hold and lead which shard.
 *
 * It is there on every node, and awake on the one that leads the meta group. What it has to keep is
 * the state of the entity "cluster" (cluster.h), in that group's log; the rest it learns from the
 * nodes' reports. From both it decides (allocate.h). It sends each decision to the entity as a
 * command, with the sequence number that it rests on, and pushes the table to every node. Shards
 * elect leaders and serve without it.
 *
 * Threads: the worker that owns the meta group.
 * Memory:  bounded by nodes times groups.
 */
#ifndef SHARDING_CLUSTER_COORDINATOR_H
#define SHARDING_CLUSTER_COORDINATOR_H

#include "proto/json.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct sh_coordinator;
struct Troupe__Cluster__Build;

struct sh_coordinator_port {
	/* A command, or a query (command false), to the entity, as protobuf. expected: its sequence
	 * number + 1; 0: any. The answer comes with sh_coordinator_answer and the same ticket,
	 * later, never from inside. RT_E_FULL: not now. */
	rt_err (*ask)(void *arg, const char *name, bool command, struct rt_bytes payload,
		uint64_t expected, uint64_t ticket);
	/* A ClusterTable for a node, itself included; delivery may fail. */
	void (*push)(void *arg, uint64_t node, struct rt_bytes table);
	void *arg;
};

struct sh_coordinator_options {
	const struct sh_coordinator_port *port;
	uint64_t node; /* this one */
	/* For the first command of a cluster that has none; key NULL: this node founds none.
	 * Borrowed until the coordinator is freed; all after key may be NULL. */
	const char *cluster, *key, *name, *rpc, *peer, *identity;
	uint32_t shard_count, replication, dead_after_ms; /* 0: as in cluster.h */
	/* What this node runs, also for its reports; borrowed likewise. NULL: it reports none, and
	 * founds a cluster with all features off. */
	struct Troupe__Cluster__Build *build;
};

RT_NODISCARD rt_err sh_coordinator_new(
	const struct sh_coordinator_options *options, struct sh_coordinator **out);
void sh_coordinator_free(struct sh_coordinator *coordinator);

/* This node begins to lead the meta group and to serve it; it leads it no longer. */
void sh_coordinator_lead(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t term);
void sh_coordinator_follow(struct sh_coordinator *coordinator);
/* A NodeReport; this node's own comes the same way. One that makes no sense is dropped. */
void sh_coordinator_report(
	struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t from, struct rt_bytes report);
/* What the entity answered. code: of proto/troupe.proto; seq: of the entity. */
void sh_coordinator_answer(struct sh_coordinator *coordinator, uint64_t now_ms, uint64_t ticket,
	uint32_t code, uint64_t seq, struct rt_bytes payload);
/* The entity has changed, by anybody's command: the new state is asked for at once. */
void sh_coordinator_changed(struct sh_coordinator *coordinator);
void sh_coordinator_tick(struct sh_coordinator *coordinator, uint64_t now_ms);
uint64_t sh_coordinator_next_timeout(
	const struct sh_coordinator *coordinator); /* UINT64_MAX: never */
/* The JSON of "troupe cluster status". RT_E_FENCED: not awake here. RT_E_AGAIN: awake, but the
 * entity has not answered yet. */
RT_NODISCARD rt_err sh_coordinator_status(
	const struct sh_coordinator *coordinator, uint64_t now_ms, struct pr_buffer *out);

#endif
