#include "cmd/troupe/access/span.h"

#include <stdio.h>

#include "cmd/troupe/bench/amount.h"
#include "runtime/base/text.h"

#define DAY_S     86400.0
#define YEARS_MAX 100
#define EXPECTED  "a time with its unit, such as 90d, 12h or 1y, or a date such as 2027-01-31"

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
			if (tr_amount_skip(text, units[i].names[k])) {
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
	*text = tr_amount_behind(*text, size);
	return strtod(digits, NULL);
}

rt_err tr_span_read(const char *text, uint64_t *out_ms, struct rt_errinfo *info)
{
	const struct rt_bytes all = rt_text_trim(rt_bytes_str(text));
	struct rt_bytes rest = all;
	double seconds = 0;
	do {
		double number = span_take_number(&rest);
		bool capital = rest.size > 0 && rest.data[0] == 'M';
		struct rt_bytes behind = rest;
		if (number >= 0 && capital && tr_amount_skip(&behind, "m")) {
			return tr_amount_expected(
				"min or months, since M may be either", all, info);
		}
		double unit = number >= 0 ? span_take_unit(&rest) : 0;
		if (unit <= 0) {
			return tr_amount_expected(EXPECTED, all, info);
		}
		seconds += number * unit;
	} while (rest.size > 0);
	if (seconds < 1 || seconds > YEARS_MAX * 365 * DAY_S) {
		return tr_amount_expected("a second at least and 100 years at most", all, info);
	}
	*out_ms = (uint64_t)(seconds * 1000 + 0.5);
	return RT_OK;
}

bool tr_span_read_day(const char *text, uint64_t *out_ms)
{
	const struct rt_bytes bare = rt_text_trim(rt_bytes_str(text));
	char time[64];
	int size = snprintf(time, sizeof(time), "%.*s%s", (int)bare.size, (const char *)bare.data,
		bare.size == strlen("2027-01-31") ? "T00:00:00Z" : "");
	return size < (int)sizeof(time) && rt_instant_parse(time, out_ms);
}

const char *tr_span_print_time(uint64_t ms, char out[RT_INSTANT_CHARS])
{
	const size_t seconds = strlen("2027-01-31T12:00:00");
	rt_instant_print(ms, out);
	snprintf(
		out + (ms != 0 ? seconds : 0), RT_INSTANT_CHARS - seconds, ms != 0 ? "Z" : "never");
	return out;
}
