/*
 * loop.c - connects the scheduler to a thread's libuv loop.
 *
 * While the thread has work, an idle handle runs slices and keeps libuv from blocking. Without work
 * the thread parks: it stops the idle handle, and libuv blocks until a post, timer or descriptor.
 */
#include "runtime/base/crash.h"
#include "runtime/sched/core.h"

#define SLICE_NS 50000u

static void loop_on_idle(uv_idle_t *handle);

static void loop_unpark(struct rt_thread *thread)
{
	if (thread->loop.parked) {
		thread->loop.parked = false;
		rt_park_leave(&thread->park);
		(void)uv_idle_start(&thread->loop.idle, loop_on_idle);
	}
}

void rt_loop_notify(struct rt_thread *thread)
{
	if (!rt_park_notify(&thread->park)) {
		return;
	}
	if (thread == rt_thread_current) {
		/* An I/O callback of this same thread is calling, so the thread is awake. */
		loop_unpark(thread);
	} else {
		rt_wake_send(&thread->loop.wake);
	}
}

void rt_thread_yield(struct rt_thread *thread)
{
	if (!thread->run.in_slice) {
		loop_unpark(thread);
		rt_slice(thread, SLICE_NS);
	}
}

uv_loop_t *rt_thread_loop(struct rt_thread *thread)
{
	return &thread->loop.uv;
}

static void loop_on_wakeup(uv_timer_t *handle)
{
	struct rt_thread *thread = handle->data;
	thread->loop.armed_ms = UINT64_MAX;
	loop_unpark(thread);
}

/* Sets a libuv timer for when the next rt_timer is due. Only a thread that is about to sleep needs
 * it, since a working thread fires the due timers in each iteration of its loop. */
static void loop_arm_wakeup(struct rt_thread *thread)
{
	uint64_t next_ms = rt_timers_next_ms(thread);
	if (next_ms == thread->loop.armed_ms) {
		return;
	}
	thread->loop.armed_ms = next_ms;
	if (next_ms == UINT64_MAX) {
		(void)uv_timer_stop(&thread->loop.wakeup);
		return;
	}
	uv_update_time(&thread->loop.uv);
	uint64_t now_ms = rt_thread_now_ms(thread);
	(void)uv_timer_start(
		&thread->loop.wakeup, loop_on_wakeup, next_ms > now_ms ? next_ms - now_ms : 0, 0);
}

static bool loop_must_exit(const struct rt_thread *thread)
{
	return atomic_load_explicit(&thread->system->stopping, memory_order_relaxed) ==
	       RT_STOP_EXIT;
}

static void loop_park(struct rt_thread *thread)
{
	/* Do not sleep if the thread must exit. The last batch of work may have consumed the
	 * notification from rt_system_stop, and no other will come. */
	if (loop_must_exit(thread)) {
		return;
	}
	loop_arm_wakeup(thread);
	/* Increment the epoch before parking, so that rt_system_stop can tell one long sleep from
	 * two sleeps with work in between. */
	atomic_fetch_add_explicit(&thread->epoch, 1, memory_order_relaxed);
	if (!rt_park_enter(&thread->park)) {
		return;
	}
	thread->loop.parked = true;
	(void)uv_idle_stop(&thread->loop.idle);
	struct rt_system *system = thread->system;
	if (atomic_load_explicit(&system->stopping, memory_order_relaxed) != RT_STOP_NONE) {
		uv_mutex_lock(&system->mutex);
		uv_cond_signal(&system->idle);
		uv_mutex_unlock(&system->mutex);
	}
}

/* Runs the thread's pending work (rt_slice) for SLICE_NS before libuv polls its descriptors again,
 * since one iteration of the libuv loop costs as much as handling a hundred messages. */
static void loop_on_idle(uv_idle_t *handle)
{
	struct rt_thread *thread = handle->data;
	if (loop_must_exit(thread)) {
		(void)uv_idle_stop(&thread->loop.idle);
		uv_stop(&thread->loop.uv);
		return;
	}
	uint64_t end = uv_hrtime() + SLICE_NS;
	do {
		rt_slice(thread, SLICE_NS);
		if (rt_slice_is_idle(thread)) {
			loop_park(thread);
			return;
		}
	} while (uv_hrtime() < end);
}

static void loop_on_wake(void *thread)
{
	loop_unpark(thread);
}

/* Runs just before libuv blocks. If the thread is flagged as idle (parked), checks for new work,
 * because an I/O callback may have queued a message or started a timer since. */
static void loop_on_prepare(uv_prepare_t *handle)
{
	struct rt_thread *thread = handle->data;
	if (!thread->loop.parked) {
		return;
	}
	if (!TAILQ_EMPTY(&thread->run.queue) || thread->run.posts_first != NULL) {
		loop_unpark(thread);
	} else {
		loop_arm_wakeup(thread);
	}
}

rt_err rt_loop_open(struct rt_thread *thread, struct rt_errinfo *info)
{
	int failed = uv_loop_init(&thread->loop.uv);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "cannot create a thread's event loop: %s",
			uv_strerror(failed));
	}
	thread->loop.open = true;
	thread->loop.idle.data = thread->loop.prepare.data = thread->loop.wakeup.data = thread;
	failed = rt_wake_open(&thread->loop.wake, &thread->loop.uv, loop_on_wake, thread);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO,
			"cannot create a thread's wake-up descriptor: %s", uv_strerror(failed));
	}
	(void)uv_idle_init(&thread->loop.uv, &thread->loop.idle);
	(void)uv_prepare_init(&thread->loop.uv, &thread->loop.prepare);
	(void)uv_timer_init(&thread->loop.uv, &thread->loop.wakeup);
	(void)uv_idle_start(&thread->loop.idle, loop_on_idle);
	(void)uv_prepare_start(&thread->loop.prepare, loop_on_prepare);
	return RT_OK;
}

void rt_loop_run(void *arg)
{
	struct rt_thread *thread = arg;
	rt_thread_current = thread;
	rt_crash_prepare_thread();
	(void)uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
	rt_thread_current = NULL;
}

static void loop_close_handle(uv_handle_t *handle, void *arg)
{
	(void)arg;
	if (!uv_is_closing(handle)) {
		uv_close(handle, NULL);
	}
}

void rt_loop_close(struct rt_thread *thread)
{
	rt_wake_close(&thread->loop.wake);
	uv_walk(&thread->loop.uv, loop_close_handle, NULL);
	(void)uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
	int failed = uv_loop_close(&thread->loop.uv);
	RT_ASSERT(failed == 0);
	thread->loop.open = false;
}
