/* clock.c - reads the monotonic clock. */
#include "runtime/base/clock.h"

#include <time.h>

uint64_t rt_clock_now_ns(void)
{
#ifdef CLOCK_BOOTTIME
	struct timespec now;
	/* CLOCK_MONOTONIC stops while the machine is suspended, which would extend every lease. */
	if (clock_gettime(CLOCK_BOOTTIME, &now) == 0) {
		return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
	}
#endif
	return uv_hrtime();
}
