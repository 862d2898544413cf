/*
 * breaker.h - a circuit breaker: whether a request may begin, by how the last ones ended.
 *
 *   closed --TD_BREAKER_FAILURES in a row--> open --a pause--> one probe --fails--> a longer pause
 *      ^                                                           |
 *      +--------------------------- a response --------------------+
 *
 * Threads: one. The caller gives the time. All zero is closed.
 */
#ifndef CMD_TROUPED_EFFECTS_BREAKER_H
#define CMD_TROUPED_EFFECTS_BREAKER_H

#include <stdbool.h>
#include <stdint.h>

#define TD_BREAKER_FAILURES     5u
#define TD_BREAKER_PAUSE_MS     1000u
#define TD_BREAKER_PAUSE_MAX_MS 30000u

enum td_outcome {
	TD_OUTCOME_NOT_SENT, /* nothing was sent */
	TD_OUTCOME_HEALTHY,
	TD_OUTCOME_UNHEALTHY,  /* connected, but no answer, or one that asks to be left alone */
	TD_OUTCOME_UNREACHABLE /* no connection */
};

struct td_breaker {
	uint32_t failures;
	uint32_t pause_ms; /* 0: closed */
	uint64_t probe_ms; /* when the pause ends */
	const void *probe; /* the request that probes; NULL: none is in flight */
};

static inline bool td_breaker_is_open(const struct td_breaker *breaker)
{
	return breaker->pause_ms != 0;
}

bool td_breaker_admits(const struct td_breaker *breaker, uint64_t now_ms);
/* `request` only tells one request from another. */
void td_breaker_begin(struct td_breaker *breaker, const void *request);
/* Call it for every request that began. failed: the request counts as a failure. */
void td_breaker_end(struct td_breaker *breaker, const void *request, bool failed, uint64_t now_ms);
void td_breaker_close(struct td_breaker *breaker);

#endif
