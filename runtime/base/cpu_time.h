/* cpu_time.h - the CPU time of a thread, for background work that paces itself. */
#ifndef RUNTIME_BASE_CPU_TIME_H
#define RUNTIME_BASE_CPU_TIME_H

#include <stdint.h>
#include <time.h>

/* Returns the nanoseconds for which the calling thread has run. */
static inline uint64_t rt_cpu_time_ns(void)
{
	struct timespec time = {0};
	(void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
	return (uint64_t)time.tv_sec * 1000000000u + (uint64_t)time.tv_nsec;
}

#endif
