/*
 * handshake_queue.h - the connections of one loop that have not shown who they are.
 *
 * A handshake costs a server half a millisecond and its caller nothing, and a loop that served all
 * that are readable would stand still for seconds. So strangers queue, and one is served in each
 * iteration of the loop. Addresses take turns. Of one address the latest is served first, so that a
 * backlog does not delay who comes after it; one that has had RT_CROWD_TURNS goes to the end.
 *
 * Threads:  that of the loop.
 * Memory:   both structs are the caller's. A stranger is zeroed before it joins.
 * Limits:   RT_CROWD_HANDSHAKES are open at a time; who waits for its first turn has none yet.
 */
#ifndef RUNTIME_TLS_HANDSHAKE_QUEUE_H
#define RUNTIME_TLS_HANDSHAKE_QUEUE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

#define RT_CROWD_TURNS      8u
#define RT_CROWD_HANDSHAKES 1024u
#define RT_CROWD_ORIGINS    256u /* addresses, of IPv6 their first half, are hashed to so many */

struct rt_stranger {
	TAILQ_ENTRY(rt_stranger) in_all, in_shaking, in_queue;
	struct rt_origin *origin; /* NULL: not in the crowd */
	uint8_t turns;
	bool shaking, queued;
};

struct rt_origin {
	TAILQ_HEAD(rt_strangers, rt_stranger) all, shaking, queue; /* the first two oldest first */
	TAILQ_ENTRY(rt_origin) in_waiting;
	uint32_t count, shaking_count;
};

struct rt_crowd {
	uv_idle_t idle; /* active while somebody queues; the caller closes it with its loop */
	void (*serve)(struct rt_stranger *stranger);
	uint64_t secret[2];
	uint32_t count, shaking_count;
	TAILQ_HEAD(, rt_origin) waiting;
	struct rt_origin origins[RT_CROWD_ORIGINS];
};

/* Without a loop the caller calls rt_crowd_serve while somebody is `waiting`. */
void rt_crowd_init(struct rt_crowd *crowd, uv_loop_t *loop, void (*serve)(struct rt_stranger *));
void rt_crowd_join(struct rt_crowd *crowd, struct rt_stranger *stranger, int fd);
/* It is known now, or gone. Idempotent. */
void rt_crowd_leave(struct rt_crowd *crowd, struct rt_stranger *stranger);
/* It has something to read: `serve` will be called. Do not poll it for input while it is `queued`. */
void rt_crowd_queue(struct rt_crowd *crowd, struct rt_stranger *stranger);
bool rt_crowd_serve(struct rt_crowd *crowd); /* the next; false: nobody queues */
/* Says whether its handshake is open. Returns another one that has to be closed for it, or NULL. */
struct rt_stranger *rt_crowd_shakes(
	struct rt_crowd *crowd, struct rt_stranger *stranger, bool open);
/* Who is to go when places run short: the oldest of the address that has most. NULL: nobody is here. */
struct rt_stranger *rt_crowd_spare(struct rt_crowd *crowd);

#endif
