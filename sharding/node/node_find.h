/*
 * node_find.h - one step of a search (sharding/find/find.h) over all shards.
 *
 * A shard is searched in this node's replica, which needs no leader; without one, at its leader.
 *
 * Threads: called on any; runs on worker 0.
 */
#ifndef SHARDING_NODE_NODE_FIND_H
#define SHARDING_NODE_NODE_FIND_H

#include "sharding/node/node.h"

bool sh_node_is_find(const struct ac_call *call);
/* Answers such a call, which was admitted. */
void sh_node_answer_find(struct sh_node *node, struct ac_call *call);

#endif
