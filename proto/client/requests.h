/*
 * requests.h - the inside of a client: its calls, and the messages that carry them.
 *
 * Every accepted call is in the wheel (its deadline or its next try) and, besides, in one of three
 * places:
 *
 *	queue     waits for a flight to be free
 *	flight    is in a message that was sent or is being sent; flight->calls[request_index]
 *	(neither) backs off before the next try, or is being delivered by the thread that holds it
 *
 * A flight is one message at a time, on a REQ context of the node it goes to: IDLE -> SENDING ->
 * RECEIVING -> DELIVERING -> IDLE. Only the callback of its aio moves it on; taking it from IDLE to
 * SENDING is done under the lock by whoever finds work for it. nng is called without the lock,
 * except nng_aio_cancel, whose callback never runs on the caller's stack. To a node with a line the
 * message is a ride instead, and SENDING lasts until its end.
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

#define PR_REQUESTS_MAX  64u
#define PR_REQUESTS_SLOW 8u
#define PR_REQUESTS_ALL  (PR_REQUESTS_MAX + PR_REQUESTS_SLOW)

enum pr_request_state {
	PR_REQUEST_IDLE,
	PR_REQUEST_SENDING,
	PR_REQUEST_RECEIVING,
	PR_REQUEST_DELIVERING
};

struct pr_request {
	struct troupe_client *client;
	struct pr_node *node; /* where the message goes; set while the flight is not idle */
	nng_ctx contexts[PR_NODES_MAX];
	bool opened[PR_NODES_MAX];
	nng_aio *aio;
	struct pr_exchange exchange;
	enum pr_request_state state;
	bool slow;
	uint32_t limit; /* calls */
	uint32_t count; /* of calls, answered ones included */
	uint32_t live;
	uint64_t last_deadline_ms;
	uint32_t ticks_left;        /* until the client gives the node up */
	nng_msg *message;           /* built, not yet given to nng; or that rides */
	struct pr_request *go_next; /* list of flights to send */
	struct pr_pending **calls;
};

struct troupe_client {
	/* Set at creation. */
	uint32_t queue_max, timeout_ms, request_count;
	uint64_t id_salt[2];
	char token[PR_SHOWN_TOKEN_MAX]; /* "": none */
	struct pr_trace trace;          /* of calls that name none */
	nng_aio *kick;
	pthread_t clock;
	bool clock_started;

	/* Written by many. */
	atomic_uint_fast64_t ids;
	atomic_uint launching; /* threads between leaving the lock and the end of their nng call */
	atomic_bool kicked;

	pthread_mutex_t lock;
	pthread_cond_t clock_wake;
	bool closing, clock_stop;
	bool ticking; /* the clock thread comes by itself; else it waits for clock_wake */
	struct pr_queue fast, slow;
	struct pr_wheel wheel;
	struct pr_nodes nodes;
	uint32_t in_flight; /* calls; the others in the wheel wait */
	uint64_t random;
	struct pr_request requests[PR_REQUESTS_ALL];
};

/* What is to be done after the lock is left. */
struct pr_deferred {
	struct pr_request *go;
	struct pr_node_actions actions;
	bool tick;
};

/* 0, or an error of nng. */
int pr_client_open_requests(
	struct troupe_client *client, const struct troupe_client_options *options);

/* Lock held. The call waits for a flight, until its deadline. */
void pr_client_enqueue(struct troupe_client *client, struct pr_pending *pending);
/* Lock held. Gives waiting calls to idle flights. */
void pr_client_pump(struct troupe_client *client, struct pr_deferred *deferred);
/* Unlocks and does what was found to do. */
void pr_client_unlock(struct troupe_client *client, struct pr_deferred *deferred);
/* Lock held at both ends, not in between. Ends the calls whose time is up, and so on. */
void pr_client_tick(struct troupe_client *client);
/* Lock held. Takes the call out of the wheel, the queue and its flight. An answer that still comes
 * is ignored. */
void pr_client_withdraw(struct troupe_client *client, struct pr_pending *pending);
/* Is it a callback of the client's that runs on this thread? */
bool pr_client_in_callback(const struct troupe_client *client);

#endif
