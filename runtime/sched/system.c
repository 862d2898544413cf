/* system.c - creates, starts, stops and frees a set of threads. */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/clock.h"
#include "runtime/base/cores.h"
#include "runtime/sched/core.h"

#define STOP_WAIT_NS UINT64_C(2000000000)
#define STOP_POLL_NS UINT64_C(20000000)

_Thread_local struct rt_thread *rt_thread_current;

/* ---- creating ---- */

static uint32_t system_choose_thread_count(const struct rt_system_options *options)
{
	uint32_t count = options != NULL ? options->threads : 0;
	if (count == 0) {
		uint32_t cores = rt_cores();
		count = cores > 1 ? cores - 1 : 1;
	}
	return count < RT_THREADS_MAX ? count : RT_THREADS_MAX;
}

struct rt_system *rt_system_build(
	const struct rt_system_options *options, struct rt_time_source time)
{
	struct rt_system *system = RT_MUST(calloc(1, sizeof(*system)));
	system->time = time;
	system->thread_count = system_choose_thread_count(options);
	(void)uv_mutex_init(&system->mutex);
	(void)uv_cond_init(&system->idle);
	for (uint32_t i = 0; i < system->thread_count; i++) {
		struct rt_thread *thread =
			RT_MUST(aligned_alloc(alignof(struct rt_thread), sizeof(*thread)));
		memset(thread, 0, sizeof(*thread));
		thread->system = system;
		thread->index = i;
		thread->loop.armed_ms = UINT64_MAX;
		TAILQ_INIT(&thread->run.queue);
		system->threads[i] = thread;
	}
	return system;
}

static uint64_t system_now_ns(void *arg)
{
	(void)arg;
	return rt_clock_now_ns();
}

rt_err rt_system_new(
	const struct rt_system_options *options, struct rt_system **out, struct rt_errinfo *info)
{
	struct rt_system *system =
		rt_system_build(options, (struct rt_time_source){.now_ns = system_now_ns});
	for (uint32_t i = 0; i < system->thread_count; i++) {
		rt_err err = rt_loop_open(system->threads[i], info);
		if (err != RT_OK) {
			rt_system_free(system);
			return err;
		}
	}
	*out = system;
	return RT_OK;
}

/* ---- starting and stopping ---- */

rt_err rt_system_start(struct rt_system *system, struct rt_errinfo *info)
{
	RT_ASSERT(system->state == RT_SYSTEM_NEW && system->threads[0]->loop.open);
	system->state = RT_SYSTEM_RUNNING;
	for (uint32_t i = 0; i < system->thread_count; i++) {
		struct rt_thread *thread = system->threads[i];
		int failed = uv_thread_create(&thread->loop.handle, rt_loop_run, thread);
		if (failed != 0) {
			rt_err err = rt_errinfo_set(info, RT_E_NOMEM, "cannot start thread %u: %s",
				(unsigned)i, uv_strerror(failed));
			rt_system_stop(system);
			return err;
		}
		thread->loop.threaded = true;
	}
	return RT_OK;
}

static void system_request_stop(struct rt_system *system, enum rt_stop_phase phase)
{
	atomic_store_explicit(&system->stopping, phase, memory_order_relaxed);
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (system->threads[i]->loop.threaded) {
			/* The release in this call makes `stopping` visible to the thread. */
			rt_loop_notify(system->threads[i]);
		}
	}
}

static bool system_is_parked(struct rt_thread *thread, uint64_t *epoch)
{
	bool parked = !thread->loop.threaded ||
		      atomic_load_explicit(&thread->park, memory_order_acquire) == RT_PARK_PARKED;
	*epoch = atomic_load_explicit(&thread->epoch, memory_order_relaxed);
	return parked;
}

/* Returns true if every thread is found parked twice and has not woken in between. Then there was a
 * moment at which all were parked, so no post was in flight between them. */
static bool system_all_parked(struct rt_system *system)
{
	uint64_t first[RT_THREADS_MAX];
	uint64_t second;
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (!system_is_parked(system->threads[i], &first[i])) {
			return false;
		}
	}
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (!system_is_parked(system->threads[i], &second) || second != first[i]) {
			return false;
		}
	}
	return true;
}

static void system_wait_until_idle(struct rt_system *system)
{
	uint64_t end = uv_hrtime() + STOP_WAIT_NS;
	uv_mutex_lock(&system->mutex);
	while (!system_all_parked(system) && uv_hrtime() < end) {
		(void)uv_cond_timedwait(&system->idle, &system->mutex, STOP_POLL_NS);
	}
	uv_mutex_unlock(&system->mutex);
}

/* Runs, on the caller's thread, the posts that arrived after `thread` left its loop. Every post
 * runs exactly once. */
static void system_run_late_posts(struct rt_thread *thread)
{
	rt_thread_current = thread;
	do {
		rt_posts_take(thread);
	} while (rt_posts_run(thread, UINT32_MAX));
	rt_thread_current = NULL;
}

void rt_system_stop(struct rt_system *system)
{
	if (system->state == RT_SYSTEM_STOPPED) {
		return;
	}
	RT_ASSERT(rt_thread_current == NULL);
	system->state = RT_SYSTEM_STOPPED;
	system_request_stop(system, RT_STOP_DRAIN);
	system_wait_until_idle(system);
	system_request_stop(system, RT_STOP_EXIT);
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (system->threads[i]->loop.threaded) {
			uv_thread_join(&system->threads[i]->loop.handle);
			system->threads[i]->loop.threaded = false;
		}
	}
	for (uint32_t i = 0; i < system->thread_count; i++) {
		system_run_late_posts(system->threads[i]);
	}
}

void rt_system_free(struct rt_system *system)
{
	if (system == NULL) {
		return;
	}
	RT_ASSERT(system->state != RT_SYSTEM_RUNNING);
	uint32_t count = system->thread_count;
	for (uint32_t i = 0; i < count; i++) {
		system_run_late_posts(system->threads[i]);
	}
	for (uint32_t i = 0; i < count; i++) {
		if (system->threads[i]->loop.open) {
			rt_loop_close(system->threads[i]);
		}
	}
	for (uint32_t i = 0; i < count; i++) {
		free(system->threads[i]);
	}
	uv_cond_destroy(&system->idle);
	uv_mutex_destroy(&system->mutex);
	free(system);
}

/* ---- accessors ---- */

uint32_t rt_system_thread_count(const struct rt_system *system)
{
	return system->thread_count;
}

struct rt_thread *rt_system_thread(struct rt_system *system, uint32_t index)
{
	RT_ASSERT(index < system->thread_count);
	return system->threads[index];
}

struct rt_system *rt_thread_system(struct rt_thread *thread)
{
	return thread->system;
}

uint32_t rt_thread_index(const struct rt_thread *thread)
{
	return thread->index;
}

uint64_t rt_thread_clock_ms(struct rt_thread *thread)
{
	const struct rt_time_source *time = &thread->system->time;
	return time->now_ns(time->arg) / 1000000;
}

uint64_t rt_thread_now_ms(struct rt_thread *thread)
{
	return thread->run.in_slice ? thread->run.now_ms : rt_thread_clock_ms(thread);
}

struct rt_thread *rt_thread_self(void)
{
	return rt_thread_current;
}

void rt_thread_set_data(struct rt_thread *thread, void *data)
{
	thread->data = data;
}

void *rt_thread_data(struct rt_thread *thread)
{
	return thread->data;
}

void rt_thread_set_flush_hook(
	struct rt_thread *thread, void (*hook)(struct rt_thread *thread, void *arg), void *arg)
{
	thread->run.hook = hook;
	thread->run.hook_arg = arg;
}
