/* read_pool.c - the thread pool for parallel disk reads. */
#include "persistence/read_pool.h"

#include <rocksdb/c.h>
#include <sys/prctl.h>

#include "runtime/base/assert.h"

struct ps_read_pool_job {
	TAILQ_ENTRY(ps_read_pool_job) next;
	void (*part)(void *arg, size_t index);
	void *arg;
	size_t count, taken, finished;
};

void ps_read_pool_init(struct ps_read_pool *read_pool)
{
	*read_pool = (struct ps_read_pool){0};
	TAILQ_INIT(&read_pool->jobs);
	int failed = uv_mutex_init(&read_pool->lock) | uv_cond_init(&read_pool->work) |
		     uv_cond_init(&read_pool->done);
	RT_ASSERT(failed == 0);
}

void ps_read_pool_done(struct ps_read_pool *read_pool)
{
	uv_mutex_lock(&read_pool->lock);
	read_pool->stopping = true;
	uv_cond_broadcast(&read_pool->work);
	uv_mutex_unlock(&read_pool->lock);
	for (size_t i = 0; i < read_pool->thread_count; i++) {
		uv_thread_join(&read_pool->threads[i]);
	}
	uv_cond_destroy(&read_pool->done);
	uv_cond_destroy(&read_pool->work);
	uv_mutex_destroy(&read_pool->lock);
}

/* With the lock, which it gives up for the part. */
static void read_pool_take_part(struct ps_read_pool *read_pool, struct ps_read_pool_job *job)
{
	size_t index = job->taken++;
	if (job->taken == job->count) {
		TAILQ_REMOVE(&read_pool->jobs, job, next);
	}
	uv_mutex_unlock(&read_pool->lock);
	job->part(job->arg, index);
	uv_mutex_lock(&read_pool->lock);
	if (++job->finished == job->count) {
		uv_cond_broadcast(&read_pool->done);
	}
}

static void read_pool_work(void *arg)
{
	struct ps_read_pool *read_pool = arg;
	prctl(PR_SET_NAME, "ps-read-pool");
	rocksdb_set_perf_level(rocksdb_disable);
	uv_mutex_lock(&read_pool->lock);
	while (!read_pool->stopping) {
		if (TAILQ_EMPTY(&read_pool->jobs)) {
			uv_cond_wait(&read_pool->work, &read_pool->lock);
		} else {
			read_pool_take_part(read_pool, TAILQ_FIRST(&read_pool->jobs));
		}
	}
	uv_mutex_unlock(&read_pool->lock);
}

void ps_read_pool_run(struct ps_read_pool *read_pool, size_t count,
	void (*part)(void *arg, size_t index), void *arg)
{
	struct ps_read_pool_job job = {.part = part, .arg = arg, .count = count};
	RT_ASSERT(count > 0);
	uv_mutex_lock(&read_pool->lock);
	while (read_pool->thread_count < PS_READ_POOL_THREADS &&
		uv_thread_create(&read_pool->threads[read_pool->thread_count], read_pool_work,
			read_pool) == 0) {
		read_pool->thread_count++;
	}
	TAILQ_INSERT_TAIL(&read_pool->jobs, &job, next);
	uv_cond_broadcast(&read_pool->work);
	while (job.taken < job.count) {
		read_pool_take_part(read_pool, &job);
	}
	while (job.finished < job.count) {
		uv_cond_wait(&read_pool->done, &read_pool->lock);
	}
	uv_mutex_unlock(&read_pool->lock);
}
