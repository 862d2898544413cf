/*
 * fair_share.h - divides a shared capacity, such as the catalog or the worker sessions, among
 * tokens.
 *
 * A token may take more while it holds less than three times what is still free. So the first token
 * gets at most three quarters, the next one three quarters of the rest, and so on. Many tokens that
 * each use little can still fill nearly the whole capacity.
 */
#ifndef ACTORS_CALL_FAIR_SHARE_H
#define ACTORS_CALL_FAIR_SHARE_H

#include <stdint.h>

/* Returns the most that a token may hold, given what the other tokens use. `held` is the token's
 * own usage, and `used` is the total including `held`. The token may take more if `held` is below
 * the result. */
static inline uint64_t ac_fair_share(uint64_t held, uint64_t used, uint64_t capacity)
{
	uint64_t others = used - held;
	return others < capacity ? ((capacity - others) * 3 + 3) / 4 : 0;
}

#endif
