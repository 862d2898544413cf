/*
 * requests.h - the internals of a client: its pending calls, and the requests that carry them to a
 * node in batches.
 *
 * Every accepted call is in the timer wheel, for its deadline or its next retry. It is also in one
 * of three states:
 *
 *     queued    waits for an idle request, in the queue of its route if it has one
 *     in flight is in a message that is being sent or was sent: request->calls[request_index]
 *     neither   backs off before a retry, or is being completed by the thread that holds it
 *
 * A struct pr_request carries one message at a time, on a REQ context of the target node: IDLE ->
 * SENDING -> RECEIVING -> DELIVERING -> IDLE. Any thread that has work may move it from IDLE to
 * SENDING under the lock; only its aio callback makes the other transitions. nng is called without
 * the lock, except for nng_aio_cancel, whose callback never runs on the caller's stack. Over TLS or
 * a direct route the message is an exchange (connections.h) instead, and SENDING lasts until the
 * exchange ends.
 */
#ifndef PROTO_CLIENT_REQUESTS_H
#define PROTO_CLIENT_REQUESTS_H

#include <nng/nng.h>
#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdatomic.h>
#include <troupe/client.h>

#include "proto/client/nodes.h"
#include "proto/client/pending.h"
#include "proto/client/routes.h"

#define PR_REQUESTS_MAX  64u
#define PR_REQUESTS_SLOW 8u

enum pr_request_state {
	PR_REQUEST_IDLE,
	PR_REQUEST_SENDING,
	PR_REQUEST_RECEIVING,
	PR_REQUEST_DELIVERING
};

struct pr_request {
	struct troupe_client *client;
	struct pr_request *next; /* next in client->all_requests */
	/* the route to a shard leader that owns this request; NULL if the request goes to the nodes
	 * of the client's URL list */
	struct pr_route *route;
	struct pr_node *node; /* the target node; set while the request is not idle */
	nng_ctx contexts[PR_NODES_MAX];
	bool opened[PR_NODES_MAX];
	nng_aio *aio;
	struct pr_exchange exchange;
	enum pr_request_state state;
	bool slow;
	uint32_t limit; /* maximum calls in the message */
	uint32_t count; /* calls in the message, including finished ones */
	uint32_t live;
	uint64_t last_deadline_ms;
	uint32_t ticks_left; /* ticks until the client fails over to another node */
	/* The encoded message. It is kept until nng takes it or, on a connection of connections.h,
	 * until `exchange` ends. */
	nng_msg *message;
	struct pr_request *go_next; /* next in the list of requests to send */
	struct pr_pending **calls;
};

struct troupe_client {
	/* These fields are set when the client is opened. */
	uint32_t queue_max, timeout_ms, request_count, batch;
	uint64_t id_salt[2];
	struct pr_trace trace; /* default trace for calls that have none */
	nng_aio *kick;
	pthread_t clock;
	bool clock_started;

	/* The fields from here on are written by several threads. */
	atomic_uint_fast64_t ids;
	/* The number of threads that have released `lock` and are still inside an nng call. */
	atomic_uint launching;
	atomic_bool kicked;

	pthread_mutex_t lock;
	pthread_cond_t clock_wake;
	struct pr_token_source token;
	bool closing, clock_stop;
	/* Until this time nng may still receive the response to a request or ping that was
	 * given up. */
	uint64_t late_until_ms;
	/* True while the client's timer thread (`clock`) wakes up periodically; otherwise that
	 * thread sleeps until clock_wake is signalled. */
	bool ticking;
	struct pr_queue fast, slow;
	struct pr_wheel wheel;
	struct pr_nodes nodes;
	uint32_t in_flight; /* calls in flight; the other calls in the wheel are waiting */
	uint64_t random;
	/* list of all requests: those for the configured nodes, and those for directly dialled
	 * shard leaders */
	struct pr_request *all_requests;
	struct pr_request requests[PR_REQUESTS_MAX + PR_REQUESTS_SLOW];
	struct pr_routes routes;
};

/* Work that is collected under the lock, and done after it is released. */
struct pr_deferred {
	struct pr_request *go;
	struct pr_node_actions actions;
	bool tick;
};

/* Allocates the requests for the configured nodes. Returns 0 or an nng error. */
int pr_client_open_requests(struct troupe_client *client);

/* Queues a call, which then waits for an idle request until its deadline. Needs the lock. */
void pr_client_enqueue(struct troupe_client *client, struct pr_pending *pending);
/* Loads waiting calls into idle requests, to be sent by pr_client_unlock. Needs the lock. */
void pr_client_pump(struct troupe_client *client, struct pr_deferred *deferred);
/* Releases the lock, and then does the deferred work. */
void pr_client_unlock(struct troupe_client *client, struct pr_deferred *deferred);
/* Runs one clock tick: ends expired calls, starts due retries and checks the nodes. Needs the lock,
 * and releases it temporarily. */
void pr_client_tick(struct troupe_client *client);
/* Takes a call out of its queue or request, so that a late response is ignored. Needs the lock. */
void pr_client_withdraw(struct troupe_client *client, struct pr_pending *pending);
/* Keeps a closed client's sockets open for a response that is due at `due_ms`. Needs the lock. */
void pr_client_expect_late(struct troupe_client *client, uint64_t due_ms);
/* Returns true if this thread is running one of this client's callbacks. */
bool pr_client_in_callback(const struct troupe_client *client);

#endif
