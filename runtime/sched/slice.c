/*
 * slice.c - runs a thread's timers, posts, mailboxes and flush hook, in rounds.
 *
 * Nothing here depends on the event loop, so the simulator runs this code unchanged.
 */
#include "runtime/sched/core.h"

#define ROUND_POSTS  256u /* most posted callbacks that run in one round of the scheduler */
/* most scheduler rounds for which the flush hook (rt_thread_set_flush_hook) is postponed while more
 * work waits */
#define FLUSH_ROUNDS 5u

bool rt_slice_is_idle(const struct rt_thread *thread)
{
	return TAILQ_EMPTY(&thread->run.queue) && thread->run.posts_first == NULL &&
	       atomic_load_explicit(&thread->park, memory_order_relaxed) == 0;
}

static uint64_t slice_update_time(struct rt_thread *thread)
{
	const struct rt_time_source *time = &thread->system->time;
	uint64_t now_ns = time->now_ns(time->arg);
	thread->run.now_ms = now_ns / 1000000;
	return now_ns;
}

/* Runs the flush hook, with which a node proposes its accumulated records to Raft. While more work
 * waits, the hook is postponed for a few rounds. It then makes fewer and larger writes and frames,
 * which raises a busy machine's command throughput by a fifth. */
static void slice_flush_if_due(struct rt_thread *thread)
{
	uint32_t most = rt_slice_limit(thread, FLUSH_ROUNDS);
	if (++thread->run.rounds >= most || rt_slice_is_idle(thread)) {
		thread->run.rounds = 0;
		thread->run.hook(thread, thread->run.hook_arg);
	}
}

static void slice_run_round(struct rt_thread *thread)
{
	if (rt_park_take(&thread->park)) {
		rt_posts_take(thread);
	}
	bool ran = rt_timers_fire(thread);
	ran |= rt_posts_run(thread, ROUND_POSTS);
	ran |= rt_mailboxes_run(thread);
	if ((ran || thread->run.rounds > 0) && thread->run.hook != NULL) {
		slice_flush_if_due(thread);
	}
}

void rt_slice(struct rt_thread *thread, uint64_t budget_ns)
{
	struct rt_thread *outer = rt_thread_current;
	rt_thread_current = thread;
	thread->run.in_slice = true;
	uint64_t end = slice_update_time(thread) + budget_ns;
	do {
		slice_run_round(thread);
	} while (!TAILQ_EMPTY(&thread->run.queue) && slice_update_time(thread) < end);
	thread->run.in_slice = false;
	rt_thread_current = outer;
}
