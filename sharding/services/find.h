/*
 * find.h - runs one step of an entity search (sharding/find/find.h) over all shards, and
 * merges the results.
 *
 * A shard is searched in this node's replica, which needs no leader. If this node has no replica,
 * the shard is searched at its leader.
 *
 * Threads: any thread may call it; the search runs on shard thread 0.
 */
#ifndef SHARDING_SERVICES_FIND_H
#define SHARDING_SERVICES_FIND_H

#include "sharding/node/node.h"

/* Responds to an admitted search of all shards (SH_FIND_ALL). */
void sh_node_answer_find(struct sh_node *node, struct ac_call *call);

#endif
