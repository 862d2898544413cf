/*
 * pattern.h - the set of local dates and times at which a calendar rule fires.
 *
 * A local time is counted in seconds since 1970-01-01 00:00 on the local clock. The code is pure
 * and knows nothing about time zones.
 */
#ifndef RUNTIME_CALENDAR_PATTERN_H
#define RUNTIME_CALENDAR_PATTERN_H

#include <stdint.h>

#define RT_PATTERN_NEVER    INT64_MAX
/* Stands for the last day of a month in `days`. It is bit 0, which is free since no day is 0. */
#define RT_PATTERN_LAST_DAY UINT64_C(1)

/* The fields of a cron expression as bit sets, in which bit n stands for the number n. No set is
 * empty. */
struct rt_pattern {
	uint64_t minutes, hours, days, months;
	uint64_t weekdays; /* bit 0 is Sunday */
	int second;
	bool either_day; /* if true, a date need only match `days` or `weekdays`, not both */
};

/* Returns the first local time at or after from_s that matches the pattern, or RT_PATTERN_NEVER if
 * there is none before the year 10000. */
int64_t rt_pattern_first(const struct rt_pattern *pattern, int64_t from_s);

#endif
