/* clock_skip.c - keeps the total time by which a test has moved the node's clock forward. */
#include "runtime/base/clock_skip.h"

#include <stdatomic.h>

static _Atomic uint64_t skipped_ms;

void rt_clock_skip(uint64_t ms)
{
	atomic_fetch_add(&skipped_ms, ms);
}

uint64_t rt_clock_skipped_ms(void)
{
	return atomic_load(&skipped_ms);
}
