/* routes.c - keeps the nodes' encoded routes in a list that only grows at its head. */
#include "sharding/node/routes.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "proto/field.h"
#include "runtime/base/assert.h"

enum {
	ROUTE_URL = 1,
	ROUTE_SHARDS = 2,
	ROUTE_IDENTITY = 3
};

struct sh_route {
	struct sh_route *older;
	uint64_t node;
	size_t size;
	uint8_t bytes[];
};

struct rt_bytes sh_routes_find(const struct sh_routes *routes, uint64_t node)
{
	const struct sh_route *route = atomic_load_explicit(&routes->newest, memory_order_acquire);
	while (route != NULL && route->node != node) {
		route = route->older;
	}
	return route != NULL ? rt_bytes_of(route->bytes, route->size) : (struct rt_bytes){0};
}

static struct sh_route *routes_encode(
	const char *cluster, uint32_t shards, const Troupe__Cluster__Member *member)
{
	const struct rt_bytes url = rt_bytes_str(member->rpc);
	const uint64_t identity = rt_hash(cluster, strlen(cluster)) + member->node;
	const size_t size = pr_bytes_size(url) + pr_number_size(shards) + pr_number_size(identity);
	struct sh_route *route = RT_MUST(malloc(sizeof(*route) + size));
	*route = (struct sh_route){.node = member->node, .size = size};
	uint8_t *at = pr_bytes_put(route->bytes, ROUTE_URL, url);
	pr_number_put(pr_number_put(at, ROUTE_SHARDS, shards), ROUTE_IDENTITY, identity);
	return route;
}

void sh_routes_update(
	struct sh_routes *routes, const char *cluster, const Troupe__Cluster__ClusterState *state)
{
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->state == SH_NODE_LEFT || member->rpc[0] == '\0') {
			continue;
		}
		struct sh_route *route = routes_encode(cluster, state->shard_count, member);
		if (rt_bytes_equal(rt_bytes_of(route->bytes, route->size),
			    sh_routes_find(routes, member->node))) {
			free(route);
			continue;
		}
		route->older = atomic_load_explicit(&routes->newest, memory_order_relaxed);
		atomic_store_explicit(&routes->newest, route, memory_order_release);
	}
}

void sh_routes_done(struct sh_routes *routes)
{
	for (struct sh_route *route = atomic_exchange(&routes->newest, NULL), *older; route != NULL;
		route = older) {
		older = route->older;
		free(route);
	}
}
