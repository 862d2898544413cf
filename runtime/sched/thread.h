/*
 * thread.h - the node's worker threads: one libuv loop each, actors pinned to one of them, and the
 * door for threads that are not workers.
 *
 * Threads: rt_system_* anywhere; rt_thread_* on that worker unless said otherwise.
 * Order:   posts of one thread to one worker run in order.
 * Limits:  none for posts: they are completions of work that was itself bounded.
 */
#ifndef RUNTIME_SCHED_THREAD_H
#define RUNTIME_SCHED_THREAD_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "runtime/base/err.h"

struct rt_system;
struct rt_thread;

#define RT_SPIN_NONE UINT32_MAX

struct rt_system_options {
	uint32_t threads; /* 0: one less than the cores, at least one */
	uint32_t spin_us; /* before a worker blocks in its loop; 0: 20; RT_SPIN_NONE: not at all */
	uint32_t mailbox_cap; /* default per actor; 0: 1024 */
};

RT_NODISCARD rt_err rt_system_new(
	const struct rt_system_options *options, struct rt_system **out, struct rt_errinfo *info);
RT_NODISCARD rt_err rt_system_start(struct rt_system *system, struct rt_errinfo *info);
/* Waits until no worker has anything to run (2 s at most), then every worker stops its actors and
 * leaves its loop, and is joined. Posts that come later run on the caller's thread, here or in
 * rt_system_free. Idempotent. Not on a worker. */
void rt_system_stop(struct rt_system *system);
void rt_system_free(struct rt_system *system); /* not running; NULL is a no-op */
uint32_t rt_system_thread_count(const struct rt_system *system);
struct rt_thread *rt_system_thread(struct rt_system *system, uint32_t index);

/* Intrusive: the post must stay alive until run is called. A chain (next) is posted at once. */
struct rt_post {
	struct rt_post *next;
	void (*run)(struct rt_thread *thread, struct rt_post *post);
};
void rt_thread_post(struct rt_thread *thread, struct rt_post *post); /* any thread */

struct rt_system *rt_thread_system(struct rt_thread *thread);
uint32_t rt_thread_index(const struct rt_thread *thread);
uint64_t rt_thread_now_ms(struct rt_thread *thread);   /* monotonic, cached per slice */
uint64_t rt_thread_clock_ms(struct rt_thread *thread); /* the same clock, read now */
/* For descriptors that are served on its thread; also before it starts. Their callbacks may post and
 * start timers. */
uv_loop_t *rt_thread_loop(struct rt_thread *thread);
/* From such a callback, of which there may be thousands in a row: timers, posts and actors have a
 * slice now. Inside a slice it does nothing. */
void rt_thread_yield(struct rt_thread *thread);
/* The worker running on this thread, or NULL. */
struct rt_thread *rt_thread_self(void);
/* One pointer for the layer above (the shard region). */
void rt_thread_set_data(struct rt_thread *thread, void *data);
void *rt_thread_data(struct rt_thread *thread);
/* Called when posts or actors ran and nothing more waits, or some rounds of them were done; always
 * before the worker parks. Where records of the turn are proposed as one batch. */
void rt_thread_set_flush_hook(
	struct rt_thread *thread, void (*hook)(struct rt_thread *thread, void *arg), void *arg);

/* One-shot timers in milliseconds, intrusive, on the owning worker. Start moves a running one. */
struct rt_timer {
	struct rt_timer *child, *next, *prev; /* in the heap; prev of a first child is its parent */
	uint64_t due_ms, order;
	uint32_t place;
	void (*fire)(struct rt_thread *thread, struct rt_timer *timer);
};
void rt_timer_init(struct rt_timer *timer, void (*fire)(struct rt_thread *, struct rt_timer *));
void rt_timer_start(struct rt_thread *thread, struct rt_timer *timer, uint64_t after_ms);
void rt_timer_stop(struct rt_thread *thread, struct rt_timer *timer);

#endif
