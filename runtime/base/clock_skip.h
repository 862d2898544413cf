/*
 * clock_skip.h - the time by which a test has moved a node's clock forward (trouped --ephemeral).
 *
 * The skipped time counts for everything that aggregates see: the times of commands and events,
 * timers, schedules and the retries of effects. Timeouts, logs and signatures keep the real time.
 *
 * Threads: any thread.
 */
#ifndef RUNTIME_BASE_CLOCK_SKIP_H
#define RUNTIME_BASE_CLOCK_SKIP_H

#include <stdint.h>

void rt_clock_skip(uint64_t ms);
/* Returns the total time skipped so far. It is always 0 in a node that is not ephemeral. */
uint64_t rt_clock_skipped_ms(void);

#endif
