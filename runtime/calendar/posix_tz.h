/*
 * posix_tz.h - parses and evaluates a POSIX TZ rule, such as "CET-1CEST,M3.5.0,M10.5.0/3".
 *
 * Such a rule gives the UTC offsets that a zone repeats every year. The extensions of RFC 9636,
 * section 3.3, are supported: times from -167 to 167 hours, and daylight saving time all year.
 * Times are Unix seconds, and offsets are positive east of UTC. The functions are pure.
 */
#ifndef RUNTIME_CALENDAR_POSIX_TZ_H
#define RUNTIME_CALENDAR_POSIX_TZ_H

#include "runtime/base/bytes.h"

#define RT_DAY_S INT64_C(86400)

/* An interval [begin_s, end_s) in which a zone's local time is UTC plus offset_s. The next period
 * may have the same offset. */
struct rt_period {
	int64_t begin_s, end_s;
	int32_t offset_s;
};

/* One of the two parts of a year: standard time or daylight saving time. */
struct rt_posix_tz_season {
	int32_t offset_s;
	/* How the day on which the season ends is given. 'M': as the weekday `day` (0 is Sunday) in
	 * a `week` (5 is the last) of a `month`. 'J': as a day of the year from 1, never counting
	 * February 29. 'N': as a day of the year from 0, counting February 29. */
	char form;
	int32_t month, week, day;
	int32_t time_s; /* the time of day of the end, in this season's local time */
};

/* A parsed TZ rule; a zeroed struct means UTC. `change` is false if the zone has only standard
 * time. `summer` may have a smaller offset than `standard` and fall in January, as in Ireland. */
struct rt_posix_tz {
	bool change;
	struct rt_posix_tz_season standard, summer;
};

/* Parses a TZ rule. Returns false if the text is malformed, or names a daylight saving time without
 * its dates. */
bool rt_posix_tz_read(struct rt_bytes text, struct rt_posix_tz *out);
/* Returns the period that contains time_s, which must be within 2^60 s of 1970. */
struct rt_period rt_posix_tz_at(const struct rt_posix_tz *posix_tz, int64_t time_s);

#endif
