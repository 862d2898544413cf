/* values.c - parses numbers, times, tags and metadata. */
#include "cmd/troupe/import/values.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "actors/module/out.h"
#include "cmd/cells.h"
#include "cmd/troupe/import/diagnostics.h"
#include "cmd/troupe/options.h"
#include "proto/buffer_fields.h"
#include "proto/json_load.h"
#include "proto/json_spans.h"
#include "proto/metadata.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define DIGITS       "0123456789"
#define DAY_S        INT64_C(86400)
#define FIELD_TAG    11u /* the protobuf field number of tags in StoredEvent */
#define YEAR_9999_MS UINT64_C(253402300800000)

static rt_err value_fail(
	struct rt_bytes cell, const char *expected, const char *advice, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_INVAL, "expected %s, found %s%s%s", expected,
		tr_found_of(cell).text, advice[0] != '\0' ? "; " : "", advice);
}

/* Accepts ".0" and ".00" after the digits, but not ".000", which could be a thousands group. */
rt_err tr_value_number(struct rt_bytes cell, uint64_t *out, struct rt_errinfo *info)
{
	const char *text = rt_bytes_chars(cell), *at = text;
	for (*out = 0; isdigit((unsigned char)*at) && at - text < 18; at++) {
		*out = *out * 10 + (uint64_t)(*at - '0');
	}
	if (at > text &&
		(*at == '\0' || ((*at == '.' || *at == ',') &&
					(strcmp(at + 1, "0") == 0 || strcmp(at + 1, "00") == 0)))) {
		return RT_OK;
	}
	/* Other notations, such as an exponent, are accepted only below 1000: a spreadsheet that
	 * writes a large number with an exponent has rounded it. */
	uint32_t small;
	if (cmd_cell_whole(text, &small) && small < 1000) {
		*out = small;
		return RT_OK;
	}
	return value_fail(cell, "a whole number of digits only",
		strcasestr(text, "E+") != NULL
			? "a spreadsheet has rounded it, so format the column as text"
			: "",
		info);
}

/* ---- times ---- */

static bool value_skip(const char **at, const char *word)
{
	const size_t size = strlen(word);
	const bool found = strncasecmp(*at, word, size) == 0;
	*at += found ? size : 0;
	return found;
}

/* Reads a number of `least` to 2 digits. Returns -1 if it is missing or greater than `most`. */
static int value_take_part(const char **at, int least, int most)
{
	int number = 0, count = 0;
	for (; count < 2 && isdigit((unsigned char)**at); count++) {
		number = number * 10 + *(*at)++ - '0';
	}
	return count >= least && number <= most ? number : -1;
}

/* Reads 9:30, 09:30:00.123456 or 9:30:00 PM as milliseconds since midnight, or returns -1. */
static int64_t value_take_clock(const char **at)
{
	int hours = value_take_part(at, 1, 23);
	const int minutes = value_skip(at, ":") ? value_take_part(at, 2, 59) : -1;
	const bool has_seconds = value_skip(at, ":");
	const int seconds = has_seconds ? value_take_part(at, 2, 59) : 0;
	int ms = 0;
	if (has_seconds && (**at == '.' || **at == ',') && isdigit((unsigned char)(*at)[1])) {
		(*at)++;
		for (int unit = 100; isdigit((unsigned char)**at); unit /= 10) {
			ms += unit * (*(*at)++ - '0');
		}
	}
	(void)(value_skip(at, " ") || value_skip(at, "\u202f"));
	const bool is_morning = value_skip(at, "AM");
	if (is_morning || value_skip(at, "PM")) {
		hours = hours < 1 || hours > 12 ? -1 : hours % 12 + (is_morning ? 0 : 12);
	}
	return hours < 0 || minutes < 0 || seconds < 0
		       ? -1
		       : ((int64_t)hours * 3600 + minutes * 60 + seconds) * 1000 + ms;
}

/* Parses Z, UTC, +01, +0100 or +01:00, which must end the text. */
static bool value_take_offset(const char *at, int64_t *out_s)
{
	const bool is_named =
		value_skip(&at, "Z") || value_skip(&at, "UTC") || value_skip(&at, "GMT");
	*out_s = 0;
	if (*at != '+' && *at != '-') {
		return is_named && *at == '\0';
	}
	const int sign = *at++ == '-' ? -1 : 1;
	const int hours = value_take_part(&at, 2, 23);
	const int minutes = value_skip(&at, ":") || *at != '\0' ? value_take_part(&at, 2, 59) : 0;
	*out_s = (int64_t)sign * (hours * 3600 + minutes * 60);
	return hours >= 0 && minutes >= 0 && *at == '\0';
}

/* Returns how many UTC offsets the zone has at a local time: 1, or 0 or 2 around a clock change. */
static int value_zone_offsets(const struct rt_zone *zone, int64_t local_s, int64_t *out_s)
{
	int count = 0;
	for (int64_t at_s = local_s - RT_OFFSET_MAX_S; at_s <= local_s + RT_OFFSET_MAX_S;) {
		const struct rt_period period = rt_tzif_at(&zone->tzif, at_s);
		if (local_s - period.offset_s >= period.begin_s &&
			local_s - period.offset_s < period.end_s) {
			*out_s = period.offset_s;
			count++;
		}
		at_s = period.end_s;
	}
	return count;
}

/* Parses the date at the start of `text`. Returns where the time of day begins, or NULL. */
static const char *value_take_day(const char *text, int32_t *out_day)
{
	char date[32];
	const char *clock = strchrnul(text, ':');
	const bool has_clock = *clock == ':';
	while (has_clock && clock > text && isdigit((unsigned char)clock[-1])) {
		clock--;
	}
	size_t size = (size_t)(clock - text);
	while (has_clock && size > 0 && strchr("Tt ,", text[size - 1]) != NULL) {
		size--;
	}
	if (size >= sizeof(date)) {
		return NULL;
	}
	*rt_bytes_put(date, rt_bytes_of(text, size)) = '\0';
	return cmd_cell_day(date, out_day) ? clock : NULL;
}

struct value_time {
	int64_t local_ms, offset_s;
};

static rt_err value_date_and_time(struct rt_bytes cell, const struct rt_zone *zone,
	struct value_time *out, struct rt_errinfo *info)
{
	static const char expected[] = "a time such as 2026-11-29T12:00:00Z, or Unix milliseconds";
	int32_t day = 0;
	int64_t offset_s = 0;
	const char *at = value_take_day(rt_bytes_chars(cell), &day);
	if (at == NULL) {
		return value_fail(cell, expected,
			memchr(cell.data, '/', cell.size < 3 ? cell.size : 3) != NULL
				? "day and month could be either way round, so put the year first"
				: "",
			info);
	}
	const int64_t clock_ms = *at != '\0' ? value_take_clock(&at) : 0;
	(void)value_skip(&at, " ");
	if (clock_ms < 0 || (*at != '\0' && !value_take_offset(at, &offset_s))) {
		return value_fail(cell, expected, "", info);
	}
	if (*at == '\0' && zone == NULL) {
		return value_fail(cell, "a time with a zone, such as Z or +01:00",
			"name the zone with --time-zone", info);
	}
	if (*at == '\0' &&
		value_zone_offsets(zone, day * DAY_S + clock_ms / 1000, &offset_s) != 1) {
		return value_fail(cell, "a time that the zone has exactly once",
			"its clocks were changed then, so add the offset", info);
	}
	*out = (struct value_time){day * DAY_S * 1000 + clock_ms, offset_s};
	return RT_OK;
}

/* Returns the digits after the seconds of a date and time. */
static struct rt_bytes value_fraction(struct rt_bytes text)
{
	const uint8_t *colon = memchr(text.data, ':', text.size);
	const size_t from =
		colon != NULL ? (size_t)(colon - text.data) + strlen(":00:00.") : text.size;
	size_t end = from;
	if (from >= text.size || (text.data[from - 1] != '.' && text.data[from - 1] != ',')) {
		return rt_bytes_str("");
	}
	while (end < text.size && isdigit(text.data[end])) {
		end++;
	}
	return rt_bytes_of(text.data + from, end - from);
}

bool tr_value_is_below_ms(struct rt_bytes text)
{
	struct rt_bytes digits = value_fraction(text);
	while (digits.size > 3 && digits.data[digits.size - 1] == '0') {
		digits.size--;
	}
	return digits.size > 3;
}

bool tr_value_respell_time(struct rt_bytes text, const struct rt_zone *zone, struct pr_buffer *out)
{
	const struct rt_bytes fraction = value_fraction(text);
	struct value_time read = {0};
	struct rt_errinfo info;
	struct tm parts;
	if (memchr(text.data, ':', text.size) == NULL ||
		value_date_and_time(text, zone, &read, &info) != RT_OK) {
		return false;
	}
	const int minutes = (int)(read.offset_s / 60);
	const time_t seconds =
		(read.local_ms - (read.local_ms < 0 ? 999 : 0)) / 1000 - read.offset_s % 60;
	(void)gmtime_r(&seconds, &parts);
	pr_buffer_printf(out, "\"%04d-%02d-%02dT%02d:%02d:%02d%s%.*s", parts.tm_year + 1900,
		parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec,
		fraction.size > 0 ? "." : "", RT_BYTES_ARG(fraction));
	if (rt_bytes_has_suffix(text, "Z")) {
		pr_buffer_str(out, "Z\"");
	} else {
		pr_buffer_printf(out, "%c%02d:%02d\"", minutes < 0 ? '-' : '+', abs(minutes) / 60,
			abs(minutes) % 60);
	}
	return true;
}

bool tr_value_is_packed_time(struct rt_bytes cell)
{
	const char *at = rt_bytes_chars(cell);
	/* Either the year has four digits, or there are seconds. */
	const bool has_century = cell.size == 12 && (at[2] > '1' || at[4] < '2') &&
				 (strncmp(at, "19", 2) == 0 || strncmp(at, "20", 2) == 0);
	at += has_century ? 2 : 0;
	return cell.size == 12 && value_take_part(&at, 2, 99) >= 0 &&
	       value_take_part(&at, 2, 12) > 0 && value_take_part(&at, 2, 31) > 0 &&
	       value_take_part(&at, 2, 23) >= 0 && value_take_part(&at, 2, 59) >= 0;
}

rt_err tr_value_time(
	struct rt_bytes cell, const struct rt_zone *zone, uint64_t *out_ms, struct rt_errinfo *info)
{
	const char *text = rt_bytes_chars(cell);
	int32_t day;
	if (cell.size == 0 || strspn(text, DIGITS ".,Ee+") < cell.size ||
		(cell.size <= 10 && cmd_cell_day(text, &day))) {
		struct value_time read = {0};
		RT_TRY(value_date_and_time(cell, zone, &read, info));
		const int64_t ms = read.local_ms - read.offset_s * 1000;
		*out_ms = (uint64_t)ms;
		return ms > 0 ? RT_OK
			      : value_fail(cell, "a time after the start of 1970", "", info);
	}
	RT_TRY(tr_value_number(cell, out_ms, info));
	return *out_ms >= TR_TIMES_FROM_MS && *out_ms < YEAR_9999_MS
		       ? RT_OK
		       : value_fail(cell, "Unix milliseconds",
				 *out_ms < TR_TIMES_FROM_MS ? "it looks like seconds or days"
							    : "it looks like microseconds or ticks",
				 info);
}

/* ---- tags ---- */

static bool value_add_tag(struct pr_buffer *out, struct rt_bytes tag, uint32_t *count)
{
	pr_buffer_bytes(out, FIELD_TAG, tag);
	return ++*count <= AC_TAGS_MAX && tag.size > 0 && tag.size <= AC_TAG_MAX &&
	       pr_utf8_valid(tag);
}

static bool value_json_tags(struct rt_bytes cell, struct pr_buffer *out)
{
	json_t *list = NULL;
	struct rt_errinfo info;
	uint32_t count = 0;
	bool good = pr_json_load(cell, &list, &info) == RT_OK;
	for (size_t i = 0; good && i < json_array_size(list); i++) {
		const json_t *tag = json_array_get(list, i);
		good = value_add_tag(
			out, rt_bytes_of(json_string_value(tag), json_string_length(tag)), &count);
	}
	json_decref(list);
	return good;
}

/* Parses a list such as `a, "b c"`. Inside quotes, a backslash escapes the next character. */
static bool value_listed_tags(struct rt_bytes list, struct pr_buffer *out)
{
	uint32_t count = 0;
	for (size_t at = 0; at < list.size; at++) {
		uint8_t tag[2 * AC_TAG_MAX];
		size_t size = 0;
		bool quoted = false;
		for (; at < list.size && size < sizeof(tag) && (quoted || list.data[at] != ',');
			at++) {
			if (list.data[at] == '"') {
				quoted = !quoted;
				continue;
			}
			at += quoted && list.data[at] == '\\' && at + 1 < list.size;
			tag[size++] = list.data[at];
		}
		if (rt_bytes_is(rt_bytes_of(tag, size), "NULL") && list.data[at - 1] != '"') {
			continue; /* PostgreSQL's array_agg gives this for a row without tags. */
		}
		if (quoted || size == sizeof(tag) ||
			!value_add_tag(out, rt_text_trim(rt_bytes_of(tag, size)), &count)) {
			return false;
		}
	}
	return true;
}

rt_err tr_value_tags(struct rt_bytes cell, struct pr_buffer *out, struct rt_errinfo *info)
{
	const bool is_array = rt_bytes_has_prefix(cell, "{") && rt_bytes_has_suffix(cell, "}");
	out->size = 0;
	if (rt_bytes_has_prefix(cell, "[")
			? value_json_tags(cell, out)
			: value_listed_tags(
				  is_array ? rt_bytes_of(cell.data + 1, cell.size - 2) : cell,
				  out)) {
		return RT_OK;
	}
	return value_fail(cell, "a list of at most 16 texts of 1 to 64 bytes", "", info);
}

/* ---- metadata ---- */

/* Returns the JSON value without the whitespace between its parts. */
static struct rt_bytes value_compact(struct rt_bytes value, struct rt_arena *arena)
{
	uint8_t *text = RT_MUST(rt_arena_alloc(arena, value.size + 1));
	size_t size = 0;
	for (size_t at = 0, string_end = 0; at < value.size; at++) {
		if (at >= string_end && value.data[at] == '"') {
			string_end = pr_json_string_end(value, at) + 1;
		}
		text[size] = value.data[at];
		size += at < string_end || value.data[at] > ' ';
	}
	return rt_bytes_of(text, size);
}

/* Appends the object's members with strings as values. */
static rt_err value_add_members(struct rt_bytes object, struct pr_buffer *out,
	struct rt_arena *arena, struct rt_errinfo *info)
{
	struct pr_metadata metadata;
	for (struct pr_json_parts parts = pr_json_parts_of(object); pr_json_parts_next(&parts);) {
		const struct rt_bytes key = pr_json_plain(parts.key, arena);
		char alone[PR_METADATA_KEY_MAX + 8];
		if (rt_bytes_is(parts.value, "null")) {
			continue;
		}
		snprintf(alone, sizeof(alone), "{\"%.*s\":\"\"}", RT_BYTES_ARG(key));
		if (pr_metadata_parse(rt_bytes_str(alone), &metadata, NULL) != RT_OK) {
			return value_fail(key,
				"a key with 1 to 64 of the characters A-Z a-z 0-9 _ . -",
				"rename or drop it with --map", info);
		}
		pr_buffer_str(out, out->size > 1 ? "," : "");
		pr_buffer_json_string(out, key);
		pr_buffer_str(out, ":");
		pr_buffer_json_string(out, pr_json_plain(value_compact(parts.value, arena), arena));
	}
	return RT_OK;
}

rt_err tr_value_metadata(struct rt_bytes cell, struct pr_buffer *out, struct rt_errinfo *info)
{
	struct pr_metadata metadata;
	struct rt_arena arena;
	json_t *object = NULL;
	out->size = 0;
	if (pr_metadata_parse(cell, &metadata, NULL) == RT_OK) {
		pr_buffer_add(out, rt_bytes_chars(cell), metadata.count > 0 ? cell.size : 0);
		return RT_OK;
	}
	RT_TRY(pr_json_load_wide(cell, &object, info));
	const bool is_object = json_is_object(object);
	json_decref(object);
	if (!is_object) {
		return value_fail(cell, "a JSON object", "", info);
	}
	rt_arena_init(&arena, 0, 0);
	pr_buffer_str(out, "{");
	const rt_err err = value_add_members(rt_text_trim(cell), out, &arena, info);
	pr_buffer_str(out, "}");
	rt_arena_done(&arena);
	out->size = out->size > 2 ? out->size : 0;
	return err == RT_OK && pr_metadata_parse(
				       rt_bytes_of(out->data, out->size), &metadata, info) == RT_OK
		       ? RT_OK
		       : RT_E_INVAL;
}

/* Returns true if `stored` is the JSON value `given` as releases before 0.22.0 printed it. */
static bool value_is_reprinted(struct rt_bytes given, struct rt_bytes stored)
{
	json_t *value = json_loadb(rt_bytes_chars(given), given.size, JSON_DECODE_ANY, NULL);
	char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
	const bool is = text != NULL && rt_bytes_is(stored, text);
	free(text);
	json_decref(value);
	return is;
}

bool tr_value_is_older_metadata(struct rt_bytes given, struct rt_bytes stored)
{
	struct pr_json_parts ours = pr_json_parts_of(given), theirs = pr_json_parts_of(stored);
	struct rt_arena arena;
	bool is = true;
	rt_arena_init(&arena, 0, 0);
	while (is && pr_json_parts_next(&ours)) {
		is = pr_json_parts_next(&theirs) && rt_bytes_equal(ours.key, theirs.key) &&
		     (rt_bytes_equal(ours.value, theirs.value) ||
			     value_is_reprinted(pr_json_plain(ours.value, &arena),
				     pr_json_plain(theirs.value, &arena)));
	}
	rt_arena_done(&arena);
	return is && !pr_json_parts_next(&theirs);
}
