/* blocking_call_pool.c - a pool of threads with a queue of calls that are ready to run and a list
 * of calls that wait to be retried. */
#include "cmd/trouped/views/blocking_call_pool.h"

#include <pthread.h>
#include <stdlib.h>

#include "proto/client/monotonic.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define THREADS_MAX      64u
#define CLOSING_RETRY_MS 200u

struct td_call_pool {
	struct td_call_pool_options options;
	pthread_mutex_t lock;
	pthread_cond_t changed; /* signalled when a call is ready, or the pool is closing */
	struct ac_calls ready, waiting;
	uint32_t count; /* calls that are ready, waiting or being served */
	/* when the calls in `waiting` were last moved to `ready`, to be retried */
	uint64_t retried_at_ms;
	bool closing;
	pthread_t threads[THREADS_MAX];
	uint32_t thread_count;
};

static void call_pool_wake_waiting(struct td_call_pool *pool)
{
	for (struct ac_call *call; (call = ac_calls_take(&pool->waiting)) != NULL;) {
		ac_calls_add(&pool->ready, call);
	}
	pool->retried_at_ms = rt_clock_now_ms();
}

static void call_pool_wait_for_work(struct td_call_pool *pool)
{
	if (pool->waiting.first == NULL) {
		pthread_cond_wait(&pool->changed, &pool->lock);
		return;
	}
	pr_wait_ms(&pool->changed, &pool->lock, TD_CALL_POOL_RETRY_MS);
}

/* Retries the waiting calls every TD_CALL_POOL_RETRY_MS, even if the threads are never idle. */
static void call_pool_retry_if_due(struct td_call_pool *pool)
{
	if (pool->waiting.first != NULL &&
		rt_clock_now_ms() - pool->retried_at_ms >= TD_CALL_POOL_RETRY_MS) {
		call_pool_wake_waiting(pool);
	}
}

/* Waits for the next call, with the lock held. Returns NULL if the pool is closing. */
static struct ac_call *call_pool_next_call(struct td_call_pool *pool)
{
	call_pool_retry_if_due(pool);
	while (pool->ready.first == NULL && !pool->closing) {
		call_pool_wait_for_work(pool);
		call_pool_retry_if_due(pool);
	}
	return pool->closing ? NULL : ac_calls_take(&pool->ready);
}

static enum td_served call_pool_serve(struct td_call_pool *pool, struct ac_call *call)
{
	bool late = call->deadline_ms != 0 && rt_clock_now_ms() >= call->deadline_ms;
	enum td_served served = pool->options.serve(pool->options.arg, call, late);
	RT_ASSERT(served != TD_LATER || !late);
	if (served == TD_SERVED) {
		call->done(call);
	}
	return served;
}

static void *call_pool_run(void *arg)
{
	struct td_call_pool *pool = arg;
	struct ac_call *call;
	pthread_mutex_lock(&pool->lock);
	while ((call = call_pool_next_call(pool)) != NULL) {
		pthread_mutex_unlock(&pool->lock);
		enum td_served served = call_pool_serve(pool, call);
		pthread_mutex_lock(&pool->lock);
		if (served == TD_LATER) {
			ac_calls_add(&pool->waiting, call);
		} else {
			pool->count--;
		}
	}
	pthread_mutex_unlock(&pool->lock);
	return NULL;
}

static void call_pool_refuse_closing(struct ac_call *call)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, CLOSING_RETRY_MS,
		"the node is shutting down");
	call->done(call);
}

void td_call_pool_submit(struct td_call_pool *pool, struct ac_call *call)
{
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	pthread_mutex_lock(&pool->lock);
	bool closing = pool->closing;
	bool has_capacity = pool->count < pool->options.calls_max && !closing;
	if (has_capacity) {
		pool->count++;
		ac_calls_add(&pool->ready, call);
		pthread_cond_signal(&pool->changed);
	}
	pthread_mutex_unlock(&pool->lock);
	if (closing) {
		call_pool_refuse_closing(call);
	} else if (!has_capacity) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, TD_CALL_POOL_RETRY_MS,
			"too many calls are queued for views and projections");
		call->done(call);
	}
}

void td_call_pool_retry_waiting(struct td_call_pool *pool)
{
	pthread_mutex_lock(&pool->lock);
	if (pool->waiting.first != NULL) {
		call_pool_wake_waiting(pool);
		pthread_cond_broadcast(&pool->changed);
	}
	pthread_mutex_unlock(&pool->lock);
}

rt_err td_call_pool_open(const struct td_call_pool_options *options, struct td_call_pool **out,
	struct rt_errinfo *info)
{
	struct td_call_pool *pool = RT_MUST(calloc(1, sizeof(*pool)));
	pool->options = *options;
	RT_ASSERT(options->threads <= THREADS_MAX);
	pool->options.calls_max = options->calls_max == 0 ? 1024 : options->calls_max;
	pr_wait_init(&pool->lock, &pool->changed);
	for (; pool->thread_count < options->threads; pool->thread_count++) {
		int failed = pthread_create(
			&pool->threads[pool->thread_count], NULL, call_pool_run, pool);
		if (failed != 0) {
			td_call_pool_close(pool);
			return rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread for views");
		}
		pthread_setname_np(pool->threads[pool->thread_count], "view-calls");
	}
	*out = pool;
	return RT_OK;
}

void td_call_pool_stop(struct td_call_pool *pool)
{
	pthread_mutex_lock(&pool->lock);
	pool->closing = true;
	pthread_cond_broadcast(&pool->changed);
	pthread_mutex_unlock(&pool->lock);
	for (uint32_t i = 0; i < pool->thread_count; i++) {
		pthread_join(pool->threads[i], NULL);
	}
	pool->thread_count = 0;
	/* The lock is needed because projections still run, and notify the pool when they
	 * advance. */
	pthread_mutex_lock(&pool->lock);
	call_pool_wake_waiting(pool);
	for (struct ac_call *call; (call = ac_calls_take(&pool->ready)) != NULL;) {
		pthread_mutex_unlock(&pool->lock);
		call_pool_refuse_closing(call);
		pthread_mutex_lock(&pool->lock);
	}
	pthread_mutex_unlock(&pool->lock);
}

void td_call_pool_close(struct td_call_pool *pool)
{
	if (pool == NULL) {
		return;
	}
	td_call_pool_stop(pool);
	pthread_cond_destroy(&pool->changed);
	pthread_mutex_destroy(&pool->lock);
	free(pool);
}
