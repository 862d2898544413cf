/*
 * posix_tz.h - a zone's offsets as they return each year: "CET-1CEST,M3.5.0,M10.5.0/3".
 *
 * The text is POSIX's TZ with the extensions of RFC 9636, 3.3: times from -167 to 167 hours, and
 * summer time all year. Times are Unix seconds, offsets are east of UTC. Pure.
 */
#ifndef RUNTIME_CALENDAR_POSIX_TZ_H
#define RUNTIME_CALENDAR_POSIX_TZ_H

#include "runtime/base/bytes.h"

#define RT_DAY_S INT64_C(86400)

/* From begin_s until before end_s the clocks of a zone show UTC plus offset_s. The next period may
 * have the same offset. */
struct rt_period {
	int64_t begin_s, end_s;
	int32_t offset_s;
};

struct rt_posix_tz_season {
	int32_t offset_s;
	/* When it ends. 'M': on the weekday `day` (0 is Sunday) of a week (5 is the last) of a month.
	 * 'J': on a day from 1 that never counts February 29. 'N': on a day from 0 that does. */
	char form;
	int32_t month, week, day;
	int32_t time_s; /* by its own clock */
};

/* All zero is UTC. "Summer" may be behind "standard" and in January, as Ireland has it. */
struct rt_posix_tz {
	bool change;
	struct rt_posix_tz_season standard, summer;
};

/* False: not such a text, or it has a summer time without saying when. */
bool rt_posix_tz_read(struct rt_bytes text, struct rt_posix_tz *out);
/* For times within 2^60 s of 1970. */
struct rt_period rt_posix_tz_at(const struct rt_posix_tz *posix_tz, int64_t time_s);

#endif
