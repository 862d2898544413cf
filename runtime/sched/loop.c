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

static void loop_unpark(struct rt_thread *worker);

void rt_loop_wake(void *arg, struct rt_thread *worker)
{
	(void)arg;
	if (worker == rt_thread_current) {
		loop_unpark(worker); /* the callback of a descriptor: its thread is awake */
	} else {
		rt_wake_send(&worker->loop.wake);
	}
}

void rt_thread_yield(struct rt_thread *worker)
{
	if (!worker->run.in_slice) {
		loop_unpark(worker);
		rt_slice(worker, RT_SLICE_NS);
	}
}

uv_loop_t *rt_thread_loop(struct rt_thread *worker)
{
	return &worker->loop.uv;
}

static void on_wakeup(uv_timer_t *handle);

/* libuv wakes the loop for the next timer, but only while the worker is parked. */
static void arm_wakeup(struct rt_thread *worker)
{
	uint64_t next_ms = rt_timers_next_ms(worker);
	if (next_ms == worker->loop.armed_ms) {
		return;
	}
	worker->loop.armed_ms = next_ms;
	if (next_ms == UINT64_MAX) {
		(void)uv_timer_stop(&worker->loop.wakeup);
		return;
	}
	uv_update_time(&worker->loop.uv);
	uint64_t now_ms = rt_thread_now_ms(worker);
	(void)uv_timer_start(
		&worker->loop.wakeup, on_wakeup, next_ms > now_ms ? next_ms - now_ms : 0, 0);
}

static void on_idle(uv_idle_t *handle);

/* When the other worker answers just after the spin was over, both park for every message and a
 * message takes as long as two wake-ups, for good. A worker that another one woke so soon spins
 * longer next time. */
static void adapt_spin(struct rt_thread *worker)
{
	uint64_t least_ns = (uint64_t)worker->system->options.spin_us * 1000;
	uint64_t called = atomic_load_explicit(&worker->call, memory_order_relaxed);
	bool by_worker = (called & ~(RT_CALL_POST | RT_CALL_PARKED)) != 0;
	uint64_t parked_ns = uv_hrtime() - worker->loop.parked_at_ns;
	if (!by_worker || parked_ns > RT_SHORT_PARK_NS) {
		worker->loop.spin_ns = least_ns;
	} else if (worker->loop.spin_ns < least_ns * RT_SPIN_STRETCH) {
		worker->loop.spin_ns *= 2;
	}
}

static void loop_unpark(struct rt_thread *worker)
{
	if (worker->loop.parked) {
		worker->loop.parked = false;
		adapt_spin(worker);
		rt_call_unpark(&worker->call);
		(void)uv_idle_start(&worker->loop.idle, on_idle);
	}
}

static void loop_leave(struct rt_thread *worker)
{
	rt_actor_bury_all(worker);
	rt_publish(worker);
	(void)uv_idle_stop(&worker->loop.idle);
	uv_stop(&worker->loop.uv);
}

static void loop_park(struct rt_thread *worker)
{
	arm_wakeup(worker);
	/* Counted before the mark is set, so that whoever sees the mark twice can tell two parkings
	 * apart. */
	atomic_fetch_add_explicit(&worker->epoch, 1, memory_order_relaxed);
	if (!rt_call_park(&worker->call)) {
		return;
	}
	worker->loop.parked = true;
	worker->loop.parked_at_ns = uv_hrtime();
	worker->stats.parks++;
	(void)uv_idle_stop(&worker->loop.idle);
	struct rt_system *system = worker->system;
	if (atomic_load_explicit(&system->stopping, memory_order_relaxed) != 0) {
		uv_mutex_lock(&system->mutex);
		uv_cond_signal(&system->idle);
		uv_mutex_unlock(&system->mutex);
	}
}

/* Spins a while before the worker parks: a wake-up costs 40 us, and most answers come sooner. True:
 * somebody called. */
static bool look_around(struct rt_thread *worker)
{
	uint32_t spin_us = worker->system->options.spin_us;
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
		if (atomic_load_explicit(&worker->call, memory_order_relaxed) != 0) {
			return true;
		}
		spent = uv_hrtime() - begin;
	} while (spent < worker->loop.spin_ns);
	return false;
}

static void give_way(struct rt_thread *worker)
{
	if ((++worker->loop.waits & 7) != 0 && worker->system->options.spin_us != RT_SPIN_NONE) {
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
	struct rt_thread *worker = handle->data;
	if (atomic_load_explicit(&worker->system->stopping, memory_order_relaxed) == 2) {
		loop_leave(worker);
		return;
	}
	uint64_t end = uv_hrtime() + RT_SLICE_NS;
	do {
		rt_slice(worker, RT_SLICE_NS);
		if (!rt_slice_is_idle(worker)) {
			continue;
		}
		if (rt_slice_is_stuck(worker)) {
			give_way(worker);
			continue;
		}
		if (!look_around(worker)) {
			loop_park(worker);
			return;
		}
	} while (uv_hrtime() < end);
}

static void loop_on_wake(void *worker)
{
	loop_unpark(worker);
}

static void on_wakeup(uv_timer_t *handle)
{
	struct rt_thread *worker = handle->data;
	worker->loop.armed_ms = UINT64_MAX;
	loop_unpark(worker);
}

/* While the worker is parked, callbacks of descriptors may have sent something or started a
 * timer. */
static void on_prepare(uv_prepare_t *handle)
{
	struct rt_thread *worker = handle->data;
	if (!worker->loop.parked) {
		return;
	}
	if (rt_slice_is_stuck(worker) || worker->run.first != NULL ||
		worker->run.posts_first != NULL) {
		loop_unpark(worker);
	} else {
		arm_wakeup(worker);
	}
}

rt_err rt_loop_open(struct rt_thread *worker, struct rt_errinfo *info)
{
	int failed = uv_loop_init(&worker->loop.uv);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "worker loop: %s", uv_strerror(failed));
	}
	worker->loop.open = true;
	worker->loop.idle.data = worker->loop.prepare.data = worker->loop.wakeup.data = worker;
	failed = rt_wake_open(&worker->loop.wake, &worker->loop.uv, loop_on_wake, worker);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_IO, "worker wake-up: %s", uv_strerror(failed));
	}
	(void)uv_idle_init(&worker->loop.uv, &worker->loop.idle);
	(void)uv_prepare_init(&worker->loop.uv, &worker->loop.prepare);
	(void)uv_timer_init(&worker->loop.uv, &worker->loop.wakeup);
	(void)uv_idle_start(&worker->loop.idle, on_idle);
	(void)uv_prepare_start(&worker->loop.prepare, on_prepare);
	return RT_OK;
}

void rt_loop_run(void *arg)
{
	struct rt_thread *worker = arg;
	rt_thread_current = worker;
	rt_crash_prepare_thread();
	(void)uv_run(&worker->loop.uv, UV_RUN_DEFAULT);
	rt_thread_current = NULL;
}

static void close_handle(uv_handle_t *handle, void *arg)
{
	(void)arg;
	if (!uv_is_closing(handle)) {
		uv_close(handle, NULL);
	}
}

void rt_loop_close(struct rt_thread *worker)
{
	rt_wake_close(&worker->loop.wake);
	uv_walk(&worker->loop.uv, close_handle, NULL);
	(void)uv_run(&worker->loop.uv, UV_RUN_DEFAULT);
	int failed = uv_loop_close(&worker->loop.uv);
	RT_ASSERT(failed == 0);
	worker->loop.open = false;
}
