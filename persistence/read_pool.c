#include "persistence/read_pool.h"

#include <rocksdb/c.h>
#include <sys/prctl.h>

#include "runtime/base/assert.h"

struct ps_crew_job {
	TAILQ_ENTRY(ps_crew_job) next;
	void (*part)(void *arg, size_t index);
	void *arg;
	size_t count, taken, finished;
};

void ps_crew_init(struct ps_crew *crew)
{
	*crew = (struct ps_crew){0};
	TAILQ_INIT(&crew->jobs);
	int failed =
		uv_mutex_init(&crew->lock) | uv_cond_init(&crew->work) | uv_cond_init(&crew->done);
	RT_ASSERT(failed == 0);
}

void ps_crew_done(struct ps_crew *crew)
{
	uv_mutex_lock(&crew->lock);
	crew->stopping = true;
	uv_cond_broadcast(&crew->work);
	uv_mutex_unlock(&crew->lock);
	for (size_t i = 0; i < crew->thread_count; i++) {
		uv_thread_join(&crew->threads[i]);
	}
	uv_cond_destroy(&crew->done);
	uv_cond_destroy(&crew->work);
	uv_mutex_destroy(&crew->lock);
}

/* With the lock, which it gives up for the part. */
static void crew_take_part(struct ps_crew *crew, struct ps_crew_job *job)
{
	size_t index = job->taken++;
	if (job->taken == job->count) {
		TAILQ_REMOVE(&crew->jobs, job, next);
	}
	uv_mutex_unlock(&crew->lock);
	job->part(job->arg, index);
	uv_mutex_lock(&crew->lock);
	if (++job->finished == job->count) {
		uv_cond_broadcast(&crew->done);
	}
}

static void crew_work(void *arg)
{
	struct ps_crew *crew = arg;
	prctl(PR_SET_NAME, "ps-crew");
	rocksdb_set_perf_level(rocksdb_disable);
	uv_mutex_lock(&crew->lock);
	while (!crew->stopping) {
		if (TAILQ_EMPTY(&crew->jobs)) {
			uv_cond_wait(&crew->work, &crew->lock);
		} else {
			crew_take_part(crew, TAILQ_FIRST(&crew->jobs));
		}
	}
	uv_mutex_unlock(&crew->lock);
}

void ps_crew_run(
	struct ps_crew *crew, size_t count, void (*part)(void *arg, size_t index), void *arg)
{
	struct ps_crew_job job = {.part = part, .arg = arg, .count = count};
	RT_ASSERT(count > 0);
	uv_mutex_lock(&crew->lock);
	while (crew->thread_count < PS_CREW_THREADS &&
		uv_thread_create(&crew->threads[crew->thread_count], crew_work, crew) == 0) {
		crew->thread_count++;
	}
	TAILQ_INSERT_TAIL(&crew->jobs, &job, next);
	uv_cond_broadcast(&crew->work);
	while (job.taken < job.count) {
		crew_take_part(crew, &job);
	}
	while (job.finished < job.count) {
		uv_cond_wait(&crew->done, &crew->lock);
	}
	uv_mutex_unlock(&crew->lock);
}
