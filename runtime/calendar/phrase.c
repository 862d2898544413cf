#include "runtime/calendar/phrase.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "runtime/base/date.h"
#include "runtime/base/duration.h"
#include "runtime/base/text.h"
#include "runtime/base/words.h"
#include "runtime/calendar/column.h"

#define KINDS "every, daily, weekly, monthly or the five fields of cron"

/* Words with one space between them, and none around a comma. */
struct phrase_line {
	char text[RT_RULE_MAX + 1];
	char *rest;
};

static rt_err phrase_line_init(struct phrase_line *line, const char *text, struct rt_errinfo *info)
{
	struct rt_bytes rest = rt_text_trim(rt_text_body(rt_bytes_str(text)));
	if (rest.size > RT_RULE_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "a rule has %u bytes at most, this one %zu",
			RT_RULE_MAX, rest.size);
	}
	*line = (struct phrase_line){.rest = line->text};
	for (size_t size = 0; rest.size > 0;) {
		const bool apart = rt_text_blank(rest) > 0;
		rest = rt_text_trim(rest);
		const uint8_t c = rest.size > 0 ? rest.data[0] : ' ';
		if (c < ' ' || c > '~') {
			return rt_errinfo_set(info, RT_E_INVAL,
				"behind \"%s\": expected letters, digits and signs of ASCII, found "
				"the "
				"byte 0x%02x",
				line->text, c);
		}
		if (apart && size > 0 && c != ',' && line->text[size - 1] != ',') {
			line->text[size++] = ' ';
		}
		line->text[size++] = (char)c;
		rest = rt_bytes_of(rest.data + 1, rest.size - 1);
	}
	return RT_OK;
}

/* Empty at the end. */
static const char *phrase_take(struct phrase_line *line)
{
	const char *word = line->rest;
	line->rest += strcspn(word, " ");
	if (*line->rest != '\0') {
		*line->rest++ = '\0';
	}
	return word;
}

static rt_err phrase_expected(
	const char *place, const char *what, const char *found, struct rt_errinfo *info)
{
	return rt_errinfo_wrap(
		info, rt_words_expected(what, rt_bytes_str(found), info), "%s", place);
}

static bool phrase_has_months(const char *span)
{
	for (const char *at = span; *at != '\0'; at++) {
		if ((at == span || !isalpha((uint8_t)at[-1])) &&
			(strncasecmp(at, "mo", 2) == 0 || strncasecmp(at, "y", 1) == 0)) {
			return true;
		}
	}
	return false;
}

static void phrase_print_every(struct rt_phrase *phrase)
{
	static const struct {
		uint64_t ms;
		char name;
	} units[] = {{86400000, 'd'}, {3600000, 'h'}, {60000, 'm'}, {1000, 's'}};
	const uint64_t ms = phrase->every_ms;
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
		if (ms % units[i].ms == 0) {
			snprintf(phrase->text, sizeof(phrase->text), "every %" PRIu64 "%c",
				ms / units[i].ms, units[i].name);
			return;
		}
	}
	/* A span has two decimals at most. */
	snprintf(phrase->text, sizeof(phrase->text), "every %" PRIu64 ".%02" PRIu64 "s", ms / 1000,
		ms % 1000 / 10);
}

static rt_err phrase_read_every(const char *span, struct rt_phrase *phrase, struct rt_errinfo *info)
{
	char one[RT_RULE_MAX + 2];
	snprintf(one, sizeof(one), "1%s", span);
	/* A span takes a month for 30 days, which nobody means here. */
	if (phrase_has_months(span) || strpbrk(span, ":/") != NULL) {
		return phrase_expected("every",
			"seconds, minutes, hours, days or weeks alone (daily, weekly, monthly and "
			"cron "
			"know the calendar and zones)",
			span, info);
	}
	const bool bare = strlen(span) > 2 && isalpha((uint8_t)span[0]) &&
			  rt_duration_parse(rt_bytes_str(one), &rt_duration_long_ms,
				  &phrase->every_ms, NULL) == RT_OK; /* every hour */
	if (!bare && rt_duration_parse(rt_bytes_str(span), &rt_duration_long_ms, &phrase->every_ms,
			     info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "every");
	}
	if (phrase->every_ms % 10 != 0) { /* The stored form has two decimals. */
		return phrase_expected("every", "a multiple of 10ms", span, info);
	}
	phrase_print_every(phrase);
	return RT_OK;
}

/* Behind the words that phrase->text has. */
static rt_err phrase_read_time(const char *word, struct rt_phrase *phrase, struct rt_errinfo *info)
{
	const size_t digits = strcspn(word, ":"), size = strlen(word);
	const int hour = digits == 1 || digits == 2 ? rt_date_digits(word, digits) : -1;
	const bool seconds = size == digits + 6 && word[digits + 3] == ':';
	const int minute =
		seconds || size == digits + 3 ? rt_date_digits(word + digits + 1, 2) : -1;
	const int second = seconds ? rt_date_digits(word + digits + 4, 2) : 0;
	if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59) {
		return phrase_expected(
			"time of day", "00:00 to 23:59, or with seconds", word, info);
	}
	phrase->pattern.hours = UINT64_C(1) << hour;
	phrase->pattern.minutes = UINT64_C(1) << minute;
	phrase->pattern.second = second;
	const size_t used = strlen(phrase->text);
	snprintf(phrase->text + used, sizeof(phrase->text) - used,
		second != 0 ? " %02d:%02d:%02d" : " %02d:%02d", hour, minute, second);
	return RT_OK;
}

static rt_err phrase_read_days(struct phrase_line *line, enum rt_column column,
	struct rt_phrase *phrase, struct rt_errinfo *info)
{
	const bool weekly = column == RT_COLUMN_WEEKDAY;
	uint64_t *set = weekly ? &phrase->pattern.weekdays : &phrase->pattern.days;
	char days[RT_COLUMN_CHARS];
	RT_TRY(rt_column_read(column, phrase_take(line), set, info));
	rt_column_print(column, *set, days);
	snprintf(phrase->text, sizeof(phrase->text), "%s %s", weekly ? "weekly" : "monthly", days);
	return phrase_read_time(phrase_take(line), phrase, info);
}

static rt_err phrase_read_columns(
	const char *const words[RT_COLUMN_COUNT], struct rt_phrase *phrase, struct rt_errinfo *info)
{
	struct rt_pattern *pattern = &phrase->pattern;
	uint64_t *const sets[RT_COLUMN_COUNT] = {&pattern->minutes, &pattern->hours, &pattern->days,
		&pattern->months, &pattern->weekdays};
	for (enum rt_column i = 0; i < RT_COLUMN_COUNT; i++) {
		RT_TRY(rt_column_read(i, words[i], sets[i], info));
	}
	phrase->any_hour = words[RT_COLUMN_HOUR][0] == '*';
	pattern->either_day = words[RT_COLUMN_DAY][0] != '*' && words[RT_COLUMN_WEEKDAY][0] != '*';
	snprintf(phrase->text, sizeof(phrase->text), "cron %s %s %s %s %s", words[0], words[1],
		words[2], words[3], words[4]);
	for (char *at = phrase->text; *at != '\0'; at++) {
		*at = (char)tolower((uint8_t)*at);
	}
	if (rt_pattern_first(pattern, 0) == RT_PATTERN_NEVER) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"day: the rule never fires: month \"%s\" has no day \"%s\"",
			words[RT_COLUMN_MONTH], words[RT_COLUMN_DAY]);
	}
	return RT_OK;
}

static rt_err phrase_read_nickname(
	const char *word, struct rt_phrase *phrase, struct rt_errinfo *info)
{
	static const struct {
		const char *name, *words[RT_COLUMN_COUNT];
	} nicknames[] = {
		{"@hourly", {"0", "*", "*", "*", "*"}},
		{"@daily", {"0", "0", "*", "*", "*"}},
		{"@midnight", {"0", "0", "*", "*", "*"}},
		{"@weekly", {"0", "0", "*", "*", "0"}},
		{"@monthly", {"0", "0", "1", "*", "*"}},
		{"@yearly", {"0", "0", "1", "1", "*"}},
		{"@annually", {"0", "0", "1", "1", "*"}},
	};
	for (size_t i = 0; i < sizeof(nicknames) / sizeof(nicknames[0]); i++) {
		if (strcasecmp(word, nicknames[i].name) == 0) {
			return phrase_read_columns(nicknames[i].words, phrase, info);
		}
	}
	return phrase_expected("cron", "@hourly, @daily, @weekly, @monthly or @yearly", word, info);
}

static rt_err phrase_read_cron(const char *first, struct phrase_line *line,
	struct rt_phrase *phrase, struct rt_errinfo *info)
{
	const char *words[RT_COLUMN_COUNT] = {first};
	if (first[0] == '@') {
		return phrase_read_nickname(first, phrase, info);
	}
	for (size_t i = 1; i < RT_COLUMN_COUNT; i++) {
		words[i] = phrase_take(line);
	}
	/* Other crons have seconds in front or a year behind: the five would mean something else. */
	uint64_t set;
	if (isdigit((uint8_t)*line->rest) || *line->rest == '?' || *line->rest == '*' ||
		rt_column_read(RT_COLUMN_WEEKDAY, line->rest, &set, NULL) == RT_OK) {
		return phrase_expected("cron",
			"a zone behind five fields (there is none for seconds or years)",
			line->rest, info);
	}
	return phrase_read_columns(words, phrase, info);
}

static rt_err phrase_read_times(const char *kind, struct phrase_line *line,
	struct rt_phrase *phrase, struct rt_errinfo *info)
{
	phrase->pattern =
		(struct rt_pattern){.days = 0xfffffffe, .months = 0x1ffe, .weekdays = 0x7f};
	if (strcasecmp(kind, "daily") == 0) {
		snprintf(phrase->text, sizeof(phrase->text), "daily");
		return phrase_read_time(phrase_take(line), phrase, info);
	}
	if (strcasecmp(kind, "weekly") == 0) {
		return phrase_read_days(line, RT_COLUMN_WEEKDAY, phrase, info);
	}
	if (strcasecmp(kind, "monthly") == 0) {
		return phrase_read_days(line, RT_COLUMN_DAY, phrase, info);
	}
	if (strcasecmp(kind, "cron") == 0) {
		return phrase_read_cron(phrase_take(line), line, phrase, info);
	}
	if (kind[0] == '*' || kind[0] == '@' ||
		(isdigit((uint8_t)kind[0]) && *line->rest != '\0')) {
		return phrase_read_cron(kind, line, phrase, info);
	}
	return phrase_expected("first word", KINDS, kind, info);
}

rt_err rt_phrase_read(const char *text, struct rt_phrase *out, struct rt_errinfo *info)
{
	struct phrase_line line;
	struct rt_phrase phrase = {0};
	RT_TRY(phrase_line_init(&line, text, info));
	const char *kind = phrase_take(&line);
	if (strcasecmp(kind, "every") == 0) {
		RT_TRY(phrase_read_every(line.rest, &phrase, info));
	} else {
		RT_TRY(phrase_read_times(kind, &line, &phrase, info));
		snprintf(phrase.zone, sizeof(phrase.zone), "%s",
			*line.rest != '\0' ? line.rest : "UTC");
	}
	*out = phrase;
	return RT_OK;
}
