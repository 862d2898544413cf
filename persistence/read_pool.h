/*
 * read_pool.h - a few threads that wait for the disk side by side, for one who has many small reads to
 * do. RocksDB as packaged does those of one call one after the other. Private to this module.
 *
 * Threads: any may call run, several at a time. The crew's are started when it is first needed;
 *          if none can be, the caller does all parts itself.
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
	TAILQ_HEAD(, ps_read_pool_job) jobs; /* with parts that nobody has taken */
	uv_thread_t threads[PS_READ_POOL_THREADS];
	size_t thread_count;
	bool stopping;
};

void ps_read_pool_init(struct ps_read_pool *read_pool);
void ps_read_pool_done(struct ps_read_pool *read_pool);
/* Calls part for 0 to count - 1, on any thread, and returns when all have returned. */
void ps_read_pool_run(struct ps_read_pool *read_pool, size_t count,
	void (*part)(void *arg, size_t index), void *arg);

#endif
