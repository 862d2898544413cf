/* duration.c - the parser and formatter of durations, and the table of units. */
#include "runtime/base/duration.h"

#include <ctype.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/base/scan.h"
#include "runtime/base/text.h"

#define DAY_NS    (86400 * RT_UNIT_S)
#define NAMES_MAX 6u

const struct rt_duration_limits rt_duration_long_ms = {
	.unit = RT_UNIT_MS, .min = 1000, .max = 100 * (365 * DAY_NS / RT_UNIT_MS)};

static const struct {
	uint64_t ns;
	bool printed;
	const char *names[NAMES_MAX];
} units[] = {
	{RT_UNIT_MS, true, {"ms", "msec", "msecs", "millis", "millisecond", "milliseconds"}},
	{RT_UNIT_S, true, {"s", "sec", "secs", "second", "seconds"}},
	{60 * RT_UNIT_S, true, {"m", "min", "mins", "minute", "minutes"}},
	{3600 * RT_UNIT_S, true, {"h", "hr", "hrs", "hour", "hours"}},
	{DAY_NS, true, {"d", "day", "days"}},
	{7 * DAY_NS, false, {"w", "week", "weeks"}},
	{30 * DAY_NS, false, {"mo", "month", "months"}},
	{365 * DAY_NS, true, {"y", "yr", "year", "years"}},
};
#define UNIT_COUNT (sizeof(units) / sizeof(units[0]))

const char *rt_duration_format(uint64_t count, uint64_t unit, char out[RT_DURATION_CHARS])
{
	const uint64_t ns = count * unit;
	snprintf(out, RT_DURATION_CHARS, "%.9gs", (double)ns / (double)RT_UNIT_S);
	for (size_t i = 0; i < UNIT_COUNT && ns > 0; i++) {
		if (units[i].printed && ns % units[i].ns == 0) {
			snprintf(out, RT_DURATION_CHARS, "%llu%s",
				(unsigned long long)(ns / units[i].ns), units[i].names[0]);
		}
	}
	return out;
}

/* The digits before and after the decimal point. */
struct decimal {
	struct rt_bytes whole, fraction;
};

static struct rt_bytes duration_digits(struct rt_bytes text, size_t from)
{
	size_t end = from;
	while (end < text.size && isdigit(text.data[end])) {
		end++;
	}
	return rt_bytes_of(text.data + from, end - from);
}

static bool duration_take_number(struct rt_bytes *text, struct decimal *out)
{
	*out = (struct decimal){.whole = duration_digits(*text, 0)};
	size_t size = out->whole.size;
	if (size < text->size && text->data[size] == '.') {
		out->fraction = duration_digits(*text, size + 1);
		size += out->fraction.size > 0 ? 1 + out->fraction.size : 0;
	}
	*text = rt_scan_advance(*text, size);
	return size > 0;
}

/* Consumes a unit and returns its length in nanoseconds, or 0 if the text starts with no unit. */
static uint64_t duration_take_unit(struct rt_bytes *text)
{
	for (size_t i = 0; i < UNIT_COUNT; i++) {
		for (size_t k = 0; k < NAMES_MAX && units[i].names[k] != NULL; k++) {
			if (rt_scan_word(text, units[i].names[k])) {
				return units[i].ns;
			}
		}
	}
	return 0;
}

/* Returns a * b + plus. Saturates at UINT64_MAX, which is above every limit. */
static uint64_t duration_multiply_add(uint64_t a, uint64_t b, uint64_t plus)
{
	uint64_t result = 0;
	return ckd_mul(&result, a, b) || ckd_add(&result, result, plus) ? UINT64_MAX : result;
}

/* Converts a number of units to whole nanoseconds, in integers so that 0.1s is exactly 100ms. */
static uint64_t duration_to_ns(const struct decimal *number, uint64_t unit)
{
	uint64_t whole = 0, part_ns = 0;
	for (size_t i = 0; i < number->whole.size; i++) {
		whole = duration_multiply_add(whole, 10, (uint64_t)(number->whole.data[i] - '0'));
	}
	for (size_t i = number->fraction.size; i-- > 0;) {
		part_ns = (part_ns + (uint64_t)(number->fraction.data[i] - '0') * unit) / 10;
	}
	return duration_multiply_add(whole, unit, part_ns);
}

/* Returns true if the point may be a thousands separator, since many countries write 1500 as 1.500.
 * A number is ambiguous only if the larger reading is within the limits too. */
static bool duration_may_be_thousands(
	const struct decimal *number, uint64_t ns, const struct rt_duration_limits *limits)
{
	return number->fraction.size == 3 && number->whole.size >= 1 && number->whole.size <= 3 &&
	       number->whole.data[0] != '0' && ns <= limits->max * limits->unit / 1000;
}

/* Reports a malformed duration, with examples that suit the limits. */
static rt_err duration_malformed(
	struct rt_bytes all, const struct rt_duration_limits *limits, struct rt_errinfo *info)
{
	const char *examples = limits->max * limits->unit >= 90 * DAY_NS ? "90s, 15m, 12h or 90d"
			       : limits->unit >= RT_UNIT_S               ? "30s, 5m or 1h30m"
									 : "500ms, 1.5s or 20s";
	char what[80];
	snprintf(what, sizeof(what), "a duration%s such as %s",
		limits->bare == 0 ? " with its unit," : "", examples);
	return rt_scan_expected(what, all, info);
}

static rt_err duration_sum(struct rt_bytes all, const struct rt_duration_limits *limits,
	uint64_t *out_ns, struct rt_errinfo *info)
{
	struct rt_bytes rest = all;
	uint64_t sum_ns = 0;
	for (bool first = true; first || rest.size > 0; first = false) {
		struct decimal number;
		if (rest.size == 0 || !duration_take_number(&rest, &number)) {
			return duration_malformed(all, limits, info);
		}
		struct rt_bytes after = rest;
		if (!limits->lenient && rt_scan_word(&after, "m") && rest.data[0] == 'M') {
			return rt_scan_expected("min or months, since M may be either", all, info);
		}
		uint64_t unit = first && rest.size == 0 ? limits->bare : duration_take_unit(&rest);
		if (unit == 0) {
			return duration_malformed(all, limits, info);
		}
		const uint64_t ns = duration_to_ns(&number, unit);
		if (!limits->lenient && duration_may_be_thousands(&number, ns, limits)) {
			return rt_scan_expected(
				"thousands without a point, or other than three decimals", all,
				info);
		}
		sum_ns = duration_multiply_add(sum_ns, 1, ns);
	}
	*out_ns = sum_ns;
	return RT_OK;
}

/* Parses a float without a unit, as scripts print the timeouts that they compute. Returns false for
 * any other text. A positive value is never rounded to 0. */
static bool duration_read_float(
	struct rt_bytes text, const struct rt_duration_limits *limits, uint64_t *out_ns)
{
	char copy[64], *end = NULL;
	if (text.size == 0 || text.size >= sizeof(copy) || !isdigit(text.data[0])) {
		return false;
	}
	memcpy(copy, text.data, text.size);
	copy[text.size] = '\0';
	const double count = strtod(copy, &end) * ((double)limits->bare / (double)limits->unit);
	if (end != copy + text.size) {
		return false;
	}
	*out_ns = count > (double)limits->max ? UINT64_MAX
		  : count > 0 && count < 1    ? limits->unit
					      : (uint64_t)(count + 0.5) * limits->unit;
	return true;
}

rt_err rt_duration_parse(struct rt_bytes text, const struct rt_duration_limits *limits,
	uint64_t *out, struct rt_errinfo *info)
{
	char what[96], bound[RT_DURATION_CHARS];
	uint64_t ns = 0;
	text = rt_text_trim(text);
	if (!limits->bare_float || !duration_read_float(text, limits, &ns)) {
		RT_TRY(duration_sum(text, limits, &ns, info));
	}
	if (ns > limits->max * limits->unit) {
		snprintf(what, sizeof(what), "at most %s",
			rt_duration_format(limits->max, limits->unit, bound));
	} else if (ns < limits->min * limits->unit) {
		snprintf(what, sizeof(what), "at least %s",
			rt_duration_format(limits->min, limits->unit, bound));
	} else if (ns % limits->unit != 0) {
		snprintf(what, sizeof(what), "a multiple of %s",
			rt_duration_format(1, limits->unit, bound));
	} else {
		*out = ns / limits->unit;
		return RT_OK;
	}
	return rt_scan_expected(what, text, info);
}
