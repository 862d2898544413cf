/*
 * call_pool.h - calls that may block (views, projections) are served by threads of their own, so that
 * neither nng's threads nor workers wait for a database.
 *
 * A call that cannot be answered yet, because its view is behind the position it names, waits here
 * without a thread. It is looked at again when somebody says that something has changed, every
 * TD_CALL_POOL_RETRY_MS as well (another process may write the view), and at its deadline.
 *
 * Threads:  any may call take and look_again; calls are done on the desk's threads, or at once by
 *           take.
 * Limits:   calls_max; what is over it is answered BUSY.
 * Blocking: stop waits for calls being served; those that wait are answered UNAVAILABLE, and so are
 *           those that come later.
 */
#ifndef CMD_TROUPED_VIEWS_CALL_POOL_H
#define CMD_TROUPED_VIEWS_CALL_POOL_H

#include "actors/contract/call.h"
#include "runtime/base/err.h"

#define TD_CALL_POOL_RETRY_MS 20u

struct td_call_pool;

enum td_served {
	TD_SERVED,
	TD_LATER,
	TD_PASSED_ON /* somebody else answers it and runs its done */
};

struct td_call_pool_options {
	uint32_t threads;
	uint32_t calls_max; /* waiting and being served; 0: 1,024 */
	/* Fills call->out. TD_LATER: not yet; never when `late`, its deadline has passed. */
	enum td_served (*serve)(void *arg, struct ac_call *call, bool late);
	void *arg;
};

RT_NODISCARD rt_err td_call_pool_open(const struct td_call_pool_options *options,
	struct td_call_pool **out, struct rt_errinfo *info);
void td_call_pool_submit(struct td_call_pool *pool, struct ac_call *call);
/* Something has changed that calls may wait for. */
void td_call_pool_retry_waiting(struct td_call_pool *pool);
void td_call_pool_stop(struct td_call_pool *pool);
void td_call_pool_close(
	struct td_call_pool *pool); /* stops; nobody takes any more; NULL is a no-op */

#endif
