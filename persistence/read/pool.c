/* pool.c - a thread pool that runs the parts of a job in parallel. */
#include "persistence/read/pool.h"

#include <rocksdb/c.h>
#include <sys/prctl.h>

#include "runtime/base/assert.h"

struct ps_pool_job {
	TAILQ_ENTRY(ps_pool_job) next;
	void (*part)(void *arg, size_t index);
	void *arg;
	size_t count, taken, finished;
};

void ps_pool_init(struct ps_pool *pool, const char *name, size_t limit)
{
	*pool = (struct ps_pool){.name = name, .limit = limit};
	TAILQ_INIT(&pool->jobs);
	int failed =
		uv_mutex_init(&pool->lock) | uv_cond_init(&pool->work) | uv_cond_init(&pool->done);
	RT_ASSERT(failed == 0);
}

void ps_pool_done(struct ps_pool *pool)
{
	uv_mutex_lock(&pool->lock);
	pool->stopping = true;
	uv_cond_broadcast(&pool->work);
	uv_mutex_unlock(&pool->lock);
	for (size_t i = 0; i < pool->thread_count; i++) {
		uv_thread_join(&pool->threads[i]);
	}
	uv_cond_destroy(&pool->done);
	uv_cond_destroy(&pool->work);
	uv_mutex_destroy(&pool->lock);
}

/* Runs the job's next part. The caller holds the lock, which is released while the part runs. */
static void pool_take_part(struct ps_pool *pool, struct ps_pool_job *job)
{
	size_t index = job->taken++;
	if (job->taken == job->count) {
		TAILQ_REMOVE(&pool->jobs, job, next);
	}
	uv_mutex_unlock(&pool->lock);
	job->part(job->arg, index);
	uv_mutex_lock(&pool->lock);
	if (++job->finished == job->count) {
		uv_cond_broadcast(&pool->done);
	}
}

static void pool_work(void *arg)
{
	struct ps_pool *pool = arg;
	prctl(PR_SET_NAME, pool->name);
	rocksdb_set_perf_level(rocksdb_disable);
	uv_mutex_lock(&pool->lock);
	while (!pool->stopping) {
		if (TAILQ_EMPTY(&pool->jobs)) {
			uv_cond_wait(&pool->work, &pool->lock);
		} else {
			pool_take_part(pool, TAILQ_FIRST(&pool->jobs));
		}
	}
	uv_mutex_unlock(&pool->lock);
}

void ps_pool_run(
	struct ps_pool *pool, size_t count, void (*part)(void *arg, size_t index), void *arg)
{
	struct ps_pool_job job = {.part = part, .arg = arg, .count = count};
	RT_ASSERT(count > 0 && pool->limit <= PS_POOL_THREADS_MAX);
	uv_mutex_lock(&pool->lock);
	while (pool->thread_count < pool->limit &&
		uv_thread_create(&pool->threads[pool->thread_count], pool_work, pool) == 0) {
		pool->thread_count++;
	}
	TAILQ_INSERT_TAIL(&pool->jobs, &job, next);
	uv_cond_broadcast(&pool->work);
	while (job.taken < job.count) {
		pool_take_part(pool, &job);
	}
	while (job.finished < job.count) {
		uv_cond_wait(&pool->done, &pool->lock);
	}
	uv_mutex_unlock(&pool->lock);
}
