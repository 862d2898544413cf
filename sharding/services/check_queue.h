/*
 * check_queue.h - limits how many release checks (release_check.h) search the store at the same
 * time.
 *
 * A search may read for 20 s. One token runs at most SH_CHECKS_PER_TOKEN searches, so it cannot
 * delay the deploys of another token. Checks of the same declaration run one after the other,
 * because the first usually makes the others unnecessary.
 *
 * Threads: any. `retry` is called without the queue's lock.
 * Memory:  the callers own the tickets.
 */
#ifndef SHARDING_SERVICES_CHECK_QUEUE_H
#define SHARDING_SERVICES_CHECK_QUEUE_H

#include <uv.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define SH_CHECKS_MAX       8u
#define SH_CHECKS_PER_TOKEN 2u
/* The most release checks that may wait for one token. All callers without a token share one such
 * limit. */
#define SH_CHECKS_WAITING   256u

struct sh_check_ticket {
	const void *declaration;
	struct rt_bytes by; /* name of the caller's token; empty if the node requires no tokens */
	/* Called when this queued request to check a release may try sh_check_queue_enter again. */
	void (*retry)(struct sh_check_ticket *ticket);
	struct sh_check_ticket *next;
	bool running;
};

struct sh_check_queue {
	uv_mutex_t mutex;
	struct sh_check_ticket *running, *waiting;
};

void sh_check_queue_init(struct sh_check_queue *queue);
void sh_check_queue_done(struct sh_check_queue *queue);

/* Asks for permission to run a check. Returns RT_OK if the check may run now; the caller must then
 * call sh_check_queue_leave. Returns RT_E_AGAIN if the ticket was queued; its `retry` may run at
 * once on another thread. Returns RT_E_FULL if too many tickets wait. */
rt_err sh_check_queue_enter(struct sh_check_queue *queue, struct sh_check_ticket *ticket);
/* Ends the check that `ticket` was allowed to run: removes the ticket from the queue, and calls
 * `retry` of every waiting ticket. Does nothing if the ticket's check is not running. */
void sh_check_queue_leave(struct sh_check_queue *queue, struct sh_check_ticket *ticket);

#endif
