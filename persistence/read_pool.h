/*
 * read_pool.h - a thread pool that runs many small disk reads in parallel. Private to this module.
 *
 * RocksDB as packaged runs the reads of one MultiGet one after the other, so loading a cold entity
 * would cost one disk latency for each record.
 *
 * Threads: any thread may call ps_read_pool_run, and several may do so at once. The pool's threads
 *          start on first use.
 * Failure: if no thread can be started, the caller runs all parts itself.
 */
#ifndef PERSISTENCE_READ_POOL_H
#define PERSISTENCE_READ_POOL_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/queue.h>
#include <uv.h>

#define PS_READ_POOL_THREADS 7u

struct ps_read_pool {
	uv_mutex_t lock;
	uv_cond_t work, done;
	TAILQ_HEAD(, ps_read_pool_job) jobs; /* jobs that still have unclaimed parts */
	uv_thread_t threads[PS_READ_POOL_THREADS];
	size_t thread_count;
	bool stopping;
};

void ps_read_pool_init(struct ps_read_pool *read_pool);
void ps_read_pool_done(struct ps_read_pool *read_pool);
/* Calls `part` for each index from 0 to count - 1, on any threads, and waits for all calls. */
void ps_read_pool_run(struct ps_read_pool *read_pool, size_t count,
	void (*part)(void *arg, size_t index), void *arg);

#endif
