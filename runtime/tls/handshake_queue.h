/*
 * handshake_queue.h - a fair queue for the unauthenticated connections of one event loop.
 *
 * A TLS handshake costs the server half a millisecond and the client nothing, so a loop that served
 * every readable connection at once could stall for seconds. Unauthenticated connections are
 * therefore queued, and one of them is served in each iteration of the loop. Source addresses are
 * served round-robin. Within one address the newest connection goes first, so that a backlog does
 * not delay later clients; a connection that has been served RT_HANDSHAKE_STEPS times goes last.
 *
 * Threads: the loop's thread.
 * Memory:  the caller owns the queue and each struct rt_unauth_conn, and zeroes the latter before
 *          it joins.
 * Limits:  at most RT_HANDSHAKES_MAX handshakes are open at a time. A connection that waits to be
 *          served for the first time has no open handshake yet.
 */
#ifndef RUNTIME_TLS_HANDSHAKE_QUEUE_H
#define RUNTIME_TLS_HANDSHAKE_QUEUE_H

#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

/* A connection that has been served this many times goes behind the others from its address. */
#define RT_HANDSHAKE_STEPS   8u
#define RT_HANDSHAKES_MAX    1024u
/* Source addresses (for IPv6 the /64 prefix) are hashed into this many buckets, called origins. */
#define RT_HANDSHAKE_ORIGINS 256u

/* The queue's state for one unauthenticated connection, which the connection embeds. */
struct rt_unauth_conn {
	TAILQ_ENTRY(rt_unauth_conn) in_all, in_handshaking, in_queue;
	/* NULL if the connection has not joined the queue, or has left it. */
	struct rt_origin *origin;
	uint8_t steps;
	bool handshaking, queued;
};

/* The connections whose source addresses hash to one bucket. */
struct rt_origin {
	/* Three lists: all connections and those with an open handshake, both oldest first, and the
	 * connections that wait to be served. */
	TAILQ_HEAD(rt_unauth_conns, rt_unauth_conn) all, handshaking, queue;
	TAILQ_ENTRY(rt_origin) in_waiting;
	uint32_t count, handshaking_count;
};

struct rt_handshake_queue {
	/* Active while a connection waits. The caller closes this handle together with its loop. */
	uv_idle_t idle;
	void (*serve)(struct rt_unauth_conn *conn);
	uint64_t secret[2];
	uint32_t count, handshaking_count;
	TAILQ_HEAD(, rt_origin) waiting;
	struct rt_origin origins[RT_HANDSHAKE_ORIGINS];
};

/* Initializes the queue. `loop` may be NULL; the caller must then call rt_handshake_queue_serve
 * itself while the list `waiting` is not empty. */
void rt_handshake_queue_init(
	struct rt_handshake_queue *queue, uv_loop_t *loop, void (*serve)(struct rt_unauth_conn *));
/* Starts to track a new connection, under the peer address of its socket `fd`. */
void rt_handshake_queue_join(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, int fd);
/* Stops tracking a connection that has authenticated or was closed. A second call does nothing. */
void rt_handshake_queue_leave(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn);
/* Queues a connection that has input, so that `serve` will be called for it. Do not poll the
 * connection for input while its `queued` is true. */
void rt_handshake_queue_push(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn);
/* Calls `serve` for the next connection. Returns false if no connection waits. */
bool rt_handshake_queue_serve(struct rt_handshake_queue *queue);
/* Records whether the connection has an open handshake. Returns another connection that the caller
 * must close to stay within RT_HANDSHAKES_MAX, or NULL. */
struct rt_unauth_conn *rt_handshake_queue_set_open(
	struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, bool open);
/* Returns the connection to evict when the server has too many: the oldest one from the origin that
 * has the most connections. Returns NULL if no connection is tracked. */
struct rt_unauth_conn *rt_handshake_queue_victim(struct rt_handshake_queue *queue);

#endif
