/*
 * blocking_call_pool.h - a thread pool for calls that may block, such as queries of views, so that
 * no network or shard thread waits for a database.
 *
 * A call that cannot be served yet, for example because its view has not reached the requested
 * position, waits in the pool without occupying a thread. It is retried on
 * td_call_pool_retry_waiting, every TD_CALL_POOL_RETRY_MS (another process may write the view), and
 * at its deadline.
 *
 * Threads:  any thread may call submit and retry_waiting. A call's `done` runs on a pool thread, or
 *           inside submit if the call is rejected.
 * Limits:   a call beyond calls_max gets BUSY.
 * Blocking: stop waits for the calls being served. Waiting calls and later calls get UNAVAILABLE.
 */
#ifndef CMD_TROUPED_VIEWS_BLOCKING_CALL_POOL_H
#define CMD_TROUPED_VIEWS_BLOCKING_CALL_POOL_H

#include "actors/call/call.h"
#include "runtime/base/err.h"

#define TD_CALL_POOL_RETRY_MS 20u

struct td_call_pool;

enum td_served {
	TD_SERVED,
	TD_LATER,
	/* The call was handed to another component, which fills its response and runs its
	 * `done`. */
	TD_PASSED_ON
};

struct td_call_pool_options {
	uint32_t threads;
	/* The most calls that may be queued or running at once; 0 means 1,024. */
	uint32_t calls_max;
	/* Serves one call on a pool thread. Fills call->out and returns TD_SERVED, or returns
	 * TD_LATER to be retried. `late` is true if the call's deadline has passed; TD_LATER is not
	 * allowed then. */
	enum td_served (*serve)(void *arg, struct ac_call *call, bool late);
	void *arg;
};

/* Starts options->threads threads. Returns RT_E_NOMEM if one cannot be created. */
rt_err td_call_pool_open(const struct td_call_pool_options *options, struct td_call_pool **out,
	struct rt_errinfo *info);
/* Queues the call. If the pool is full or stopped, the call completes at once with BUSY or
 * UNAVAILABLE. */
void td_call_pool_submit(struct td_call_pool *pool, struct ac_call *call);
/* Retries all waiting calls now. Call it when something has changed that they may be waiting
 * for. */
void td_call_pool_retry_waiting(struct td_call_pool *pool);
void td_call_pool_stop(struct td_call_pool *pool);
/* Stops the pool and frees it. No thread may submit calls any more. NULL is a no-op. */
void td_call_pool_close(struct td_call_pool *pool);

#endif
