/* backoff.h - computes the delays of an exponential backoff, in milliseconds. */
#ifndef RUNTIME_BASE_BACKOFF_H
#define RUNTIME_BASE_BACKOFF_H

#include <stdint.h>

/* Returns the delay before a retry that follows `retries` earlier ones: first_ms, doubled for each
 * of them, but at most max_ms. */
static inline uint32_t rt_backoff_ms(uint32_t retries, uint32_t first_ms, uint32_t max_ms)
{
	uint64_t delay_ms = (uint64_t)first_ms << (retries < 32 ? retries : 32);
	return delay_ms < max_ms ? (uint32_t)delay_ms : max_ms;
}

/* Returns the delay that follows last_ms: first_ms if last_ms is 0, and otherwise twice last_ms,
 * but at most max_ms. */
static inline uint32_t rt_backoff_next_ms(uint32_t last_ms, uint32_t first_ms, uint32_t max_ms)
{
	return last_ms == 0 ? first_ms : rt_backoff_ms(1, last_ms, max_ms);
}

#endif
