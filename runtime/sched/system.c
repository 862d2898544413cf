#include <stdlib.h>
#include <string.h>

#include "runtime/base/clock.h"
#include "runtime/base/cores.h"
#include "runtime/sched/core.h"

#define SPIN_US_DEFAULT     20u
#define MAILBOX_CAP_DEFAULT 1024u
#define STOP_WAIT_NS        UINT64_C(2000000000)
#define STOP_LOOK_NS        UINT64_C(20000000)

_Thread_local struct rt_thread *rt_thread_current;

/* ---- building ---- */

static void fill_options(struct rt_system_options *options)
{
	if (options->threads == 0) {
		uint32_t cores = rt_cores();
		options->threads = cores > 1 ? cores - 1 : 1;
	}
	if (options->threads > RT_THREADS_MAX) {
		options->threads = RT_THREADS_MAX;
	}
	if (options->spin_us == 0) {
		options->spin_us = SPIN_US_DEFAULT;
	}
	if (options->mailbox_cap == 0) {
		options->mailbox_cap = MAILBOX_CAP_DEFAULT;
	}
}

/* 2,048 slots are the best for two workers; lanes grow with the square of the workers. */
static void build_lanes(struct rt_system *system)
{
	uint32_t n = system->thread_count;
	size_t bytes = (size_t)2 * n * n * sizeof(struct rt_lane);
	system->lanes = RT_MUST(aligned_alloc(RT_CACHELINE, bytes));
	memset(system->lanes, 0, bytes);
	for (uint32_t i = 0; i < 2 * n * n; i++) {
		uint32_t from = i / n % n;
		uint32_t to = i % n;
		struct rt_lane *lane = &system->lanes[i];
		system->threads[from]->lanes.out[to].lane[i / (n * n)] = lane;
		system->threads[to]->lanes.in[from][i / (n * n)] = lane;
		if (from != to) {
			rt_lane_init(lane, n <= 4 ? 2048 : 512);
		}
	}
}

static void build_thread(struct rt_system *system, uint32_t index)
{
	size_t bytes = (sizeof(struct rt_thread) + 127) & ~(size_t)127;
	struct rt_thread *thread = RT_MUST(aligned_alloc(128, bytes));
	memset(thread, 0, bytes);
	system->threads[index] = thread;
	thread->system = system;
	thread->index = index;
	thread->loop.armed_ms = UINT64_MAX;
	thread->loop.spin_ns = (uint64_t)system->options.spin_us * 1000;
	thread->cells.slabs =
		RT_MUST(calloc(RT_ACTORS_MAX / RT_SLAB_CELLS, sizeof(*thread->cells.slabs)));
}

struct rt_system *rt_system_build(
	const struct rt_system_options *options, const struct rt_ports *ports)
{
	struct rt_system *system = RT_MUST(calloc(1, sizeof(*system)));
	if (options != NULL) {
		system->options = *options;
	}
	fill_options(&system->options);
	system->ports = *ports;
	(void)uv_mutex_init(&system->mutex);
	(void)uv_cond_init(&system->idle);
	uint32_t count = system->options.threads;
	system->threads = RT_MUST(calloc(count, sizeof(struct rt_thread *)));
	system->thread_count = count;
	for (uint32_t i = 0; i < count; i++) {
		build_thread(system, i);
	}
	build_lanes(system);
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
	const struct rt_ports ports = {.now_ns = system_now_ns, .wake = rt_loop_wake};
	struct rt_system *system = rt_system_build(options, &ports);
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
			rt_err err = rt_errinfo_set(info, RT_E_NOMEM, "start worker %u: %s",
				(unsigned)i, uv_strerror(failed));
			rt_system_stop(system);
			return err;
		}
		thread->loop.threaded = true;
	}
	return RT_OK;
}

static void call_all(struct rt_system *system, uint32_t stopping)
{
	atomic_store_explicit(&system->stopping, stopping, memory_order_relaxed);
	for (uint32_t i = 0; i < system->thread_count; i++) {
		struct rt_thread *thread = system->threads[i];
		/* The release in the call is what publishes `stopping`. */
		if (thread->loop.threaded && rt_call_ring(&thread->call, RT_CALL_POST)) {
			rt_loop_wake(NULL, thread);
		}
	}
}

static bool is_parked(struct rt_thread *thread, uint64_t *epoch)
{
	bool parked = !thread->loop.threaded ||
		      atomic_load_explicit(&thread->call, memory_order_acquire) == RT_CALL_PARKED;
	*epoch = atomic_load_explicit(&thread->epoch, memory_order_relaxed);
	return parked;
}

/* True: every worker was found parked twice, and none has woken in between. So there was a moment
 * when all were parked, and since a worker publishes before it parks, nothing is on its way. */
static bool all_parked(struct rt_system *system)
{
	uint64_t first[RT_THREADS_MAX];
	uint64_t second;
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (!is_parked(system->threads[i], &first[i])) {
			return false;
		}
	}
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (!is_parked(system->threads[i], &second) || second != first[i]) {
			return false;
		}
	}
	return true;
}

static void wait_until_idle(struct rt_system *system)
{
	uint64_t end = uv_hrtime() + STOP_WAIT_NS;
	uv_mutex_lock(&system->mutex);
	while (!all_parked(system) && uv_hrtime() < end) {
		(void)uv_cond_timedwait(&system->idle, &system->mutex, STOP_LOOK_NS);
	}
	uv_mutex_unlock(&system->mutex);
}

/* What arrived after its worker left runs here: a post is always run. */
static void run_late_posts(struct rt_thread *thread)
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
	call_all(system, 1);
	wait_until_idle(system);
	call_all(system, 2);
	for (uint32_t i = 0; i < system->thread_count; i++) {
		if (system->threads[i]->loop.threaded) {
			uv_thread_join(&system->threads[i]->loop.handle);
			system->threads[i]->loop.threaded = false;
		}
	}
	for (uint32_t i = 0; i < system->thread_count; i++) {
		run_late_posts(system->threads[i]);
	}
}

/* ---- freeing ---- */

static void free_in_lane(struct rt_lane *lane)
{
	for (uint32_t at = lane->r_head; at != lane->w_tail; at++) {
		rt_envelope_drop(&lane->w_slots[at & lane->w_mask]);
	}
	rt_lane_done(lane);
}

static void free_thread(struct rt_thread *thread)
{
	rt_actor_bury_all(thread);
	for (uint32_t i = 0; i < thread->system->thread_count; i++) {
		struct rt_envelope *env = thread->lanes.out[i].owed_first;
		for (; env != NULL; env = env->next) {
			rt_envelope_drop(env);
		}
	}
	if (thread->loop.open) {
		rt_loop_close(thread);
	}
}

static void free_memory(struct rt_thread *thread)
{
	rt_envelope_pool_done(thread);
	rt_pending_done(thread);
	for (uint32_t i = 0; i < thread->cells.made; i += RT_SLAB_CELLS) {
		free(thread->cells.slabs[i / RT_SLAB_CELLS]);
	}
	free(thread->cells.slabs);
	free(thread);
}

void rt_system_free(struct rt_system *system)
{
	if (system == NULL) {
		return;
	}
	RT_ASSERT(system->state != RT_SYSTEM_RUNNING);
	uint32_t count = system->thread_count;
	for (uint32_t i = 0; i < count; i++) {
		run_late_posts(system->threads[i]);
	}
	for (uint32_t i = 0; i < count; i++) {
		free_thread(system->threads[i]);
	}
	for (uint32_t i = 0; i < 2 * count * count; i++) {
		free_in_lane(&system->lanes[i]);
	}
	for (uint32_t i = 0; i < count; i++) {
		free_memory(system->threads[i]);
	}
	free(system->lanes);
	free(system->threads);
	uv_cond_destroy(&system->idle);
	uv_mutex_destroy(&system->mutex);
	free(system);
}

/* ---- looking ---- */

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
	const struct rt_ports *ports = &thread->system->ports;
	return ports->now_ns(ports->arg) / 1000000;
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
