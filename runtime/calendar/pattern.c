/* pattern.c - finds the next local time that matches a cron pattern. */
#include "runtime/calendar/pattern.h"

#include "runtime/base/date.h"
#include "runtime/calendar/posix_tz.h"

#define END_DAY 2932897 /* 10000-01-01, in days since 1970 */

/* Returns the smallest member of the set that is at least `from`, or -1 if there is none. */
static int pattern_least(uint64_t set, int from)
{
	return set >> from != 0 ? from + __builtin_ctzll(set >> from) : -1;
}

/* Returns the first matching second of the day at or after from_s, or -1 if the day has none
 * left. */
static int pattern_first_time(const struct rt_pattern *pattern, int from_s)
{
	const int from_minute = (from_s - pattern->second + 59) / 60;
	int hour = pattern_least(pattern->hours, from_minute / 60);
	int minute =
		pattern_least(pattern->minutes, hour == from_minute / 60 ? from_minute % 60 : 0);
	if (minute < 0) {
		hour = pattern_least(pattern->hours, hour + 1);
		minute = pattern_least(pattern->minutes, 0);
	}
	return hour < 0 ? -1 : (hour * 60 + minute) * 60 + pattern->second;
}

/* Returns the bit set of matching days in the month that starts on day `first` (since 1970). */
static uint64_t pattern_days(const struct rt_pattern *pattern, int32_t first, int length)
{
	const uint64_t last = pattern->days & RT_PATTERN_LAST_DAY ? UINT64_C(1) << length : 0;
	uint64_t weeks = 0;
	for (int week = 0; week < 6; week++) {
		weeks |= pattern->weekdays << (7 * week);
	}
	const uint64_t by_weekday = weeks >> (rt_date_weekday(first) % 7) << 1;
	const uint64_t by_number = pattern->days | last;
	return (pattern->either_day ? by_number | by_weekday : by_number & by_weekday) &
	       ((UINT64_C(2) << length) - 2);
}

/* Returns the first matching day at or after `from`, in days since 1970, or END_DAY if there is
 * none. */
static int32_t pattern_first_day(const struct rt_pattern *pattern, int32_t from)
{
	while (from < END_DAY) {
		const struct rt_date date = rt_date_of(from);
		const int32_t first = from - date.day + 1;
		const int length = 32 - rt_date_of(first + 31).day;
		if (pattern->months >> date.month & 1) {
			int day = pattern_least(pattern_days(pattern, first, length), date.day);
			if (day > 0) {
				return first + day - 1;
			}
		}
		from = first + length;
	}
	return END_DAY;
}

int64_t rt_pattern_first(const struct rt_pattern *pattern, int64_t from_s)
{
	if (from_s >= END_DAY * RT_DAY_S) {
		return RT_PATTERN_NEVER;
	}
	const int32_t today = (int32_t)(from_s / RT_DAY_S - (from_s % RT_DAY_S < 0));
	const int today_s = pattern_first_time(pattern, (int)(from_s - today * RT_DAY_S));
	const int32_t day = pattern_first_day(pattern, today_s < 0 ? today + 1 : today);
	if (day == END_DAY) {
		return RT_PATTERN_NEVER;
	}
	return day * RT_DAY_S + (day == today ? today_s : pattern_first_time(pattern, 0));
}
