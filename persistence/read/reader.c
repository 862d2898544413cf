/* reader.c - the reader threads and their two job queues. */
#include "persistence/read/reader.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/prctl.h>

#include "persistence/db.h"
#include "persistence/read/read_share.h"
#include "persistence/repair/scrub.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define THREADS_MAX 64u
#define HOLD_NS     1000000u /* how long finished jobs may be held back for batching */

STAILQ_HEAD(queue, ps_job);

struct reader_thread {
	struct ps_reader *reader;
	uv_thread_t thread;
	bool is_working; /* under the reader's lock */
	/* The thread's CPU time, and how long its job had gone without using the CPU, at the last
	 * call of ps_reader_blocked_ms. */
	uint64_t cpu_ns, blocked_ms;
};

struct ps_reader {
	/* Set at start. */
	struct ps_store *store;
	struct reader_thread *threads;
	uint32_t thread_count;

	/* Guarded by `lock`. */
	uv_mutex_t lock;
	uv_cond_t queued;
	struct queue jobs, low_priority;
	uint32_t waiting_jobs, idle_threads;
	struct ps_read_share share;
	bool stopping;

	struct ps_job probe; /* the job of ps_reader_probe, which has no shard thread */
	_Atomic bool is_probing;
	/* durations of the last two test reads from the disk (ps_reader_probe) */
	_Atomic uint64_t probe_ms[2];
};

static void reader_run_done(struct rt_thread *thread, struct rt_post *post)
{
	struct ps_job *job = (struct ps_job *)(void *)post; /* post is the first member */
	(void)thread;
	job->done(job);
}

/* The job that one reader thread is running. */
struct reader_current {
	struct ps_job *job;
	bool low_priority;
	/* When the job began, to divide the readers' time between the two priorities. 0 unless jobs
	 * of both priorities were waiting. */
	uint64_t began_ns;
};

/* Finished jobs of one shard thread, which are returned to that thread together. It then wakes only
 * once, and the commands that waited for these jobs share one sync of the journal. */
struct reader_held {
	struct ps_job *first, *last;
	uint64_t since_ns;
};

static void reader_hand_back(struct reader_held *held)
{
	if (held->first != NULL) {
		rt_thread_post(held->first->thread, &held->first->post);
		held->first = NULL;
	}
}

static void reader_hold(struct reader_held *held, struct ps_job *job)
{
	if (held->first == NULL) {
		*held = (struct reader_held){job, job, uv_hrtime()};
		return;
	}
	held->last->post.next = &job->post;
	held->last = job;
}

static struct reader_current reader_next_job(struct ps_reader *reader)
{
	const bool both = !STAILQ_EMPTY(&reader->jobs) && !STAILQ_EMPTY(&reader->low_priority);
	const bool low_priority =
		both ? ps_read_share_take(&reader->share) : STAILQ_EMPTY(&reader->jobs);
	reader->waiting_jobs--;
	struct queue *queue = low_priority ? &reader->low_priority : &reader->jobs;
	struct ps_job *job = STAILQ_FIRST(queue);
	STAILQ_REMOVE_HEAD(queue, next);
	return (struct reader_current){job, low_priority, both ? uv_hrtime() : 0};
}

/* Accounts for the previous job, and waits for the next. Returns false if the thread must stop. */
static bool reader_take(
	struct reader_thread *self, struct reader_current *current, struct reader_held *held)
{
	struct ps_reader *reader = self->reader;
	uv_mutex_lock(&reader->lock);
	self->is_working = false;
	if (current->began_ns != 0) {
		ps_read_share_note(&reader->share, current->low_priority,
			(int64_t)(uv_hrtime() - current->began_ns));
	}
	if (reader->waiting_jobs == 0 && held->first != NULL) {
		uv_mutex_unlock(&reader->lock);
		reader_hand_back(held);
		uv_mutex_lock(&reader->lock);
	}
	while (reader->waiting_jobs == 0 && !reader->stopping) {
		reader->idle_threads++;
		uv_cond_wait(&reader->queued, &reader->lock);
		reader->idle_threads--;
	}
	current->job = NULL;
	if (reader->waiting_jobs > 0) {
		*current = reader_next_job(reader);
		self->is_working = true;
	}
	uv_mutex_unlock(&reader->lock);
	return current->job != NULL;
}

static void reader_run(void *arg)
{
	struct reader_thread *self = arg;
	prctl(PR_SET_NAME, "ps-reader");
	rocksdb_set_perf_level(rocksdb_disable);
	struct reader_current current = {0};
	struct reader_held held = {0};
	while (reader_take(self, &current, &held)) {
		if (held.first != NULL &&
			(current.low_priority || current.job->thread != held.first->thread ||
				uv_hrtime() - held.since_ns >= HOLD_NS)) {
			reader_hand_back(&held);
		}
		current.job->work(current.job, self->reader->store);
		if (current.job == &self->reader->probe) {
			self->reader->is_probing = false;
			continue;
		}
		reader_hold(&held, current.job);
		if (current.low_priority) {
			reader_hand_back(&held);
		}
	}
}

rt_err ps_reader_submit(struct ps_reader *reader, struct rt_thread *thread, struct ps_job *job)
{
	RT_ASSERT(job->work != NULL && (job->done != NULL || job == &reader->probe));
	job->thread = thread;
	job->post.run = reader_run_done;
	job->post.next = NULL;
	uv_mutex_lock(&reader->lock);
	rt_err err = reader->stopping                       ? RT_E_CLOSED
		     : reader->waiting_jobs >= PS_READS_MAX ? RT_E_FULL
							    : RT_OK;
	bool wake = false;
	if (err == RT_OK) {
		struct queue *queue = job->low_priority ? &reader->low_priority : &reader->jobs;
		STAILQ_INSERT_TAIL(queue, job, next);
		reader->waiting_jobs++;
		wake = reader->idle_threads > 0;
	}
	uv_mutex_unlock(&reader->lock);
	if (wake) {
		uv_cond_signal(&reader->queued);
	}
	return err;
}

void ps_reader_stop(struct ps_reader *reader)
{
	if (reader == NULL) {
		return;
	}
	uv_mutex_lock(&reader->lock);
	reader->stopping = true;
	uv_mutex_unlock(&reader->lock);
	uv_cond_broadcast(&reader->queued);
	for (uint32_t i = 0; i < reader->thread_count; i++) {
		uv_thread_join(&reader->threads[i].thread);
	}
	uv_cond_destroy(&reader->queued);
	uv_mutex_destroy(&reader->lock);
	free(reader->threads);
	free(reader);
}

rt_err ps_reader_start(
	struct ps_store *store, uint32_t threads, struct ps_reader **out, struct rt_errinfo *info)
{
	threads = threads == 0 ? 2 : threads;
	if (threads > THREADS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cannot start %u reader threads; the limit is 64", threads);
	}
	struct ps_reader *reader = RT_MUST(calloc(1, sizeof(*reader)));
	struct reader_thread *list = RT_MUST(calloc(threads, sizeof(*list)));
	reader->store = store;
	reader->threads = list;
	STAILQ_INIT(&reader->jobs);
	STAILQ_INIT(&reader->low_priority);
	int failed = uv_mutex_init(&reader->lock) | uv_cond_init(&reader->queued);
	RT_ASSERT(failed == 0);
	for (struct reader_thread *one = list; one < list + threads; one++) {
		one->reader = reader;
		if (uv_thread_create(&one->thread, reader_run, one) != 0) {
			break;
		}
		reader->thread_count++;
	}
	if (reader->thread_count < threads) {
		ps_reader_stop(reader);
		return rt_errinfo_set(info, RT_E_NOMEM, "cannot start the reader threads");
	}
	*out = reader;
	return RT_OK;
}

uint32_t ps_reader_threads(const struct ps_reader *reader)
{
	return reader->thread_count;
}

static uint64_t reader_cpu_ns(const struct reader_thread *one)
{
	struct timespec used = {0};
	clockid_t clock;
	if (pthread_getcpuclockid(one->thread, &clock) == 0) {
		(void)clock_gettime(clock, &used);
	}
	return (uint64_t)used.tv_sec * 1000000000u + (uint64_t)used.tv_nsec;
}

uint64_t ps_reader_blocked_ms(struct ps_reader *reader, uint64_t elapsed_ms)
{
	uint64_t most_ms = 0;
	/* The lock keeps busy threads from exiting while their CPU clocks are read. */
	uv_mutex_lock(&reader->lock);
	for (struct reader_thread *one = reader->threads;
		one < reader->threads + reader->thread_count; one++) {
		const uint64_t cpu_ns = one->is_working ? reader_cpu_ns(one) : 0;
		one->blocked_ms =
			cpu_ns != 0 && cpu_ns == one->cpu_ns ? one->blocked_ms + elapsed_ms : 0;
		one->cpu_ns = cpu_ns;
		most_ms = one->blocked_ms > most_ms ? one->blocked_ms : most_ms;
	}
	uv_mutex_unlock(&reader->lock);
	return most_ms;
}

static void reader_probe(struct ps_job *job, struct ps_store *store)
{
	struct ps_reader *reader = RT_CONTAINER(job, struct ps_reader, probe);
	struct rt_errinfo info = {0};
	const uint64_t began_ns = uv_hrtime();
	if (ps_scrub_probe(store->dir, &info) == RT_E_IO) {
		ps_health_note_read(store, PS_NO_SHARD, RT_E_IO, info.text);
	}
	reader->probe_ms[1] = reader->probe_ms[0];
	reader->probe_ms[0] = (uv_hrtime() - began_ns) / 1000000u;
}

uint64_t ps_reader_probe(struct ps_reader *reader)
{
	if (!atomic_exchange(&reader->is_probing, true)) {
		reader->probe = (struct ps_job){.work = reader_probe, .low_priority = true};
		if (ps_reader_submit(reader, NULL, &reader->probe) != RT_OK) {
			reader->is_probing = false;
		}
	}
	const uint64_t last_ms = reader->probe_ms[0], before_ms = reader->probe_ms[1];
	return last_ms < before_ms ? last_ms : before_ms;
}
