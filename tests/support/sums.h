/*
 * sums.h - a projection of accounts that a test can make fail or run slowly. For each account, it
 * stores the sum of the deposits and the number of events.
 */
#ifndef TESTS_SUPPORT_SUMS_H
#define TESTS_SUPPORT_SUMS_H

#include <stdatomic.h>

#include "tests/support/readbed.h"

extern _Atomic bool sums_poisoned;     /* deposits with the reference "poison" fail */
extern _Atomic uint32_t sums_tries;    /* of such */
extern _Atomic uint32_t sums_pause_ms; /* of "slow", at each event */

/* Queries: "all" (sum, events, accounts), "wrong" (accounts whose events were doubled or lost). */
extern const struct troupe_projection sums_projection; /* "sums" */
extern const struct troupe_projection sums_second;     /* "sums", version 2 */
extern const struct troupe_projection sums_strict;     /* "strict": stops at a poison event */
extern const struct troupe_projection sums_slow;       /* "slow" */
extern const struct troupe_projection sums_tagged;     /* "tagged": events with a tag none has */

/* What the view has when it has everything there is. */
void sums_check(struct readbed *bed, const char *name, int64_t sum, int64_t events);

#endif
