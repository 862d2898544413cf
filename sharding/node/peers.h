/*
 * peers.h - the other nodes of the cluster: which of them may connect, where they are, and how
 * their frames get to the workers.
 *
 * Threads: open and close alone; the rest from any.
 */
#ifndef SHARDING_NODE_PEERS_H
#define SHARDING_NODE_PEERS_H

#include "proto/json.h"
#include "runtime/sched/thread.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/health_gossip.h"
#include "sharding/node/self.h"
#include "sharding/transport/transport.h"

struct sh_peers;

/* A node of another cluster that calls this one as a node of its own. Borrowed. */
struct sh_foreign_node {
	const char *cluster, *rpc;
	uint64_t node;   /* its number there */
	uint64_t wanted; /* the number of the node that it calls */
};

struct sh_peers_options {
	struct sh_self self;
	const char *listen, *advertise; /* see node.h */
	const char *rpc;                /* URL for clients; NULL: not known yet */
	int *socket;                    /* see transport.h */
	struct sh_security security;    /* likewise */
	struct rt_system *system;
	uint32_t shard_count;
	void (*refused)(void *arg, const char *why); /* all nodes refuse this one */
	void (*left)(void *arg);                     /* this node has left the cluster */
	/* A stranger calls while this node knows no others. */
	void (*foreign)(void *arg, const struct sh_foreign_node *who);
	void *arg;
};

/* Before the workers run. Listens; frames go to the regions once they do. */
RT_NODISCARD rt_err sh_peers_open(
	const struct sh_peers_options *options, struct sh_peers **out, struct rt_errinfo *info);
/* After the workers stopped, before the regions are freed. Nothing reaches the regions any more.
 * NULL is a no-op. */
void sh_peers_close(struct sh_peers *peers);
void sh_peers_free(struct sh_peers *peers); /* after the system is freed; NULL is a no-op */

/* The nodes of the cluster: dials new ones, and hangs up on those that have left or that lack its
 * features. */
void sh_peers_nodes(struct sh_peers *peers, const Troupe__Cluster__ClusterState *state);
/* Appends a JSON array of the members that are known to run another version. NULL peers: []. */
void sh_peers_add_versions(struct sh_peers *peers, struct pr_buffer *text);
/* The node says that it is at this URL: dials it there unless it is connected. */
void sh_peers_moved(struct sh_peers *peers, uint64_t node, const char *url);
/* On a worker: frames of consensus that still wait go to its region now. */
void sh_peers_drain(struct sh_peers *peers, struct rt_thread *thread);
/* A worker may never read again: the transport's thread does from now on. NULL is a no-op. */
void sh_peers_recall(struct sh_peers *peers);
/* On the CALL lane, to every node that is connected; returns to how many. NULL peers: 0. */
uint32_t sh_peers_send_all(struct sh_peers *peers, struct rt_bytes frame);
/* See sh_health_take. */
uint32_t sh_peers_health(struct sh_peers *peers, struct sh_health *out, uint32_t capacity);
/* NULL peers: NULL, and 0. */
const struct sh_wire *sh_peers_wire(const struct sh_peers *peers);
uint64_t sh_peers_instance(const struct sh_peers *peers);
const char *sh_peers_url(const struct sh_peers *peers); /* of this node, for the others */

#endif
