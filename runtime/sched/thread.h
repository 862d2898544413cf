/*
 * thread.h - a set of threads that each run a libuv event loop, with posts and timers.
 *
 * A node runs its shards on such threads. Each piece of state belongs to one thread, so it needs no
 * lock. Any other thread reaches that state by a post: a callback that runs on the owning thread.
 *
 * An idle thread sleeps until wake.h wakes it, because a sync takes longer than any useful spin.
 *
 * Threads: rt_system_* may be called from any thread. rt_thread_* and rt_timer_* must be called on
 *          the given thread, unless their comment says otherwise.
 * Order:   the posts from one thread to one rt_thread run in the order in which they were made.
 * Limits:  the queue of posts has no bound, since posts complete work that was itself bounded.
 */
#ifndef RUNTIME_SCHED_THREAD_H
#define RUNTIME_SCHED_THREAD_H

#include <stdint.h>
#include <uv.h>

#include "runtime/base/err.h"

struct rt_system; /* a set of threads that are started and stopped together */
struct rt_thread;

struct rt_system_options {
	/* The number of threads; more than 62 count as 62. 0 means one less than the number of
	 * cores, but at least one. */
	uint32_t threads;
};

/* Creates the event loops, but does not start the threads. `options` may be NULL for the defaults.
 * Returns RT_E_IO if a loop cannot be created. */
rt_err rt_system_new(
	const struct rt_system_options *options, struct rt_system **out, struct rt_errinfo *info);
/* Starts the threads. Returns RT_E_NOMEM, with the system stopped, if one cannot be created. */
rt_err rt_system_start(struct rt_system *system, struct rt_errinfo *info);
/* Waits until all threads are idle, for at most 2 s, then ends their loops and joins them. Posts
 * that arrive too late for their thread run on the caller's thread, here or in rt_system_free. A
 * second call does nothing. Must not be called on an rt_thread. */
void rt_system_stop(struct rt_system *system);
/* Frees a system that was stopped or never started. Does nothing if system is NULL. */
void rt_system_free(struct rt_system *system);
uint32_t rt_system_thread_count(const struct rt_system *system);
struct rt_thread *rt_system_thread(struct rt_system *system, uint32_t index);

/* A callback that is to run on a given thread. The caller embeds the post in its own struct and
 * keeps the post alive until `run` is called. `run` may free the post or post it again. */
struct rt_post {
	struct rt_post *next; /* NULL, or further posts that are posted together with this one */
	void (*run)(struct rt_thread *thread, struct rt_post *post);
};
/* Queues a post, or a chain of posts, to run once on `thread`. Any thread may call this function,
 * and it never fails. */
void rt_thread_post(struct rt_thread *thread, struct rt_post *post);

struct rt_system *rt_thread_system(struct rt_thread *thread);
uint32_t rt_thread_index(const struct rt_thread *thread);
/* Returns monotonic time in milliseconds. Inside a post, timer or mailbox handler the value is
 * cached from the start of the scheduler's current round, which saves reading the clock. */
uint64_t rt_thread_now_ms(struct rt_thread *thread);
/* Returns the same monotonic time as rt_thread_now_ms, but always reads the clock. */
uint64_t rt_thread_clock_ms(struct rt_thread *thread);
/* Returns the thread's libuv loop, to which descriptors may be added, also before the thread
 * starts. The callbacks of those descriptors may post and start timers. */
uv_loop_t *rt_thread_loop(struct rt_thread *thread);
/* Lets timers, posts and mailboxes run now. Call it from the callback of a descriptor, since libuv
 * may run thousands of those in a row. Does nothing inside a post, timer or mailbox handler. */
void rt_thread_yield(struct rt_thread *thread);
/* Returns the rt_thread that the caller runs on, or NULL if the caller is some other thread. */
struct rt_thread *rt_thread_self(void);
/* Stores one pointer with the thread, for rt_thread_data. A node keeps the thread's region (its set
 * of shards) there. */
void rt_thread_set_data(struct rt_thread *thread, void *data);
void *rt_thread_data(struct rt_thread *thread);
/* Sets a function that the thread calls after timers, posts or mailboxes have run: as soon as no
 * more work waits, after at most five rounds of work, and always before the thread sleeps. A node
 * uses the hook to propose all records that have accumulated to Raft as one batch. */
void rt_thread_set_flush_hook(
	struct rt_thread *thread, void (*hook)(struct rt_thread *thread, void *arg), void *arg);

/* A one-shot timer with a resolution of a millisecond. The caller embeds the timer in its own
 * struct and uses it on one thread only. */
struct rt_timer {
	/* Links of the thread's pairing heap. The `prev` of a first child is its parent. */
	struct rt_timer *child, *next, *prev;
	uint64_t due_ms, order;
	uint32_t place; /* 0 if the timer is not running */
	void (*fire)(struct rt_thread *thread, struct rt_timer *timer);
};
void rt_timer_init(struct rt_timer *timer, void (*fire)(struct rt_thread *, struct rt_timer *));
/* Makes the timer fire once, after_ms from now. A timer that is running gets the new deadline. */
void rt_timer_start(struct rt_thread *thread, struct rt_timer *timer, uint64_t after_ms);
/* Cancels the timer. Does nothing if the timer is not running. */
void rt_timer_stop(struct rt_thread *thread, struct rt_timer *timer);

#endif
