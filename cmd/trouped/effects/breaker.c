#include "cmd/trouped/effects/breaker.h"

#include "runtime/base/assert.h"

bool td_breaker_admits(
	const struct td_breaker *breaker, uint64_t url, uint32_t limit, uint64_t now_ms)
{
	if (breaker->under_way >= (url == breaker->bad_url ? limit - limit / 4 : limit)) {
		return false;
	}
	bool other = breaker->bad_url != 0 && url != breaker->bad_url;
	return !td_breaker_is_open(breaker) ||
	       (!breaker->probing && (now_ms >= breaker->probe_ms || other));
}

bool td_breaker_begin(struct td_breaker *breaker)
{
	bool probe = td_breaker_is_open(breaker);
	breaker->under_way++;
	breaker->probing = breaker->probing || probe;
	return probe;
}

/* Requests that were under way when it opened make the pause no longer. */
static void breaker_fail(struct td_breaker *breaker, bool probe, uint64_t now_ms)
{
	if (!td_breaker_is_open(breaker) && ++breaker->failures >= TD_BREAKER_FAILURES) {
		breaker->pause_ms = TD_BREAKER_PAUSE_MS;
	} else if (td_breaker_is_open(breaker) && probe) {
		breaker->pause_ms = breaker->pause_ms < TD_BREAKER_PAUSE_MAX_MS / 2
					    ? breaker->pause_ms * 2
					    : TD_BREAKER_PAUSE_MAX_MS;
	} else {
		return;
	}
	breaker->probe_ms = now_ms + breaker->pause_ms;
}

void td_breaker_end(
	struct td_breaker *breaker, bool probe, uint64_t url, enum td_sign sign, uint64_t now_ms)
{
	RT_ASSERT(breaker->under_way > 0);
	breaker->under_way--;
	breaker->probing = breaker->probing && !probe;
	if (sign == TD_SIGN_WELL) {
		breaker->failures = breaker->pause_ms = 0;
		breaker->bad_url = breaker->bad_url == url ? 0 : breaker->bad_url;
		breaker->good_url = url;
		breaker->good_ms = now_ms;
	} else if (sign == TD_SIGN_UNREACHED) {
		breaker->bad_url = breaker->good_url = 0;
		breaker_fail(breaker, probe, now_ms);
	} else if (sign == TD_SIGN_UNWELL) {
		/* A second URL that fails as the probe shows that it is the host. */
		breaker->bad_url = probe && url != breaker->bad_url ? 0 : url;
		if (breaker->good_url == url || now_ms - breaker->good_ms >= TD_BREAKER_WELL_MS) {
			breaker->good_url = 0;
		}
		if (breaker->good_url == 0) {
			breaker_fail(breaker, probe, now_ms);
		}
	}
}
