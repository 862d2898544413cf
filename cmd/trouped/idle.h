/*
 * idle.h - waits until an ephemeral node has nothing to do, and moves its clock from one timer to
 * the next.
 *
 * A node is idle if no timer, schedule or effect is due, and no process manager or projection that
 * has a worker has an event to handle. A run is idle while it waits for an event, sleeps or backs
 * off; the end of that wait is a due time like a timer's. These conditions are checked one after
 * the other, so the result is valid only if the logs have not grown meanwhile.
 *
 * Threads:  one, which is not a shard thread.
 * Blocking: calls the node as a client.
 */
#ifndef CMD_TROUPED_IDLE_H
#define CMD_TROUPED_IDLE_H

#include <troupe/client.h>

#include "runtime/base/err.h"

struct td_idle {
	const char *url;
	bool effects;        /* true if the node sends effects; otherwise they are not waited for */
	uint64_t consumers;  /* how many process managers and projections must have a worker */
	uint64_t timeout_ms; /* the limit for each wait until the node is idle */
	struct troupe_client *client; /* NULL until the first call */
};

/* Moves the clock forward by `ms`, which may be 0. Waits until the node is idle at the start, at
 * each due time on the way, and at the end. On a timeout, `info` names what is still busy. */
rt_err td_idle_advance(struct td_idle *idle, uint64_t ms, struct rt_errinfo *info);
/* Returns the time that aggregates see, in Unix milliseconds. */
uint64_t td_idle_time_ms(void);
void td_idle_done(struct td_idle *idle);

#endif
