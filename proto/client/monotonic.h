/*
 * monotonic.h - monotonic time for clients. nng uses the wall clock, so setting the system time
 * back by an hour would prolong every call by an hour, and setting it forward would expire all
 * calls.
 */
#ifndef PROTO_CLIENT_MONOTONIC_H
#define PROTO_CLIENT_MONOTONIC_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

static inline uint64_t pr_now_ms(void)
{
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Initializes a mutex, and a condition variable whose timed waits use the monotonic clock. */
static inline void pr_wait_init(pthread_mutex_t *lock, pthread_cond_t *wake)
{
	pthread_condattr_t attr;
	pthread_mutex_init(lock, NULL);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(wake, &attr);
	pthread_condattr_destroy(&attr);
}

/* Returns the time `ms` from now, for pthread_cond_timedwait on a condition variable from
 * pr_wait_init. */
static inline struct timespec pr_wait_until(uint64_t ms)
{
	struct timespec at;
	clock_gettime(CLOCK_MONOTONIC, &at);
	at.tv_sec += (time_t)(ms / 1000);
	at.tv_nsec += (long)(ms % 1000) * 1000000;
	if (at.tv_nsec >= 1000000000) {
		at.tv_sec++;
		at.tv_nsec -= 1000000000;
	}
	return at;
}

/* Waits once, for at most `ms`, on a condition variable from pr_wait_init. */
static inline void pr_wait_ms(pthread_cond_t *wake, pthread_mutex_t *lock, uint64_t ms)
{
	const struct timespec until = pr_wait_until(ms);
	(void)pthread_cond_timedwait(wake, lock, &until);
}

/* Returns the backoff that follows pause_ms: it starts at 10 ms and doubles up to 1 s. */
static inline uint64_t pr_next_backoff_ms(uint64_t pause_ms)
{
	return pause_ms == 0 ? 10 : pause_ms < 500 ? pause_ms * 2 : 1000;
}

#endif
