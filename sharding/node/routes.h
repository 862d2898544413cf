/*
 * routes.h - the Route message of each node (troupe.proto), with which a client learns to call a
 * shard's leader directly.
 *
 * Threads: one thread updates the routes, and any thread may look them up.
 * Memory:  a route lives until sh_routes_done, because a response may still point to it after the
 *          node's URL has changed. Each such change costs one route.
 */
#ifndef SHARDING_NODE_ROUTES_H
#define SHARDING_NODE_ROUTES_H

#include "runtime/base/bytes.h"
#include "sharding/cluster/cluster.h"

/* The addresses (Route messages) that tell clients how to reach each node. A zeroed struct has
 * none. */
struct sh_routes {
	_Atomic(struct sh_route *) newest;
};

/* Updates the routes from the members' URLs in `state`. `cluster` is the cluster's id. */
void sh_routes_update(
	struct sh_routes *routes, const char *cluster, const Troupe__Cluster__ClusterState *state);
/* Returns the node's encoded Route, which is empty if the node's URL is not known. */
struct rt_bytes sh_routes_find(const struct sh_routes *routes, uint64_t node);
void sh_routes_done(struct sh_routes *routes);

#endif
