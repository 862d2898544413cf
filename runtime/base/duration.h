/*
 * duration.h - the one parser of durations in options, settings, parameters and schedule rules.
 *
 * A duration is one or more numbers, each with a unit in either letter case: 500ms, 5s, 1.5 min,
 * 1h30m, 90d, 2 weeks, 6mo (of 30 days), 1y (of 365). What has two readings is refused: 5M
 * (minutes or months), 1,5s and 1.500d (a fraction or thousands).
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_DURATION_H
#define RUNTIME_BASE_DURATION_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Units, in nanoseconds. */
#define RT_UNIT_NS UINT64_C(1)
#define RT_UNIT_MS UINT64_C(1000000)
#define RT_UNIT_S  UINT64_C(1000000000)

/* What one option accepts. */
struct rt_duration_limits {
	uint64_t unit;     /* of the result, of min and of max; a finer value is refused */
	uint64_t bare;     /* of a number without a unit; 0: a unit is required */
	uint64_t min, max; /* max is 500 years at most */
	bool bare_float;   /* a bare number may be any float (1e-3), and is rounded to `unit` */
	bool lenient;      /* 5M is five minutes, and 1.500s is one and a half seconds */
};

/* Milliseconds, from a second to 100 years, with a unit: lifetimes, ages and intervals. */
extern const struct rt_duration_limits rt_duration_long_ms;

/* Parses all of the text; blanks around it are ignored.
 * RT_E_INVAL: info says what was expected and what was found. */
RT_NODISCARD rt_err rt_duration_parse(struct rt_bytes text, const struct rt_duration_limits *limits,
	uint64_t *out, struct rt_errinfo *info);

#define RT_DURATION_CHARS 32u
/* Writes `count` times `unit` in the largest unit that divides it: 200ms, 10m, 90d. Returns out. */
const char *rt_duration_format(uint64_t count, uint64_t unit, char out[RT_DURATION_CHARS]);

#endif
