/*
 * check_queue.h - limits how many checks of releases (release_check.h) search the store at a time.
 *
 * A search may read for 20 s. One token runs SH_CHECKS_PER_TOKEN of them at most, so it cannot delay
 * the deploys of another. Checks of one declaration run one after the other: the first usually
 * makes the others needless.
 *
 * Threads: any. `retry` is called without the lock.
 * Memory:  tickets are the callers'.
 */
#ifndef SHARDING_NODE_CHECK_QUEUE_H
#define SHARDING_NODE_CHECK_QUEUE_H

#include <uv.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define SH_CHECKS_MAX       8u
#define SH_CHECKS_PER_TOKEN 2u
#define SH_CHECKS_WAITING   256u /* of one token, or of all callers without one */

struct sh_check_ticket {
	const void *declaration;
	struct rt_bytes by; /* the token's name; empty: the node asks for no token */
	/* Called when the ticket has waited and may be entered again. */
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

/* RT_OK: the check may run now, and the caller has to call sh_check_queue_leave. RT_E_AGAIN: the
 * ticket waits, and `retry` may be called at once on another thread. RT_E_FULL: too many wait. */
RT_NODISCARD rt_err sh_check_queue_enter(
	struct sh_check_queue *queue, struct sh_check_ticket *ticket);
/* Does nothing unless the ticket is running. Calls `retry` of all tickets that wait. */
void sh_check_queue_leave(struct sh_check_queue *queue, struct sh_check_ticket *ticket);

#endif
