/*
 * circuit_breaker.h - a circuit breaker: decides whether a request may start, from how the last
 * requests ended.
 *
 *   closed --TD_BREAKER_FAILURES in a row--> open --backoff--> one probe --fails--> longer backoff
 *      ^                                                           |
 *      +--------------------------- a response --------------------+
 *
 * Threads:  one. The caller passes the time. A zeroed breaker is closed.
 */
#ifndef CMD_TROUPED_EFFECTS_CIRCUIT_BREAKER_H
#define CMD_TROUPED_EFFECTS_CIRCUIT_BREAKER_H

#include <stdbool.h>
#include <stdint.h>

#define TD_BREAKER_FAILURES     5u
#define TD_BREAKER_PAUSE_MS     1000u
#define TD_BREAKER_PAUSE_MAX_MS 30000u

enum td_outcome {
	TD_OUTCOME_NOT_SENT, /* no request was sent */
	TD_OUTCOME_HEALTHY,
	/* Connected, but got no response, or a status that signals overload. */
	TD_OUTCOME_UNHEALTHY,
	TD_OUTCOME_UNREACHABLE /* could not connect */
};

struct td_breaker {
	uint32_t failures;
	uint32_t pause_ms; /* the current backoff; 0 if the breaker is closed */
	uint64_t probe_ms; /* when the backoff ends and a probe may start */
	const void *probe; /* the probe request; NULL if none is in flight */
};

static inline bool td_breaker_is_open(const struct td_breaker *breaker)
{
	return breaker->pause_ms != 0;
}

bool td_breaker_admits(const struct td_breaker *breaker, uint64_t now_ms);
/* Records that a request starts; if the breaker is open, that request is the probe. `request`
 * serves only as an identity. */
void td_breaker_begin(struct td_breaker *breaker, const void *request);
/* Records that a request has ended, and whether it counts as a failure. Call it for every request
 * that was started. */
void td_breaker_end(struct td_breaker *breaker, const void *request, bool failed, uint64_t now_ms);
void td_breaker_close(struct td_breaker *breaker);

#endif
