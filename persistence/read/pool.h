/*
 * pool.h - a thread pool that runs the parts of a job in parallel. Private to this module.
 *
 * Threads: any thread may call ps_pool_run, and several may do so at once. The pool's threads
 *          start on first use, and inherit the priority of that caller.
 * Failure: if no thread can be started, the caller runs all parts itself.
 */
#ifndef PERSISTENCE_READ_POOL_H
#define PERSISTENCE_READ_POOL_H

#include <stddef.h>
#include <sys/queue.h>
#include <uv.h>

#define PS_POOL_THREADS_MAX 21u

struct ps_pool {
	const char *name; /* the name of the pool's threads */
	/* Maximum threads; set it before the first use. With 0 the caller runs all parts in
	 * order. */
	size_t limit;
	uv_mutex_t lock;
	uv_cond_t work, done;
	TAILQ_HEAD(, ps_pool_job) jobs; /* jobs that still have unclaimed parts */
	uv_thread_t threads[PS_POOL_THREADS_MAX];
	size_t thread_count;
	bool stopping;
};

void ps_pool_init(struct ps_pool *pool, const char *name, size_t limit);
void ps_pool_done(struct ps_pool *pool);
/* Calls `part` for each index from 0 to count - 1, on any threads, and waits for all calls. */
void ps_pool_run(
	struct ps_pool *pool, size_t count, void (*part)(void *arg, size_t index), void *arg);

#endif
