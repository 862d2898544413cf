/*
 * coin.h - an aggregate for feed tests. Each Deposit (from account.proto) emits one to three
 * events, and each event's tags are derived from its amount.
 */
#ifndef TESTS_SUPPORT_COIN_H
#define TESTS_SUPPORT_COIN_H

#include <troupe/aggregate.h>

extern const struct troupe_aggregate coin_aggregate, chip_aggregate; /* the same twice */

/* An event of this amount has the tag. "even", and "m0" to "m6": the rest by 7. */
bool coin_has_tag(int64_t amount, const char *tag);

#endif
