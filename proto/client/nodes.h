/*
 * nodes.h - failover: the nodes that a client knows, which of them it uses, and which are down,
 * silent or suspect. Each node has an nng REQ socket or a TLS connection (connections.h).
 *
 * A client uses one node at a time, so that calls arrive in the order of submission while nothing
 * fails. It starts with a random node, so that clients spread over the cluster. It dials another
 * node only when it needs one; nng then maintains that connection in the background, so a dead node
 * delays no call. The client fails over when the connection breaks, when a ping gets no response (a
 * stopped process keeps its connections open), or when a node rejects calls. A silent node is used
 * again once it responds to the outstanding ping. With a single URL there is no failover.
 *
 * A direct node is a leader that the client has learned of (routes.h). It is watched in the same
 * way, but takes no part in failover, and is dialled only when a response names it.
 *
 * Threads: call these functions under the client's lock, except open, stop, close and
 *          pr_node_actions_run, which call nng.
 * Time:    silence is counted in ticks of the client's clock, so a client that was suspended does
 *          not blame a node. A dialer that stays unconnected for long is replaced, because nng
 *          1.5.2 times its retries by the wall clock, which may be set back.
 * Limits:  PR_NODES_MAX nodes, and at most one ping in flight for each node.
 */
#ifndef PROTO_CLIENT_NODES_H
#define PROTO_CLIENT_NODES_H

#include <nng/nng.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <troupe/client.h>

#include "proto/client/connections.h"
#include "proto/client/url.h"
#include "runtime/base/err.h"

#define PR_NODES_MAX PR_CONNECTIONS_MAX

enum pr_ping { /* IDLE -> SENDING -> RECEIVING -> IDLE, advanced by the aio callback */
	PR_PING_IDLE,
	PR_PING_SENDING,
	PR_PING_RECEIVING
};

struct pr_nodes;

struct pr_node {
	struct pr_nodes *nodes;
	uint32_t index;
	/* Index of the configured URL from which this node comes. It equals `index`, unless the
	 * URL's host name has several addresses and this node is not the first of them. */
	uint32_t given;
	/* The connection of a TLS node, or of a shard leader that is dialled directly. If it is
	 * NULL, the node uses nng's socket, dialer and aio instead. */
	struct pr_connection *connection;
	nng_socket socket;
	nng_dialer dialer;
	atomic_int pipes; /* Open connections. Written by nng's threads or the TLS thread. */

	char url[PR_URL_MAX];
	bool dialled;
	uint32_t apart_ticks; /* ticks for which the current dialer has failed to connect */
	/* nng's dialer is replaced if it has not connected when `apart_ticks` reaches this limit. 0
	 * selects the initial limit. */
	uint32_t redial_ticks;
	bool silent;               /* true while a ping is overdue */
	uint32_t outstanding;      /* requests that have no response yet */
	uint32_t outstanding_fast; /* the outstanding requests that are not long polls */
	uint32_t quiet;            /* time without a response; see QUIET_PING for the unit */
	/* How many times the wait before the node counts as silent was doubled, because the node
	 * keeps going silent. */
	uint32_t doublings;
	uint64_t silent_at_ms; /* when the node was last found silent; 0 if never */
	/* Ticks for which the client still prefers other nodes, because this node's connection
	 * broke, it failed a request, or it is a directly dialled leader that has no route. */
	uint32_t doubt_ticks;
	struct pr_node *ping_next; /* next in the list of nodes to ping */
	enum pr_ping ping;
	nng_ctx ping_context;
	nng_aio *ping_aio;
	struct pr_exchange ping_exchange;
	struct rt_bytes ping_message;

	bool direct;
	struct pr_node *direct_next;
	atomic_uint changes; /* counts the connections made and lost */
	/* The value of `changes` when the last ping was sent (asked_at), and when the last ping
	 * that got a final response was sent (told_at). They tell whether the node's response came
	 * over the current connection. */
	uint32_t asked_at, told_at;
	/* hash of the address (Route message) that the node sent for itself; 0 if it sent none */
	uint64_t route_key;
};

struct pr_nodes {
	struct pr_node all[PR_NODES_MAX];
	uint32_t count, current;
	struct pr_node *direct; /* shard leaders that are dialled directly, linked by direct_next */
	uint32_t dial_ticks;    /* ticks to wait before the client may dial one more node */
	pthread_mutex_t *lock;
	bool tls; /* true if a configured URL is tls+tcp */
	/* tls_ops and `connections` are NULL unless there is a TLS URL or a direct node. */
	const struct pr_tls_ops *tls_ops;
	struct pr_connections *connections;
	/* Tells the client that it may be able to send now. The function takes no lock, and may run
	 * inside nng. */
	void (*wake)(void *arg);
	/* Sends waiting calls on the calling thread. Takes the client's lock. */
	void (*pump)(void *arg);
	void *arg;
};

/* Nodes to dial or ping after the client's lock is released. */
struct pr_node_actions {
	struct pr_node *dial, *ping;
	bool anew; /* true if the attempt to connect to `dial` is stuck, and needs a new dialer */
};

/* Opens the nodes of a comma-separated URL list, and dials the one that `random` selects.
 * `credentials` has the token as it is sent, or "". pr_nodes_close must be called even after a
 * failure. */
rt_err pr_nodes_open(struct pr_nodes *nodes, const char *urls,
	const struct troupe_credentials *credentials, uint64_t random, struct rt_errinfo *info);
/* Returns true if the response to a ping may still arrive on an nng socket. Needs the lock. */
bool pr_nodes_owe_ping(const struct pr_nodes *nodes);
/* Ends all pings and exchanges. Call this before pr_nodes_close. Afterwards `wake` is called only
 * when an nng pipe closes. */
void pr_nodes_stop(struct pr_nodes *nodes);
void pr_nodes_close(struct pr_nodes *nodes);

/* Initializes a zeroed struct as a direct node: a shard leader that the client dials itself, once
 * it has learned the URL. `ping` is the borrowed message that asks the node for its route. Returns
 * false if this client cannot have direct nodes; otherwise the node must live until
 * pr_nodes_close. */
bool pr_node_open_direct(struct pr_node *node, struct pr_nodes *nodes, struct rt_bytes ping);
/* Dials a shard leader at this URL, unless it is connected or being dialled. */
void pr_node_dial_direct(struct pr_node *node, const char *url);
/* Returns true if this directly dialled shard leader is usable, and is the node that was expected:
 * its response to a ping had the same Route message (its address) that another node gave for it.
 * `key` is the hash of that Route. */
bool pr_node_has_route(const struct pr_node *node, uint64_t key);

bool pr_node_connected(const struct pr_node *node);
/* While no node is connected, writes the last error of a TLS connection to `out`; otherwise writes
 * "". Returns true if every configured URL has failed with a permanent error. */
bool pr_nodes_error(const struct pr_nodes *nodes, char *out, size_t size);
/* Returns the node to send to. Returns NULL if no node is usable now; running `actions` may change
 * that. */
struct pr_node *pr_nodes_pick(struct pr_nodes *nodes, struct pr_node_actions *actions);
/* Fails over from a node that did not serve a call which other nodes might serve. */
void pr_nodes_fail_over(
	struct pr_nodes *nodes, struct pr_node *node, struct pr_node_actions *actions);
/* Returns true if a call that fails at this node can be retried at another node. */
bool pr_node_has_others(const struct pr_node *node);
/* Returns the timeout for an attempt that follows `tries` earlier ones, or UINT32_MAX for no limit.
 * The timeout applies only when the call could be retried at other nodes. It is sent to the node,
 * which responds within that time if it has not started the call. */
uint32_t pr_node_attempt_timeout_ms(const struct pr_node *node, uint32_t tries);
/* Count a node's outstanding requests: a request was sent, or has ended with a response or by
 * cancellation. `soon` is false for a long poll. */
void pr_node_request_sent(struct pr_node *node, bool soon);
void pr_node_request_ended(struct pr_node *node, bool soon);
void pr_node_heard(struct pr_node *node);
/* Records that the connection broke during a request. nng reports the pipe's end only later. */
void pr_node_broke(struct pr_node *node);
/* Call this once for each clock tick while anything is outstanding. */
void pr_nodes_tick(struct pr_nodes *nodes, uint64_t now_ms, struct pr_node_actions *actions);

void pr_node_actions_run(struct pr_node_actions *actions);

#endif
