#include "runtime/calendar/cron_field.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "runtime/base/assert.h"
#include "runtime/base/scan.h"
#include "runtime/calendar/pattern.h"

static const char *const months[] = {"january", "february", "march", "april", "may", "june", "july",
	"august", "september", "october", "november", "december"};
static const char *const weekdays[] = {
	"sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"};

static const struct column_kind {
	const char *place, *expected;
	int low, count, high; /* high is beyond the count for Sunday, which is 0 and 7 */
	const char *const *names;
} kinds[RT_COLUMN_COUNT] = {
	[RT_COLUMN_MINUTE] = {"minute", "0 to 59", 0, 60, 59, NULL},
	[RT_COLUMN_HOUR] = {"hour", "0 to 23", 0, 24, 23, NULL},
	[RT_COLUMN_DAY] = {"day", "1 to 31, or last", 1, 31, 31, NULL},
	[RT_COLUMN_MONTH] = {"month", "1 to 12, or jan to dec", 1, 12, 12, months},
	[RT_COLUMN_WEEKDAY] = {"weekday", "mon to sun, or 0 to 7", 0, 7, 7, weekdays},
};

struct column_range {
	int first, last, step;
};

/* Leaves what stands before the first mark in *text. False: there is no mark. */
static bool column_split(struct rt_bytes *text, char mark, struct rt_bytes *out_behind)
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

static bool column_is(struct rt_bytes text, const char *word)
{
	return rt_scan_word(&text, word) && text.size == 0;
}

/* -1: not one of up to four digits. */
static int column_number(struct rt_bytes text)
{
	int number = text.size > 0 && text.size <= 4 ? 0 : -1;
	for (size_t i = 0; number >= 0 && i < text.size; i++) {
		number = isdigit(text.data[i]) ? number * 10 + (text.data[i] - '0') : -1;
	}
	return number;
}

/* A number, or a name from its third letter on; -1: neither. */
static int column_value(const struct column_kind *kind, struct rt_bytes text)
{
	for (int i = 0; kind->names != NULL && text.size >= 3 && i < kind->count; i++) {
		if (strncasecmp(kind->names[i], (const char *)text.data, text.size) == 0) {
			return kind->low + i;
		}
	}
	const int number = column_number(text);
	return number >= kind->low && number <= kind->high ? number : -1;
}

/* A longer step would not mean what it says: 90 minutes would begin anew each hour. */
static rt_err column_read_step(
	const struct column_kind *kind, struct rt_bytes text, int *out, struct rt_errinfo *info)
{
	char expected[80];
	*out = column_number(text);
	if (*out >= 1 && *out <= kind->count) {
		return RT_OK;
	}
	snprintf(expected, sizeof(expected), "a step of 1 to %d (for more there is \"every\")",
		kind->count);
	return rt_scan_expected(expected, text, info);
}

static rt_err column_read_range(const struct column_kind *kind, const struct rt_bytes item,
	struct column_range *out, struct rt_errinfo *info)
{
	struct rt_bytes first = item, last, step;
	*out = (struct column_range){kind->low, kind->low + kind->count - 1, 1};
	const bool steps = column_split(&first, '/', &step);
	if (column_split(&first, '-', &last)) {
		out->first = column_value(kind, first);
		out->last = column_value(kind, last);
	} else if (!column_is(first, "*")) {
		out->first = column_value(kind, first);
		out->last = steps ? out->last : out->first;
	}
	if (out->first < 0 || out->last < 0) {
		return rt_scan_expected(kind->expected, item, info);
	}
	if (out->last < out->first && kind->names == NULL) {
		return rt_scan_expected("a range from low to high", item, info);
	}
	out->last += out->last < out->first ? kind->count : 0; /* fri-mon, nov-feb */
	return steps ? column_read_step(kind, step, &out->step, info) : RT_OK;
}

static rt_err column_add(
	enum rt_column column, struct rt_bytes item, uint64_t *set, struct rt_errinfo *info)
{
	const struct column_kind *kind = &kinds[column];
	if (column == RT_COLUMN_DAY && (column_is(item, "last") || column_is(item, "l"))) {
		*set |= RT_PATTERN_LAST_DAY;
		return RT_OK;
	}
	if (column == RT_COLUMN_WEEKDAY && memchr(item.data, '#', item.size) != NULL) {
		return rt_scan_expected(
			"mon to sun without # (for the first Monday of a month, fire "
			"on days 1-7 and let the command look at the weekday)",
			item, info);
	}
	struct column_range range;
	RT_TRY(column_read_range(kind, item, &range, info));
	for (int value = range.first; value <= range.last; value += range.step) {
		*set |= UINT64_C(1) << (kind->low + (value - kind->low) % kind->count);
	}
	return RT_OK;
}

rt_err rt_column_read(
	enum rt_column column, const char *text, uint64_t *out_set, struct rt_errinfo *info)
{
	uint64_t set = 0;
	struct rt_bytes rest = rt_bytes_str(text);
	for (bool more = true; more;) {
		struct rt_bytes item = rest;
		more = column_split(&item, ',', &rest);
		const rt_err err = item.size > 0 ? column_add(column, item, &set, info)
						 : rt_scan_expected(kinds[column].expected,
							   rt_bytes_str(text), info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "%s", kinds[column].place);
		}
	}
	RT_ASSERT(set != 0);
	*out_set = set;
	return RT_OK;
}

static size_t column_put(enum rt_column column, int value, const char *mark, char *out, size_t size)
{
	const size_t capacity = RT_COLUMN_CHARS - size;
	mark = size > 0 ? mark : "";
	const int put =
		column == RT_COLUMN_WEEKDAY
			? snprintf(out + size, capacity, "%s%.3s", mark, weekdays[value % 7])
			: snprintf(out + size, capacity, "%s%d", mark, value);
	RT_ASSERT(put > 0 && (size_t)put < capacity);
	return size + (size_t)put;
}

void rt_column_print(enum rt_column column, uint64_t set, char out[RT_COLUMN_CHARS])
{
	RT_ASSERT(column == RT_COLUMN_DAY || column == RT_COLUMN_WEEKDAY);
	size_t size = 0;
	set |= column == RT_COLUMN_WEEKDAY ? (set & 1) << 7 : 0; /* a week begins on Monday */
	for (int value = 1; value <= kinds[column].high; value++) {
		const int run = __builtin_ctzll(~(set >> value));
		if (run >= 1) {
			size = column_put(column, value, ",", out, size);
		}
		if (run >= 3) {
			value += run - 1;
			size = column_put(column, value, "-", out, size);
		}
	}
	if (column == RT_COLUMN_DAY && (set & RT_PATTERN_LAST_DAY)) {
		snprintf(out + size, RT_COLUMN_CHARS - size, "%slast", size > 0 ? "," : "");
	}
}
