#include "runtime/base/span.h"

#include <stdio.h>

#include "runtime/base/text.h"
#include "runtime/base/words.h"

#define DAY_S     86400.0
#define YEARS_MAX 100
#define EXPECTED  "a time with its unit, such as 90s, 15m, 12h or 90d"

static const struct {
	const char *names[5];
	double seconds;
} units[] = {
	{{"s", "sec", "secs", "second", "seconds"}, 1},
	{{"m", "min", "mins", "minute", "minutes"}, 60},
	{{"h", "hr", "hrs", "hour", "hours"}, 3600},
	{{"d", "day", "days"}, DAY_S},
	{{"w", "week", "weeks"}, 7 * DAY_S},
	{{"mo", "month", "months"}, 30 * DAY_S},
	{{"y", "yr", "year", "years"}, 365 * DAY_S},
};

/* 0: none stands there. */
static double span_take_unit(struct rt_bytes *text)
{
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
		for (size_t k = 0; k < 5 && units[i].names[k] != NULL; k++) {
			if (rt_words_skip(text, units[i].names[k])) {
				return units[i].seconds;
			}
		}
	}
	return 0;
}

/* Digits, and one or two behind a point: three might be thousands. Below 0: none stands there. */
static double span_take_number(struct rt_bytes *text)
{
	const char *at = (const char *)text->data;
	size_t size = strspn(at, "0123456789");
	size_t decimals = at[size] == '.' ? strspn(at + size + 1, "0123456789") : 0;
	char digits[24];
	if (size == 0 || size > 18 || decimals > 2) {
		return -1;
	}
	size += decimals > 0 ? 1 + decimals : 0;
	snprintf(digits, sizeof(digits), "%.*s", (int)size, at);
	*text = rt_words_behind(*text, size);
	return strtod(digits, NULL);
}

rt_err rt_span_read(const char *text, uint64_t *out_ms, struct rt_errinfo *info)
{
	const struct rt_bytes all = rt_text_trim(rt_bytes_str(text));
	struct rt_bytes rest = all;
	double seconds = 0;
	do {
		double number = span_take_number(&rest);
		bool capital = rest.size > 0 && rest.data[0] == 'M';
		struct rt_bytes behind = rest;
		if (number >= 0 && capital && rt_words_skip(&behind, "m")) {
			return rt_words_expected("min or months, since M may be either", all, info);
		}
		double unit = number >= 0 ? span_take_unit(&rest) : 0;
		if (unit <= 0) {
			return rt_words_expected(EXPECTED, all, info);
		}
		seconds += number * unit;
	} while (rest.size > 0);
	if (seconds < 1 || seconds > YEARS_MAX * 365 * DAY_S) {
		return rt_words_expected("a second at least and 100 years at most", all, info);
	}
	*out_ms = (uint64_t)(seconds * 1000 + 0.5);
	return RT_OK;
}
