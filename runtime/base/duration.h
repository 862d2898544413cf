/*
 * duration.h - parses and formats the durations in options, settings, parameters and schedule
 * rules.
 *
 * A duration is one or more numbers, each with a unit in either letter case: 500ms, 5s, 1.5 min,
 * 1h30m, 90d, 2 weeks, 6mo (a month is 30 days), 1y (365 days). Ambiguous input is rejected: 5M
 * (minutes or months), 1,5s and 1.500d (a fraction or thousands).
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_DURATION_H
#define RUNTIME_BASE_DURATION_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* The length of each unit in nanoseconds, for struct rt_duration_limits. */
#define RT_UNIT_NS UINT64_C(1)
#define RT_UNIT_MS UINT64_C(1000000)
#define RT_UNIT_S  UINT64_C(1000000000)

/* The range and the forms of duration that one option accepts. */
struct rt_duration_limits {
	/* The unit of the result, of min and of max, in nanoseconds. A duration that is not a
	 * multiple of this unit is rejected. */
	uint64_t unit;
	/* The unit that a number without a unit has, in nanoseconds, or 0 if a unit is required. */
	uint64_t bare;
	uint64_t min, max; /* the allowed range; max must not exceed 500 years */
	/* If true, a number without a unit may be any float (1e-3), and is rounded to `unit`. */
	bool bare_float;
	/* If true, ambiguous input is accepted: 5M is five minutes, and 1.500s is 1.5 seconds. */
	bool lenient;
};

/* The limits for lifetimes, ages and intervals: from 1 second to 100 years, with a unit required
 * and the result in milliseconds. */
extern const struct rt_duration_limits rt_duration_long_ms;

/* Parses the whole text, ignoring whitespace around it, and stores the duration in limits->unit.
 * Returns RT_E_INVAL if the text is malformed or out of range; info then says what was expected and
 * what was found. */
rt_err rt_duration_parse(struct rt_bytes text, const struct rt_duration_limits *limits,
	uint64_t *out, struct rt_errinfo *info);

#define RT_DURATION_CHARS 32u
/* Formats a duration of `count` times `unit` nanoseconds in the largest unit that divides it, such
 * as 200ms, 10m or 90d. Returns out. */
const char *rt_duration_format(uint64_t count, uint64_t unit, char out[RT_DURATION_CHARS]);

#endif
