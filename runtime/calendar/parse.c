#include "runtime/calendar/parse.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#include "runtime/base/date.h"
#include "runtime/base/scan.h"
#include "runtime/calendar/cron_field.h"
#include "runtime/calendar/interval.h"
#include "runtime/calendar/normalize.h"
#include "runtime/calendar/warnings.h"

#define KINDS                                                                                     \
	"every, daily, weekly, monthly or the five fields of cron, as in \"every 15m\", \"daily " \
	"09:00\", \"weekly mon-fri 09:00\", \"@hourly\" or \"@yearly\""
#define DIGITS "0123456789"

/* Words with one space between them, and none around a comma. */
struct phrase_line {
	char text[RT_RULE_MAX + 1];
	char *rest;
};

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
		info, rt_scan_expected(what, rt_bytes_str(found), info), "%s", place);
}

/* Returns the hours that "am" or "pm" adds to 0 to 11, and takes it off *size; -1: there is neither. */
static int phrase_half_day(const char *word, size_t *size)
{
	static const char *const suffixes[] = {"am", "pm", "a.m.", "p.m."};
	for (size_t i = 0; i < sizeof(suffixes) / sizeof(suffixes[0]); i++) {
		const size_t length = strlen(suffixes[i]);
		if (*size > length && strcasecmp(word + *size - length, suffixes[i]) == 0) {
			*size -= length;
			return i % 2 == 0 ? 0 : 12;
		}
	}
	return -1;
}

static rt_err phrase_refuse_time(const char *word, struct rt_errinfo *info)
{
	const bool several = strchr(word, ':') != strrchr(word, ':') && strpbrk(word, ",-") != NULL;
	return phrase_expected("time of day",
		several ? "one time (for several write \"cron 30 9,17 * * *\", or add a schedule "
			  "for "
			  "each)"
		: isalpha((uint8_t)word[0]) ? "00:00 to 23:59 (days are listed with commas, as in "
					      "\"weekly mon,thu 09:30\")"
					    : "00:00 to 23:59, as in 09:30, 09:30:15 or 9:30pm",
		word, info);
}

/* Behind the words that phrase->text has. */
static rt_err phrase_read_time(const char *word, struct rt_phrase *phrase, struct rt_errinfo *info)
{
	size_t size = strlen(word);
	const int half = phrase_half_day(word, &size);
	const size_t digits = strspn(word, DIGITS);
	int hour = digits == 1 || digits == 2 ? rt_date_digits(word, digits) : -1;
	const bool seconds = size == digits + 6 && word[digits + 3] == ':';
	const int minute = half >= 0 && size == digits ? 0
			   : word[digits] == ':' && (seconds || size == digits + 3)
				   ? rt_date_digits(word + digits + 1, 2)
				   : -1;
	const int second = seconds ? rt_date_digits(word + digits + 4, 2) : 0;
	if (half >= 0) {
		hour = hour >= 1 && hour <= 12 ? hour % 12 + half : -1;
	}
	if (hour < 0 || hour > 23 || minute < 0 || minute > 59 || second < 0 || second > 59) {
		return phrase_refuse_time(word, info);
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
	const char *word = phrase_take(line);
	if (strchr(word, ':') != NULL) {
		return phrase_expected(weekly ? "weekday" : "day",
			weekly ? "days before the time, as in \"weekly mon 09:00\""
			       : "days before the time, as in \"monthly 1 09:00\"",
			word, info);
	}
	RT_TRY(rt_column_read(column, word, set, info));
	rt_pitfalls_of_days(column, word, *set, phrase->warning);
	rt_column_print(column, *set, days);
	snprintf(phrase->text, sizeof(phrase->text), "%s %s", weekly ? "weekly" : "monthly", days);
	return phrase_read_time(phrase_take(line), phrase, info);
}

static rt_err phrase_read_columns(
	const char *const typed[RT_COLUMN_COUNT], struct rt_phrase *phrase, struct rt_errinfo *info)
{
	const char *words[RT_COLUMN_COUNT];
	struct rt_pattern *pattern = &phrase->pattern;
	uint64_t *const sets[RT_COLUMN_COUNT] = {&pattern->minutes, &pattern->hours, &pattern->days,
		&pattern->months, &pattern->weekdays};
	for (enum rt_column i = 0; i < RT_COLUMN_COUNT; i++) {
		const bool of_days = i == RT_COLUMN_DAY || i == RT_COLUMN_WEEKDAY;
		words[i] = of_days && strcmp(typed[i], "?") == 0 ? "*" : typed[i];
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
	rt_pitfalls_of_cron(typed, pattern, phrase->warning);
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
	char sixth[RT_RULE_MAX + 1];
	uint64_t set;
	snprintf(sixth, sizeof(sixth), "%.*s", (int)strcspn(line->rest, " #"), line->rest);
	if (isdigit((uint8_t)sixth[0]) || sixth[0] == '?' || sixth[0] == '*' ||
		rt_column_read(RT_COLUMN_WEEKDAY, sixth, &set, NULL) == RT_OK) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cron: expected five fields (minute, hour, day, month, weekday), found a "
			"sixth, \"%s\"; leave out the one for seconds or years",
			sixth);
	}
	return phrase_read_columns(words, phrase, info);
}

static rt_err phrase_read_times(const char *kind, struct phrase_line *line,
	struct rt_phrase *phrase, struct rt_errinfo *info)
{
	phrase->pattern =
		(struct rt_pattern){.days = 0xfffffffe, .months = 0x1ffe, .weekdays = 0x7f};
	if (isalpha((uint8_t)kind[0]) && strcasecmp(kind, "cron") != 0) {
		rt_spelling_drop_fillers(line->rest, strcasecmp(kind, "monthly") == 0);
	}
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
		(isdigit((uint8_t)kind[0]) && strchr(line->rest, ' ') != NULL &&
			strchr(kind, ':') == NULL)) {
		return phrase_read_cron(kind, line, phrase, info);
	}
	return phrase_expected("first word", KINDS, kind, info);
}

/* Says what was probably meant, if the words behind a rule are more times or days. */
static rt_err phrase_check_zone(const char *words, struct rt_errinfo *info)
{
	char first[RT_RULE_MAX + 1];
	uint64_t set;
	snprintf(first, sizeof(first), "%.*s", (int)strcspn(words, " "), words);
	if (isdigit((uint8_t)first[0])) {
		return phrase_expected("zone",
			"a name such as Europe/Berlin (one time of day is \"daily 09:30\", several "
			"are "
			"\"cron 30 9,17 * * *\")",
			words, info);
	}
	if (rt_column_read(RT_COLUMN_WEEKDAY, first, &set, NULL) == RT_OK) {
		return phrase_expected("zone",
			"a name such as Europe/Berlin (days come first, as in \"weekly mon-fri "
			"09:30\")",
			words, info);
	}
	return RT_OK;
}

/* Other crons name the zone in front: CRON_TZ=Europe/Berlin. Returns NULL if none stands there. */
static const char *phrase_take_zone(struct phrase_line *line)
{
	if (strncasecmp(line->rest, "CRON_TZ=", 8) != 0 && strncasecmp(line->rest, "TZ=", 3) != 0) {
		return NULL;
	}
	return strchr(phrase_take(line), '=') + 1;
}

rt_err rt_phrase_read(const char *text, struct rt_phrase *out, struct rt_errinfo *info)
{
	struct phrase_line line = {.rest = line.text};
	struct rt_phrase phrase = {0};
	RT_TRY(rt_spelling_clean(text, line.text, info));
	const char *zone = phrase_take_zone(&line);
	const char *kind = phrase_take(&line);
	if (strcasecmp(kind, "every") == 0 || strcasecmp(kind, "@every") == 0) {
		if (zone != NULL) {
			return phrase_expected(
				"every", "no zone, since an interval has none", zone, info);
		}
		if (rt_interval_read(line.rest, &phrase, info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "every");
		}
	} else {
		RT_TRY(phrase_read_times(kind, &line, &phrase, info));
		RT_TRY(phrase_check_zone(line.rest, info));
		if (zone != NULL && *line.rest != '\0') {
			return phrase_expected(
				"zone", "one, in front of the rule or behind it", line.rest, info);
		}
		zone = zone != NULL ? zone : *line.rest != '\0' ? line.rest : "UTC";
		snprintf(phrase.zone, sizeof(phrase.zone), "%s", zone);
	}
	*out = phrase;
	return RT_OK;
}
