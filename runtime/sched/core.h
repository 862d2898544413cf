/*
 * core.h - the scheduler's private state, and the functions that its files share.
 *
 * A thread works in rounds: it fires due timers, runs posts, serves mailboxes and calls the flush
 * hook. A slice is a series of rounds between two polls of the event loop.
 *
 * Threads: of struct rt_thread only `park`, `posts` and `epoch` are shared with other threads.
 */
#ifndef RUNTIME_SCHED_CORE_H
#define RUNTIME_SCHED_CORE_H

#include <stdatomic.h>

#include "runtime/base/assert.h"
#include "runtime/base/random.h"
#include "runtime/sched/mailbox.h"
#include "runtime/sched/park.h"
#include "runtime/sched/thread.h"
#include "runtime/sched/wake.h"

#define RT_THREADS_MAX 62u

/* The source of monotonic time, which the simulator replaces. */
struct rt_time_source {
	uint64_t (*now_ns)(void *arg);
	void *arg;
};

/* The work that a thread has accepted, and the state of the current slice. */
struct rt_run {
	TAILQ_HEAD(, rt_mailbox) queue; /* the run queue: mailboxes that wait to be served */
	struct rt_mailbox *current;     /* the mailbox that is being served, or NULL */
	struct rt_post *posts_first, *posts_last; /* posts taken from `posts`, oldest first */
	/* passes over the posts and mailboxes since `hook`, the flush callback, last ran */
	uint32_t rounds;
	bool in_slice;
	uint64_t now_ms; /* the cached time, valid while in_slice */
	void (*hook)(struct rt_thread *thread, void *arg);
	void *hook_arg;
};

struct rt_timers {
	struct rt_timer *first; /* the root of the heap: the timer that is due first */
	/* The number of timer starts so far. Timers with equal deadlines fire in start order. */
	uint64_t order;
};

struct rt_loop {
	bool parked;
	bool open;         /* `uv` is initialized; never true in a simulation */
	bool threaded;     /* `handle` has been started and not yet joined */
	uint64_t armed_ms; /* the deadline that `wakeup` is set for, or UINT64_MAX */
	uv_loop_t uv;
	struct rt_wake wake;
	/* active unless the thread sleeps for lack of work; its callback runs the thread's pending
	 * work, one slice at a time */
	uv_idle_t idle;
	uv_prepare_t prepare;
	uv_timer_t wakeup;
	uv_thread_t handle;
};

struct rt_thread {
	alignas(128) _Atomic uint32_t park;           /* see park.h */
	alignas(128) _Atomic(struct rt_post *) posts; /* incoming posts, newest first */
	/* Counts the thread's attempts to go to sleep, so that rt_system_stop can tell one long
	 * sleep from two sleeps with work in between. */
	alignas(128) _Atomic uint64_t epoch;

	alignas(128) struct rt_system *system;
	void *data;
	uint32_t index;
	struct rt_run run;
	struct rt_timers timers;
	/* in a simulation, randomizes how many mailboxes and messages are served in a row;
	 * otherwise NULL */
	struct rt_random *chaos;
	struct rt_loop loop;
};

enum rt_system_state {
	RT_SYSTEM_NEW,
	RT_SYSTEM_RUNNING,
	RT_SYSTEM_STOPPED
};

/* What rt_system_stop asks of the threads. */
enum rt_stop_phase {
	RT_STOP_NONE,
	/* each thread signals the condition variable rt_system.idle before it goes to sleep */
	RT_STOP_DRAIN,
	RT_STOP_EXIT /* leave the event loop */
};

struct rt_system {
	struct rt_time_source time;
	enum rt_system_state state;
	uint32_t thread_count;
	struct rt_thread *threads[RT_THREADS_MAX];
	_Atomic uint32_t stopping; /* an enum rt_stop_phase */
	uv_mutex_t mutex;
	uv_cond_t idle;
};

extern _Thread_local struct rt_thread *rt_thread_current;

/* Creates a system without event loops, which is all that the simulator needs. */
struct rt_system *rt_system_build(
	const struct rt_system_options *options, struct rt_time_source time);

rt_err rt_loop_open(struct rt_thread *thread, struct rt_errinfo *info);
/* The main function of a thread; `arg` is its struct rt_thread. */
void rt_loop_run(void *arg);
void rt_loop_close(struct rt_thread *thread);
/* Makes the thread look at its posts, and wakes it if it is parked. Any thread may call this. */
void rt_loop_notify(struct rt_thread *thread);

/* Runs a slice of the thread's work: one scheduler round, and further rounds for about budget_ns
 * while mailboxes have messages. A slice makes no system call of its own, and reads the time only
 * from the rt_system's time source. */
void rt_slice(struct rt_thread *thread, uint64_t budget_ns);
/* Returns true if the thread has no waiting mailbox message, post (a task queued for the thread) or
 * wake-up from rt_loop_notify. Timers are not considered. */
bool rt_slice_is_idle(const struct rt_thread *thread);

/* Serves one round's share of the run queue. Returns false if the run queue was empty. */
bool rt_mailboxes_run(struct rt_thread *thread);

/* Moves the incoming posts to the end of the thread's own list. */
void rt_posts_take(struct rt_thread *thread);
/* Runs up to `most` of the posts (callbacks sent to this thread) that rt_posts_take has collected.
 * Returns false if there were none. */
bool rt_posts_run(struct rt_thread *thread, uint32_t most);

/* Fires the timers that are due. Returns false if none was due. */
bool rt_timers_fire(struct rt_thread *thread);
/* Returns the deadline of the next timer, or UINT64_MAX if no timer is running. */
uint64_t rt_timers_next_ms(const struct rt_thread *thread);

/* Returns `limit`, or in a simulation a random number from 1 to `limit`. */
static inline uint32_t rt_slice_limit(struct rt_thread *thread, uint32_t limit)
{
	bool simulated = __builtin_expect(thread->chaos != NULL, 0);
	return simulated ? 1 + rt_random_below(thread->chaos, limit) : limit;
}

/* Returns true if the caller may touch the thread's state: the caller runs on that thread, or the
 * thread is not running and the caller is no rt_thread (set-up, tear-down, tests). */
static inline bool rt_is_owner(const struct rt_thread *thread)
{
	return rt_thread_current == thread || (rt_thread_current == NULL && !thread->loop.threaded);
}

#endif
