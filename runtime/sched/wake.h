/*
 * wake.h - lets another thread wake a libuv loop.
 *
 * uv_async_t does the same, but there the woken thread spins until the sender has returned from the
 * kernel. If both threads share a core, that takes 50 us, or a tenth of a thread's time under load.
 *
 * Threads: any thread may call rt_wake_send until rt_wake_close. The other functions are called on
 *          the loop's thread, or while the loop does not run.
 */
#ifndef RUNTIME_SCHED_WAKE_H
#define RUNTIME_SCHED_WAKE_H

#include <uv.h>

struct rt_wake {
	uv_poll_t poll;
	int fd;
	void (*woken)(void *arg);
	void *arg;
};

/* Registers with the loop, which will call `woken` once for one or several calls of rt_wake_send.
 * Returns 0, or a libuv error code. */
int rt_wake_open(struct rt_wake *wake, uv_loop_t *loop, void (*woken)(void *arg), void *arg);
void rt_wake_send(struct rt_wake *wake);
/* Starts to close the handle; the loop must run once more to finish closing it. Does nothing if
 * rt_wake_open failed. */
void rt_wake_close(struct rt_wake *wake);

#endif
