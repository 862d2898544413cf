/*
 * monotonic.h - the time by which clients wait: a clock that nobody sets. nng's is the one on the wall,
 * so an hour that is set back would be an hour more for each call, and one forward would end them
 * all.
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

/* A condition whose waits end by that clock. */
static inline void pr_wait_init(pthread_mutex_t *lock, pthread_cond_t *wake)
{
	pthread_condattr_t attr;
	pthread_mutex_init(lock, NULL);
	pthread_condattr_init(&attr);
	pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
	pthread_cond_init(wake, &attr);
	pthread_condattr_destroy(&attr);
}

/* For pthread_cond_timedwait on a condition that was made so. */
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

/* The next pause after one that was in vain: 10 ms, doubling, at most 1 s. */
static inline uint64_t pr_next_backoff_ms(uint64_t pause_ms)
{
	return pause_ms == 0 ? 10 : pause_ms < 500 ? pause_ms * 2 : 1000;
}

#endif
