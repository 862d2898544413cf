/*
 * background.h - a background thread, with the lock and the condition variable that it waits on.
 * The owner may use both for its own fields too.
 *
 * Threads: init, start, stop and done belong to the owner's thread, and sleep to the background
 *          thread. The caller of these functions must not hold the lock.
 */
#ifndef RUNTIME_BASE_BACKGROUND_H
#define RUNTIME_BASE_BACKGROUND_H

#include <uv.h>

struct rt_background {
	uv_mutex_t lock;
	uv_cond_t wake;
	_Atomic bool stopping; /* set under the lock; may be read without it */
	bool running;
	uv_thread_t thread;
};

void rt_background_init(struct rt_background *background);
void rt_background_done(struct rt_background *background);
/* Starts the thread, unless it is running. Returns false if no thread can be created. */
bool rt_background_start(struct rt_background *background, void (*run)(void *arg), void *arg);
/* Sets `stopping` and wakes the thread, but does not wait for it. */
void rt_background_interrupt(struct rt_background *background);
/* Interrupts the thread, and waits until it has ended if it is running. */
void rt_background_stop(struct rt_background *background);
/* Sleeps for `ns`, if that is positive. Returns false, at once, if the thread must stop. */
bool rt_background_sleep(struct rt_background *background, int64_t ns);

#endif
