/*
 * wake.h - how another thread wakes a libuv loop.
 *
 * uv_async_t does that too, but the woken thread spins until the sender is back from the kernel.
 * Where both share a core that is for ever: 50 us, and a tenth of a worker's time under load.
 *
 * Threads: send from any until close; the rest on the loop's thread, or while that does not run.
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

/* woken runs on the loop, once for one or several sends. 0, or an error of libuv. */
int rt_wake_open(struct rt_wake *wake, uv_loop_t *loop, void (*woken)(void *arg), void *arg);
void rt_wake_send(struct rt_wake *wake);
/* The loop has to run once more. Nothing to do where open failed. */
void rt_wake_close(struct rt_wake *wake);

#endif
