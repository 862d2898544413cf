/* instant.c - the parser and formatter of RFC 3339 timestamps. */
#include "runtime/base/instant.h"

#include <stdio.h>
#include <string.h>

#include "runtime/base/date.h"

#define DAY_MS  INT64_C(86400000)
#define LAST_MS UINT64_C(253402300799999) /* the last millisecond of the year 9999 */

/* Consumes `count` digits and returns their value, or returns -1 if they are not all digits. */
static int instant_take_digits(const char **at, size_t count)
{
	int number = rt_date_digits(*at, count);
	*at += number < 0 ? 0 : count;
	return number;
}

static bool instant_take(const char **at, const char *one_of)
{
	if (**at == '\0' || strchr(one_of, **at) == NULL) {
		return false;
	}
	(*at)++;
	return true;
}

static bool take_date(const char **at, int64_t *ms)
{
	int32_t days;
	if (!rt_date_parse(*at, &days)) {
		return false;
	}
	*at += RT_DATE_CHARS - 1;
	*ms = days * DAY_MS;
	return true;
}

/* Consumes a time of day. A leap second is read as the last millisecond of its minute. */
static bool take_time(const char **at, int64_t *ms)
{
	int hour = instant_take_digits(at, 2);
	bool good = hour >= 0 && hour <= 23 && instant_take(at, ":");
	int minute = good ? instant_take_digits(at, 2) : -1;
	good = minute >= 0 && minute <= 59 && instant_take(at, ":");
	int second = good ? instant_take_digits(at, 2) : -1;
	if (second < 0 || second > 60) {
		return false;
	}
	int64_t part = 0;
	if (instant_take(at, ".")) {
		int digits = 0;
		for (int digit; (digit = instant_take_digits(at, 1)) >= 0; digits++) {
			part = digits < 3 ? part * 10 + digit : part;
		}
		for (int i = digits; i < 3; i++) {
			part *= 10;
		}
		if (digits == 0) {
			return false;
		}
	}
	*ms = (hour * INT64_C(60) + minute) * 60000 + (second == 60 ? 59999 : second * 1000 + part);
	return true;
}

static bool take_zone(const char **at, int64_t *ms)
{
	*ms = 0;
	if (instant_take(at, "Zz")) {
		return true;
	}
	bool west = **at == '-';
	bool good = instant_take(at, "+-");
	int hours = good ? instant_take_digits(at, 2) : -1;
	good = hours >= 0 && hours <= 23 && instant_take(at, ":");
	int minutes = good ? instant_take_digits(at, 2) : -1;
	if (minutes < 0 || minutes > 59) {
		return false;
	}
	*ms = (hours * INT64_C(60) + minutes) * (west ? -60000 : 60000);
	return true;
}

bool rt_instant_parse(const char *text, uint64_t *out_ms)
{
	int64_t date_ms;
	int64_t ms;
	int64_t zone_ms;
	if (!take_date(&text, &date_ms) || !instant_take(&text, "Tt ") || !take_time(&text, &ms) ||
		!take_zone(&text, &zone_ms) || *text != '\0') {
		return false;
	}
	int64_t all = date_ms + ms - zone_ms;
	if (all < 0 || (uint64_t)all > LAST_MS) {
		return false;
	}
	*out_ms = (uint64_t)all;
	return true;
}

void rt_instant_print(uint64_t ms, char out[RT_INSTANT_CHARS])
{
	uint64_t shown = ms < LAST_MS ? ms : LAST_MS;
	char date[RT_DATE_CHARS];
	rt_date_print((int32_t)(shown / DAY_MS), date);
	unsigned rest = (unsigned)(shown % DAY_MS);
	snprintf(out, RT_INSTANT_CHARS, "%sT%02u:%02u:%02u.%03uZ", date, rest / 3600000 % 24,
		rest / 60000 % 60, rest / 1000 % 60, rest % 1000);
}
