/*
 * health_gossip.h - what nodes tell each other of how they are, so that any of them can tell an operator.
 * It needs no majority. Only the newest of each node is kept, any may be lost, and nodes of earlier
 * releases send none and ignore them.
 *
 * Threads: any, from sh_node_start until sh_node_close.
 * Limits:  one of more than SH_HEALTH_BYTES is neither sent nor kept.
 */
#ifndef SHARDING_NODE_HEALTH_GOSSIP_H
#define SHARDING_NODE_HEALTH_GOSSIP_H

#include "runtime/base/bytes.h"
#include "sharding/cluster/cluster.h"

#define SH_HEALTH_BYTES (256u * 1024u)

struct sh_node;

/* A node that has not left, by the newest table that this one has kept. */
struct sh_health {
	uint64_t node;
	char name[SH_CLUSTER_NAME_MAX + 1];
	bool linked, dead;
	struct rt_bytes text; /* the newest since the last take; owned; empty: none has come */
	/* The sender's wall clock when it left, less this node's when it came. So the sender's clock
	 * is ahead by at least that, however long it was under way. */
	int64_t ahead_ms;
};

/* To every node that is connected. */
void sh_health_post(struct sh_node *node, struct rt_bytes text);
/* Of all nodes, this one too; returns how many. */
uint32_t sh_health_take(struct sh_node *node, struct sh_health *out, uint32_t capacity);
/* For peers.c: a frame SH_FRAME_HEALTH has come, and replaces what is kept. */
void sh_health_keep(struct sh_health *kept, struct rt_bytes frame);

#endif
