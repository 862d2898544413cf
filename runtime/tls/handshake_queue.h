/*
 * handshake_queue.h - the connections of one loop that have not shown who they are.
 *
 * A handshake costs a server half a millisecond and its caller nothing, and a loop that served all
 * that are readable would stand still for seconds. So strangers queue, and one is served in each
 * iteration of the loop. Addresses take turns. Of one address the latest is served first, so that a
 * backlog does not delay who comes after it; one that has had RT_HANDSHAKE_STEPS goes to the end.
 *
 * Threads:  that of the loop.
 * Memory:   both structs are the caller's. A stranger is zeroed before it joins.
 * Limits:   RT_HANDSHAKES_MAX are open at a time; who waits for its first turn has none yet.
 */
#ifndef RUNTIME_TLS_HANDSHAKE_QUEUE_H
#define RUNTIME_TLS_HANDSHAKE_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

#define RT_HANDSHAKE_STEPS   8u
#define RT_HANDSHAKES_MAX    1024u
#define RT_HANDSHAKE_ORIGINS 256u /* addresses, of IPv6 their first half, are hashed to so many */

struct rt_unauth_conn {
	TAILQ_ENTRY(rt_unauth_conn) in_all, in_handshaking, in_queue;
	struct rt_origin *origin; /* NULL: not in the crowd */
	uint8_t steps;
	bool handshaking, queued;
};

struct rt_origin {
	TAILQ_HEAD(rt_unauth_conns, rt_unauth_conn)
	all, handshaking, queue; /* the first two oldest first */
	TAILQ_ENTRY(rt_origin) in_waiting;
	uint32_t count, handshaking_count;
};

struct rt_handshake_queue {
	uv_idle_t idle; /* active while somebody queues; the caller closes it with its loop */
	void (*serve)(struct rt_unauth_conn *conn);
	uint64_t secret[2];
	uint32_t count, handshaking_count;
	TAILQ_HEAD(, rt_origin) waiting;
	struct rt_origin origins[RT_HANDSHAKE_ORIGINS];
};

/* Without a loop the caller calls rt_handshake_queue_serve while somebody is `waiting`. */
void rt_handshake_queue_init(
	struct rt_handshake_queue *queue, uv_loop_t *loop, void (*serve)(struct rt_unauth_conn *));
void rt_handshake_queue_join(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, int fd);
/* It is known now, or gone. Idempotent. */
void rt_handshake_queue_leave(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn);
/* It has something to read: `serve` will be called. Do not poll it for input while it is `queued`. */
void rt_handshake_queue_push(struct rt_handshake_queue *queue, struct rt_unauth_conn *conn);
bool rt_handshake_queue_serve(
	struct rt_handshake_queue *queue); /* the next; false: nobody queues */
/* Says whether its handshake is open. Returns another one that has to be closed for it, or NULL. */
struct rt_unauth_conn *rt_handshake_queue_set_open(
	struct rt_handshake_queue *queue, struct rt_unauth_conn *conn, bool open);
/* Who is to go when places run short: the oldest of the address that has most. NULL: nobody is here. */
struct rt_unauth_conn *rt_handshake_queue_victim(struct rt_handshake_queue *queue);

#endif
