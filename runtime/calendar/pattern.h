/*
 * pattern.h - which readings of a clock and a calendar on the wall a rule means.
 *
 * A reading is counted in seconds since 1970-01-01 00:00 on that wall. Pure: knows no zone.
 */
#ifndef RUNTIME_CALENDAR_PATTERN_H
#define RUNTIME_CALENDAR_PATTERN_H

#include <stdbool.h>
#include <stdint.h>

#define RT_PATTERN_NEVER    INT64_MAX
#define RT_PATTERN_LAST_DAY UINT64_C(1) /* in days, where there is no day 0 */

/* Bit n of a set stands for the number n. None is empty. */
struct rt_pattern {
	uint64_t minutes, hours, days, months;
	uint64_t weekdays; /* Sunday is 0 */
	int second;
	bool either_day; /* one of days and weekdays is enough */
};

/* The first one from from_s on, or NEVER if there is none before the year 10000. */
int64_t rt_pattern_first(const struct rt_pattern *pattern, int64_t from_s);

#endif
