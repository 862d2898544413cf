/* circuit_breaker.c - the state changes of a circuit breaker, with exponential backoff between
 * probes. */
#include "cmd/trouped/effects/circuit_breaker.h"

#include <stddef.h>

#include "runtime/base/backoff.h"

bool td_breaker_admits(const struct td_breaker *breaker, uint64_t now_ms)
{
	return !td_breaker_is_open(breaker) ||
	       (breaker->probe == NULL && now_ms >= breaker->probe_ms);
}

void td_breaker_begin(struct td_breaker *breaker, const void *request)
{
	if (td_breaker_is_open(breaker)) {
		breaker->probe = request;
	}
}

/* Requests that were in flight when the breaker opened do not lengthen the backoff. */
void td_breaker_end(struct td_breaker *breaker, const void *request, bool failed, uint64_t now_ms)
{
	bool probe = breaker->probe == request;
	breaker->probe = probe ? NULL : breaker->probe;
	if (failed && !td_breaker_is_open(breaker) && ++breaker->failures >= TD_BREAKER_FAILURES) {
		breaker->pause_ms = TD_BREAKER_PAUSE_MS;
	} else if (failed && probe) {
		breaker->pause_ms = rt_backoff_ms(1, breaker->pause_ms, TD_BREAKER_PAUSE_MAX_MS);
	} else {
		return;
	}
	breaker->probe_ms = now_ms + breaker->pause_ms;
}

void td_breaker_close(struct td_breaker *breaker)
{
	*breaker = (struct td_breaker){0};
}
