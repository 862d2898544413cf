/*
 * fair_share.h - how tokens divide a capacity that they all draw on, such as the catalog or the sessions.
 *
 * A token may take more while it holds less than three times what is free. So one token gets three
 * quarters at most, the next one three quarters of the rest, and so on; many tokens with little
 * each can still use nearly all of it.
 */
#ifndef ACTORS_CONTRACT_FAIR_SHARE_H
#define ACTORS_CONTRACT_FAIR_SHARE_H

#include <stdint.h>

/* Returns the most that a token may hold while the others keep what they have. `used` includes
 * `held`. The token may take more if `held` is less. */
static inline uint64_t ac_fair_share(uint64_t held, uint64_t used, uint64_t capacity)
{
	uint64_t others = used - held;
	return others < capacity ? ((capacity - others) * 3 + 3) / 4 : 0;
}

#endif
