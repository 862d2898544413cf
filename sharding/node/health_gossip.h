/*
 * health_gossip.h - exchanges health reports between nodes, so that any node can show an operator
 * the alerts of all.
 *
 * The exchange needs no quorum. Only the newest report of each node is kept, and any report may be
 * lost. Nodes of earlier releases send no reports and ignore them.
 *
 * Threads: any, from sh_node_start until sh_node_close.
 * Limits:  a report larger than SH_HEALTH_BYTES is neither sent nor kept.
 */
#ifndef SHARDING_NODE_HEALTH_GOSSIP_H
#define SHARDING_NODE_HEALTH_GOSSIP_H

#include "runtime/base/bytes.h"
#include "sharding/cluster/cluster.h"

#define SH_HEALTH_BYTES (256u * 1024u)

struct sh_node;

/* The health of one node that, according to this node's newest cluster table, has not left. */
struct sh_health {
	uint64_t node;
	char name[SH_CLUSTER_NAME_MAX + 1];
	bool linked, dead;
	uint64_t via; /* the node that relays the connection; 0 if direct or not connected */
	/* The node's newest report since the last sh_health_take, which the caller frees; empty if
	 * none has arrived. */
	struct rt_bytes text;
	/* The sender's wall clock at sending, minus this node's wall clock at arrival. Whatever the
	 * network delay was, the sender's clock is ahead by at least this many ms. */
	int64_t ahead_ms;
};

/* Sends this node's health report to the nodes whose turn it is (fanout.h). The node must have
 * peers. */
void sh_health_post(struct sh_node *node, struct rt_bytes text, uint32_t round, uint32_t rounds);
/* Fills out with the health of up to `capacity` nodes, this node included, and returns their
 * number. The caller takes ownership of each report's text. */
uint32_t sh_health_take(struct sh_node *node, struct sh_health *out, uint32_t capacity);
/* Returns how long a read from this node's disk takes, in ms, and begins the next measurement. */
uint64_t sh_health_time_read(struct sh_node *node);
void sh_health_note_slow_reads(struct sh_node *node);
/* Replaces the report in `kept` by the one in a received SH_FRAME_HEALTH. Used by peers.c. */
void sh_health_keep(struct sh_health *kept, struct rt_bytes frame);

#endif
