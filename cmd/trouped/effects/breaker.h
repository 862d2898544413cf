/*
 * breaker.h - whether a request to a destination may begin, by what the last ones have shown.
 *
 *   closed --TD_BREAKER_FAILURES in a row--> open --a pause--> one probe --fails--> a longer pause
 *      ^                                                           |
 *      +------------------------- any sign of life ----------------+
 *
 * What fails behind a connection may be the fault of one URL. That does not count while another URL
 * does well, keeps no other URL from being the probe at once, and leaves the others a quarter of the
 * limit.
 *
 * Threads: one. Time is given, and URLs as hashes that are not 0. All zero is closed.
 */
#ifndef CMD_TROUPED_EFFECTS_BREAKER_H
#define CMD_TROUPED_EFFECTS_BREAKER_H

#include <stdbool.h>
#include <stdint.h>

#define TD_BREAKER_FAILURES     5u
#define TD_BREAKER_PAUSE_MS     1000u
#define TD_BREAKER_PAUSE_MAX_MS 30000u
#define TD_BREAKER_WELL_MS      60000u /* how long a URL that did well speaks for its host */

enum td_sign {
	TD_SIGN_NONE, /* nothing was sent */
	TD_SIGN_WELL,
	TD_SIGN_UNWELL,   /* connected, but no answer, or one that asks to be left alone */
	TD_SIGN_UNREACHED /* no connection */
};

struct td_breaker {
	uint32_t under_way, failures;
	uint32_t pause_ms; /* 0: closed */
	uint64_t probe_ms; /* when the pause ends */
	bool probing;
	uint64_t bad_url;  /* that was unwell last; 0: none, or the host as such fails */
	uint64_t good_url; /* that did well last; 0: none */
	uint64_t good_ms;
};

static inline bool td_breaker_is_open(const struct td_breaker *breaker)
{
	return breaker->pause_ms != 0;
}

/* limit: of requests under way. */
bool td_breaker_admits(
	const struct td_breaker *breaker, uint64_t url, uint32_t limit, uint64_t now_ms);
/* True: the request is a probe, which end is to be told. */
bool td_breaker_begin(struct td_breaker *breaker);
void td_breaker_end(
	struct td_breaker *breaker, bool probe, uint64_t url, enum td_sign sign, uint64_t now_ms);

#endif
