/*
 * routes.h - lets a client send an entity's calls directly to the leader of its shard
 * (docs/protocol.md#calling-the-leader).
 *
 * A node that has forwarded a call puts the leader's route into the response. The client connects
 * to that address in the background, and uses it once the node there has returned the same route
 * for itself. Only a call's first attempt is routed. Retries, and calls without a usable route, go
 * to the configured nodes (nodes.h), so a wrong route never causes an error.
 *
 * While an entity's previous call has no response, its next call goes to the same destination. So
 * the calls of one entity stay in order when a route changes.
 *
 * Learning routes from responses needs no permission, polling or coordinator.
 *
 * Threads: call these functions under the client's lock, except pr_routes_init and pr_routes_hash.
 * Limits:  PR_ROUTES_MAX routes. A route that has lost its connection is reused for a new leader.
 */
#ifndef PROTO_CLIENT_ROUTES_H
#define PROTO_CLIENT_ROUTES_H

#include "proto/client/nodes.h"
#include "proto/client/pending.h"

#define PR_ROUTES_SHARDS  1024u
#define PR_ROUTES_BUCKETS 2048u

struct pr_route {
	struct pr_node node;
	uint64_t key; /* identifies the route: the hash of the Route message that describes it */
	uint64_t dialled_ms;
	uint32_t pause_ms; /* backoff from dialled_ms until the next dial */
	struct pr_queue queue;
	struct pr_request *requests; /* an array that requests.c allocates on first use */
};

struct pr_routes {
	struct pr_nodes *nodes;
	bool off;
	bool plaintext_allowed; /* true if tcp without TLS may reach another machine */
	/* calls that nodes have forwarded to a leader; counted until the client has its first
	 * route */
	uint32_t forwarded;
	uint32_t shard_count, count;
	struct pr_route *all[PR_ROUTES_MAX];
	struct pr_route *of_shard[PR_ROUTES_SHARDS];
	/* The calls whose first attempt has not ended, by the hash of their entity, newest
	 * first. */
	LIST_HEAD(, pr_pending) unanswered[PR_ROUTES_BUCKETS];
	/* The encoded ping with which the client asks a node that it dials directly for its Route
	 * message. */
	uint8_t ping[PR_SHOWN_TOKEN_MAX + 32];
	size_t ping_size;
};

/* Initializes a zeroed struct. `ca` is as in struct troupe_credentials. */
void pr_routes_init(
	struct pr_routes *routes, struct pr_nodes *nodes, const char *token, const char *ca);
/* Returns the hash of the call's entity, or 0 if such a call is never sent directly to its shard's
 * leader. */
uint64_t pr_routes_hash(const struct troupe_call *call);

/* Sets pending->route for a new call. Remembers the call until pr_routes_end_attempt, so that later
 * calls to the same entity take the same route meanwhile. */
void pr_routes_choose(struct pr_routes *routes, struct pr_pending *pending);
void pr_routes_end_attempt(struct pr_pending *pending);
/* Learns the route to the shard of the entity with this hash. `message` is the Route in a response
 * from the node `from`. */
void pr_routes_learn(struct pr_routes *routes, const struct pr_node *from, uint64_t hash,
	struct rt_bytes message);
bool pr_route_usable(const struct pr_route *route);
/* Forgets which shards the route's node leads, and moves its waiting calls to `queue`. */
void pr_routes_drop(struct pr_routes *routes, struct pr_route *route, struct pr_queue *queue);

#endif
