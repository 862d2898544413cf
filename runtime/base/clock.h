/*
 * clock.h - the monotonic clock and the wall clock.
 *
 * Code that runs in a simulator is handed the time by its caller, and never calls these functions.
 */
#ifndef RUNTIME_BASE_CLOCK_H
#define RUNTIME_BASE_CLOCK_H

#include <stdint.h>
#include <uv.h>

#define RT_NS_PER_MS UINT64_C(1000000)

/* Returns monotonic nanoseconds since an arbitrary origin, for durations and deadlines. The clock
 * keeps running while the machine is suspended, because other nodes cannot tell a suspended node
 * from a stalled one. */
uint64_t rt_clock_now_ns(void);

static inline uint64_t rt_clock_now_ms(void)
{
	return rt_clock_now_ns() / RT_NS_PER_MS;
}

/* Returns milliseconds since 1970 UTC. This clock can jump, so use it for display and for
 * timestamps in records, never for deadlines. */
static inline uint64_t rt_clock_wall_ms(void)
{
	uv_timeval64_t now = {0};
	(void)uv_gettimeofday(&now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_usec / 1000;
}

#endif
