/* posix_tz.c - the parser of POSIX TZ rules, and the computation of their yearly transitions. */
#include "runtime/calendar/posix_tz.h"

#include <ctype.h>

#include "runtime/base/assert.h"
#include "runtime/base/date.h"
#include "runtime/base/scan.h"

#define HOUR_S  3600
#define CYCLE_S (146097 * RT_DAY_S) /* Dates and weekdays repeat every 400 years. */

static int posix_tz_peek(const struct rt_bytes *text)
{
	return text->size > 0 ? text->data[0] : -1;
}

static bool posix_tz_take_number(struct rt_bytes *text, int32_t low, int32_t high, int32_t *out)
{
	int digits = 0;
	*out = 0;
	for (int c; digits < 3 && isdigit(c = posix_tz_peek(text)); digits++) {
		*out = *out * 10 + (c - '0');
		rt_scan_char(text, c);
	}
	return digits > 0 && *out >= low && *out <= high;
}

/* Consumes a zone abbreviation such as CET or <+1030>. */
static bool posix_tz_take_name(struct rt_bytes *text)
{
	const bool quoted = rt_scan_char(text, '<');
	size_t size = 0;
	for (;; size++) {
		int c = posix_tz_peek(text);
		if (!isalpha(c) && !(quoted && (isdigit(c) || c == '+' || c == '-'))) {
			return size >= 3 && (!quoted || rt_scan_char(text, '>'));
		}
		rt_scan_char(text, c);
	}
}

static bool posix_tz_take_time(struct rt_bytes *text, int32_t hours_max, int32_t *out_s)
{
	const bool minus = !rt_scan_char(text, '+') && rt_scan_char(text, '-');
	int32_t hours = 0, minutes = 0, seconds = 0;
	bool good = posix_tz_take_number(text, 0, hours_max, &hours);
	if (good && rt_scan_char(text, ':')) {
		good = posix_tz_take_number(text, 0, 59, &minutes) &&
		       (!rt_scan_char(text, ':') || posix_tz_take_number(text, 0, 59, &seconds));
	}
	*out_s = (hours * HOUR_S + minutes * 60 + seconds) * (minus ? -1 : 1);
	return good;
}

/* Parses a UTC offset and negates it, because POSIX offsets are positive west of UTC. */
static bool posix_tz_take_offset(struct rt_bytes *text, struct rt_posix_tz_season *season)
{
	int32_t west_s;
	bool good = posix_tz_take_time(text, 24, &west_s);
	season->offset_s = -west_s;
	return good;
}

static bool posix_tz_take_end(struct rt_bytes *text, struct rt_posix_tz_season *season)
{
	bool good = rt_scan_char(text, ',');
	if (rt_scan_char(text, 'M')) {
		season->form = 'M';
		good = good && posix_tz_take_number(text, 1, 12, &season->month) &&
		       rt_scan_char(text, '.') && posix_tz_take_number(text, 1, 5, &season->week) &&
		       rt_scan_char(text, '.') && posix_tz_take_number(text, 0, 6, &season->day);
	} else {
		season->form = rt_scan_char(text, 'J') ? 'J' : 'N';
		good = good && posix_tz_take_number(text, season->form == 'J', 365, &season->day);
	}
	season->time_s = 2 * HOUR_S;
	return good && (!rt_scan_char(text, '/') || posix_tz_take_time(text, 167, &season->time_s));
}

bool rt_posix_tz_read(struct rt_bytes text, struct rt_posix_tz *out)
{
	struct rt_posix_tz read = {0};
	bool good = posix_tz_take_name(&text) && posix_tz_take_offset(&text, &read.standard);
	if (good && text.size > 0) {
		read.change = true;
		read.summer.offset_s = read.standard.offset_s + HOUR_S;
		good = posix_tz_take_name(&text) &&
		       (posix_tz_peek(&text) == ',' || posix_tz_take_offset(&text, &read.summer)) &&
		       posix_tz_take_end(&text, &read.standard) &&
		       posix_tz_take_end(&text, &read.summer);
	}
	if (!good || text.size > 0) {
		return false;
	}
	*out = read;
	return true;
}

static int32_t posix_tz_first_day(int year, int month)
{
	int32_t days = 0;
	bool exists =
		rt_date_days((struct rt_date){year + month / 13, (month - 1) % 12 + 1, 1}, &days);
	RT_ASSERT(exists);
	return days;
}

static int32_t posix_tz_last_day(const struct rt_posix_tz_season *season, int year)
{
	if (season->form == 'N') {
		return posix_tz_first_day(year, 1) + season->day;
	}
	if (season->form == 'J') {
		return season->day < 60 ? posix_tz_first_day(year, 1) + season->day - 1
					: posix_tz_first_day(year, 3) + season->day - 60;
	}
	const int32_t first = posix_tz_first_day(year, season->month);
	const int32_t day =
		first + (season->day + 7 - rt_date_weekday(first)) % 7 + 7 * (season->week - 1);
	return day < posix_tz_first_day(year, season->month + 1) ? day : day - 7;
}

/* Shrinks `period`, the span around time_s with one UTC offset, so that it does not cross the
 * transition from season `ending` to `following` in `year`. If two transitions coincide, the one
 * from the later call wins; that is how daylight saving time can last all year. */
static void posix_tz_narrow(struct rt_period *period, int64_t time_s,
	const struct rt_posix_tz_season *ending, const struct rt_posix_tz_season *following,
	int year)
{
	const int64_t change_s =
		posix_tz_last_day(ending, year) * RT_DAY_S + ending->time_s - ending->offset_s;
	if (change_s > time_s && change_s < period->end_s) {
		period->end_s = change_s;
	} else if (change_s <= time_s && change_s >= period->begin_s) {
		period->begin_s = change_s;
		period->offset_s = following->offset_s;
	}
}

struct rt_period rt_posix_tz_at(const struct rt_posix_tz *posix_tz, int64_t time_s)
{
	struct rt_period period = {INT64_MIN, INT64_MAX, posix_tz->standard.offset_s};
	if (!posix_tz->change) {
		return period;
	}
	const int64_t within_s = time_s % CYCLE_S;
	const int year = rt_date_of((int32_t)(within_s / RT_DAY_S)).year;
	/* Check the neighbouring years too: a transition may lie a week outside its own year. */
	for (int each = year - 2; each <= year + 2; each++) {
		posix_tz_narrow(&period, within_s, &posix_tz->standard, &posix_tz->summer, each);
		posix_tz_narrow(&period, within_s, &posix_tz->summer, &posix_tz->standard, each);
	}
	RT_ASSERT(period.begin_s != INT64_MIN && period.end_s != INT64_MAX);
	period.begin_s += time_s - within_s;
	period.end_s += time_s - within_s;
	return period;
}
