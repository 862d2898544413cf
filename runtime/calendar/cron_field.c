/* cron_field.c - the lists, ranges, steps and names of a cron field. */
#include "runtime/calendar/cron_field.h"

#include <stdio.h>
#include <strings.h>

#include "runtime/base/assert.h"
#include "runtime/base/date.h"
#include "runtime/base/scan.h"
#include "runtime/calendar/pattern.h"

static const char *const months[] = {"january", "february", "march", "april", "may", "june", "july",
	"august", "september", "october", "november", "december"};
static const char *const weekdays[] = {
	"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"};

static const struct cron_field_kind {
	const char *label, *expected;
	int low, count, high; /* For weekdays high is 7, since Sunday is both 0 and 7. */
	const char *const *names;
} kinds[RT_CRON_FIELDS] = {
	[RT_CRON_MINUTE] = {"minute", "0 to 59", 0, 60, 59, NULL},
	[RT_CRON_HOUR] = {"hour", "0 to 23", 0, 24, 23, NULL},
	[RT_CRON_DAY] = {"day", "1 to 31, or last", 1, 31, 31, NULL},
	[RT_CRON_MONTH] = {"month", "1 to 12, or jan to dec", 1, 12, 12, months},
	[RT_CRON_WEEKDAY] = {"weekday", "mon to sun, or 0 to 7", 0, 7, 7, weekdays},
};

struct cron_field_range {
	int first, last, step;
};

/* Splits *text at the first `mark`: *text keeps the part before it, and *out_behind gets the part
 * after it. Returns false if there is no such character. */
static bool cron_field_split(struct rt_bytes *text, char mark, struct rt_bytes *out_behind)
{
	const uint8_t *at = memchr(text->data, mark, text->size);
	if (at == NULL) {
		return false;
	}
	const size_t size = (size_t)(at - text->data);
	*out_behind = rt_bytes_of(at + 1, text->size - size - 1);
	text->size = size;
	return true;
}

static bool cron_field_is(struct rt_bytes text, const char *word)
{
	return rt_scan_word(&text, word) && text.size == 0;
}

/* Returns the value of a number of one to four digits, or -1 for any other text. */
static int cron_field_number(struct rt_bytes text)
{
	return text.size > 0 && text.size <= 4 ? rt_date_digits((const char *)text.data, text.size)
					       : -1;
}

/* Returns the value of a number, or of a name shortened to at least three letters, or -1. */
static int cron_field_value(const struct cron_field_kind *kind, struct rt_bytes text)
{
	for (int i = 0; kind->names != NULL && text.size >= 3 && i < kind->count; i++) {
		if (strncasecmp(kind->names[i], (const char *)text.data, text.size) == 0) {
			return kind->low + i;
		}
	}
	const int number = cron_field_number(text);
	return number >= kind->low && number <= kind->high ? number : -1;
}

/* Parses the step after a slash. A step longer than the field's range is rejected as misleading: a
 * step of 90 minutes would restart every hour. */
static rt_err cron_field_read_step(
	const struct cron_field_kind *kind, struct rt_bytes text, int *out, struct rt_errinfo *info)
{
	char expected[80];
	*out = cron_field_number(text);
	if (*out >= 1 && *out <= kind->count) {
		return RT_OK;
	}
	snprintf(expected, sizeof(expected),
		"a step of 1 to %d (for longer intervals use \"every\")", kind->count);
	return rt_scan_expected(expected, text, info);
}

static rt_err cron_field_read_range(const struct cron_field_kind *kind, const struct rt_bytes item,
	struct cron_field_range *out, struct rt_errinfo *info)
{
	struct rt_bytes first = item, last, step;
	*out = (struct cron_field_range){kind->low, kind->low + kind->count - 1, 1};
	const bool steps = cron_field_split(&first, '/', &step);
	if (cron_field_split(&first, '-', &last)) {
		out->first = cron_field_value(kind, first);
		out->last = cron_field_value(kind, last);
	} else if (!cron_field_is(first, "*")) {
		out->first = cron_field_value(kind, first);
		out->last = steps ? out->last : out->first;
	}
	if (out->first < 0 || out->last < 0) {
		return rt_scan_expected(kind->expected, item, info);
	}
	if (out->last < out->first && kind->names == NULL) {
		return rt_scan_expected("a range from low to high", item, info);
	}
	out->last += out->last < out->first ? kind->count : 0; /* wraps: fri-mon, nov-feb */
	return steps ? cron_field_read_step(kind, step, &out->step, info) : RT_OK;
}

static rt_err cron_field_add(
	enum rt_cron_field field, struct rt_bytes item, uint64_t *set, struct rt_errinfo *info)
{
	const struct cron_field_kind *kind = &kinds[field];
	if (field == RT_CRON_DAY && (cron_field_is(item, "last") || cron_field_is(item, "l"))) {
		*set |= RT_PATTERN_LAST_DAY;
		return RT_OK;
	}
	if (field == RT_CRON_WEEKDAY && memchr(item.data, '#', item.size) != NULL) {
		return rt_scan_expected(
			"mon to sun without # (for the first Monday of a month, fire "
			"on days 1-7 and let the command look at the weekday)",
			item, info);
	}
	struct cron_field_range range;
	RT_TRY(cron_field_read_range(kind, item, &range, info));
	for (int value = range.first; value <= range.last; value += range.step) {
		*set |= UINT64_C(1) << (kind->low + (value - kind->low) % kind->count);
	}
	return RT_OK;
}

rt_err rt_cron_field_read(
	enum rt_cron_field field, const char *text, uint64_t *out_set, struct rt_errinfo *info)
{
	uint64_t set = 0;
	struct rt_bytes rest = rt_bytes_str(text);
	for (bool more = true; more;) {
		struct rt_bytes item = rest;
		more = cron_field_split(&item, ',', &rest);
		const rt_err err = item.size > 0 ? cron_field_add(field, item, &set, info)
						 : rt_scan_expected(kinds[field].expected,
							   rt_bytes_str(text), info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "%s", kinds[field].label);
		}
	}
	RT_ASSERT(set != 0);
	*out_set = set;
	return RT_OK;
}

static size_t cron_field_put(
	enum rt_cron_field field, int value, const char *mark, char *out, size_t size)
{
	const size_t capacity = RT_CRON_FIELD_CHARS - size;
	mark = size > 0 ? mark : "";
	const int put =
		field == RT_CRON_WEEKDAY
			? snprintf(out + size, capacity, "%s%.3s", mark, weekdays[value % 7])
			: snprintf(out + size, capacity, "%s%d", mark, value);
	RT_ASSERT(put > 0 && (size_t)put < capacity);
	return size + (size_t)put;
}

void rt_cron_field_print(enum rt_cron_field field, uint64_t set, char out[RT_CRON_FIELD_CHARS])
{
	RT_ASSERT(field == RT_CRON_DAY || field == RT_CRON_WEEKDAY);
	size_t size = 0;
	set |= field == RT_CRON_WEEKDAY ? (set & 1) << 7 : 0; /* Print Sunday last, as day 7. */
	for (int value = 1; value <= kinds[field].high; value++) {
		const int run = __builtin_ctzll(~(set >> value));
		if (run >= 1) {
			size = cron_field_put(field, value, ",", out, size);
		}
		if (run >= 3) {
			value += run - 1;
			size = cron_field_put(field, value, "-", out, size);
		}
	}
	if (field == RT_CRON_DAY && (set & RT_PATTERN_LAST_DAY)) {
		snprintf(out + size, RT_CRON_FIELD_CHARS - size, "%slast", size > 0 ? "," : "");
	}
}
