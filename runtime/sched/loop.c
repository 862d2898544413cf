#include <sched.h>

#include "runtime/base/crash.h"
#include "runtime/sched/core.h"

static void loop_relax(void)
{
#if defined(__x86_64__)
	__builtin_ia32_pause();
#elif defined(__aarch64__)
	__asm__ __volatile__("yield");
#endif
}

static void loop_unpark(struct rt_thread *thread);

void rt_loop_wake(void *arg, struct rt_thread *thread)
{
	(void)arg;
	if (thread == rt_thread_current) {
		loop_unpark(thread); /* the callback of a descriptor: its thread is awake */
	} else {
		rt_wake_send(&thread->loop.wake);
	}
}

void rt_thread_yield(struct rt_thread *thread)
{
	if (!thread->run.in_slice) {
		loop_unpark(thread);
		rt_slice(thread, RT_SLICE_NS);
	}
}

uv_loop_t *rt_thread_loop(struct rt_thread *thread)
{
	return &thread->loop.uv;
}

static void on_wakeup(uv_timer_t *handle);

/* libuv wakes the loop for the next timer, but only while the worker is parked. */
static void arm_wakeup(struct rt_thread *thread)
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
		&thread->loop.wakeup, on_wakeup, next_ms > now_ms ? next_ms - now_ms : 0, 0);
}

static void on_idle(uv_idle_t *handle);

/* When the other worker answers just after the spin was over, both park for every message and a
 * message takes as long as two wake-ups, for good. A worker that another one woke so soon spins
 * longer next time. */
static void adapt_spin(struct rt_thread *thread)
{
	uint64_t least_ns = (uint64_t)thread->system->options.spin_us * 1000;
	uint64_t called = atomic_load_explicit(&thread->call, memory_order_relaxed);
	bool by_thread = (called & ~(RT_CALL_POST | RT_CALL_PARKED)) != 0;
	uint64_t parked_ns = uv_hrtime() - thread->loop.parked_at_ns;
	if (!by_thread || parked_ns > RT_SHORT_PARK_NS) {
		thread->loop.spin_ns = least_ns;
	} else if (thread->loop.spin_ns < least_ns * RT_SPIN_STRETCH) {
		thread->loop.spin_ns *= 2;
	}
}

static void loop_unpark(struct rt_thread *thread)
{
	if (thread->loop.parked) {
		thread->loop.parked = false;
		adapt_spin(thread);
		rt_call_unpark(&thread->call);
		(void)uv_idle_start(&thread->loop.idle, on_idle);
	}
}

static void loop_leave(struct rt_thread *thread)
{
	rt_actor_bury_all(thread);
	rt_publish(thread);
	(void)uv_idle_stop(&thread->loop.idle);
	uv_stop(&thread->loop.uv);
}

static void loop_park(struct rt_thread *thread)
{
	arm_wakeup(thread);
	/* Counted before the mark is set, so that whoever sees the mark twice can tell two parkings
	 * apart. */
	atomic_fetch_add_explicit(&thread->epoch, 1, memory_order_relaxed);
	if (!rt_call_park(&thread->call)) {
		return;
	}
	thread->loop.parked = true;
	thread->loop.parked_at_ns = uv_hrtime();
	thread->stats.parks++;
	(void)uv_idle_stop(&thread->loop.idle);
	struct rt_system *system = thread->system;
	if (atomic_load_explicit(&system->stopping, memory_order_relaxed) != 0) {
		uv_mutex_lock(&system->mutex);
		uv_cond_signal(&system->idle);
		uv_mutex_unlock(&system->mutex);
	}
}

/* Spins a while before the worker parks: a wake-up costs 40 us, and most answers come sooner. True:
 * somebody called. */
static bool look_around(struct rt_thread *thread)
{
	uint32_t spin_us = thread->system->options.spin_us;
	if (spin_us == RT_SPIN_NONE) {
		return false;
	}
	uint64_t begin = uv_hrtime();
	uint64_t spent = 0;
	do {
		if (spent > (uint64_t)spin_us * 1000) {
			(void)sched_yield(); /* the one waited for may need this core */
		}
		for (int i = 0; i < 8; i++) {
			loop_relax();
		}
		if (atomic_load_explicit(&thread->call, memory_order_relaxed) != 0) {
			return true;
		}
		spent = uv_hrtime() - begin;
	} while (spent < thread->loop.spin_ns);
	return false;
}

static void give_way(struct rt_thread *thread)
{
	if ((++thread->loop.waits & 7) != 0 && thread->system->options.spin_us != RT_SPIN_NONE) {
		for (int i = 0; i < 16; i++) {
			loop_relax();
		}
	} else {
		(void)sched_yield();
	}
}

/* Runs actors for a while before libuv gets to look at its descriptors again: an iteration of its
 * loop costs as much as a hundred messages. */
static void on_idle(uv_idle_t *handle)
{
	struct rt_thread *thread = handle->data;
	if (atomic_load_explicit(&thread->system->stopping, memory_order_relaxed) == 2) {
		loop_leave(thread);
		return;
	}
	uint64_t end = uv_hrtime() + RT_SLICE_NS;
	do {
		rt_slice(thread, RT_SLICE_NS);
		if (!rt_slice_is_idle(thread)) {
			continue;
		}
		if (rt_slice_is_stuck(thread)) {
			give_way(thread);
			continue;
		}
		if (!look_around(thread)) {
			loop_park(thread);
			return;
		}
	} while (uv_hrtime() < end);
}

static void loop_on_wake(void *thread)
{
	loop_unpark(thread);
}

static void on_wakeup(uv_timer_t *handle)
{
	struct rt_thread *thread = handle->data;
	thread->loop.armed_ms = UINT64_MAX;
	loop_unpark(thread);
}

/* While the worker is parked, callbacks of descriptors may have sent something or started a
 * timer. */
static void on_prepare(uv_prepare_t *handle)
{
	struct rt_thread *thread = handle->data;
	if (!thread->loop.parked) {
		return;
	}
	if (rt_slice_is_stuck(thread) || thread->run.first != NULL ||
		thread->run.posts_first != NULL) {
		loop_unpark(thread);
	} else {
		arm_wakeup(thread);
	}
}

rt_err rt_loop_open(struct rt_thread *thread, struct rt_errinfo *info)
{
	int failed = uv_loop_init(&thread->loop.uv);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "worker loop: %s", uv_strerror(failed));
	}
	thread->loop.open = true;
	thread->loop.idle.data = thread->loop.prepare.data = thread->loop.wakeup.data = thread;
	failed = rt_wake_open(&thread->loop.wake, &thread->loop.uv, loop_on_wake, thread);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "worker wake-up: %s", uv_strerror(failed));
	}
	(void)uv_idle_init(&thread->loop.uv, &thread->loop.idle);
	(void)uv_prepare_init(&thread->loop.uv, &thread->loop.prepare);
	(void)uv_timer_init(&thread->loop.uv, &thread->loop.wakeup);
	(void)uv_idle_start(&thread->loop.idle, on_idle);
	(void)uv_prepare_start(&thread->loop.prepare, on_prepare);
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

static void close_handle(uv_handle_t *handle, void *arg)
{
	(void)arg;
	if (!uv_is_closing(handle)) {
		uv_close(handle, NULL);
	}
}

void rt_loop_close(struct rt_thread *thread)
{
	rt_wake_close(&thread->loop.wake);
	uv_walk(&thread->loop.uv, close_handle, NULL);
	(void)uv_run(&thread->loop.uv, UV_RUN_DEFAULT);
	int failed = uv_loop_close(&thread->loop.uv);
	RT_ASSERT(failed == 0);
	thread->loop.open = false;
}
