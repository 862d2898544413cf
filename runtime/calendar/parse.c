/*
 * parse.c - the parser of daily, weekly, monthly and cron rules. interval.c parses "every" rules.
 */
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

/* A normalized rule, with one space between words and none around a comma, and its unread rest. */
struct rule_parser_line {
	char text[RT_RULE_MAX + 1];
	char *rest;
};

/* Consumes and returns the next word, or returns "" at the end of the line. */
static const char *rule_parser_take(struct rule_parser_line *line)
{
	const char *word = line->rest;
	line->rest += strcspn(word, " ");
	if (*line->rest != '\0') {
		*line->rest++ = '\0';
	}
	return word;
}

static rt_err rule_parser_expected(
	const char *label, const char *what, const char *found, struct rt_errinfo *info)
{
	return rt_errinfo_wrap(
		info, rt_scan_expected(what, rt_bytes_str(found), info), "%s", label);
}

/* Returns 0 if the word ends in "am" and 12 if it ends in "pm", and subtracts the suffix from
 * *size. Returns -1 if the word has neither suffix. */
static int rule_parser_half_day(const char *word, size_t *size)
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

static rt_err rule_parser_refuse_time(const char *word, struct rt_errinfo *info)
{
	const bool several = strchr(word, ':') != strrchr(word, ':') && strpbrk(word, ",-") != NULL;
	return rule_parser_expected("time of day",
		several ? "one time (for several write \"cron 30 9,17 * * *\", or add a schedule "
			  "for "
			  "each)"
		: isalpha((uint8_t)word[0]) ? "00:00 to 23:59 (days are listed with commas, as in "
					      "\"weekly mon,thu 09:30\")"
					    : "00:00 to 23:59, as in 09:30, 09:30:15 or 9:30pm",
		word, info);
}

/* Parses a time of day into the pattern, and appends its canonical form to parsed->text. */
static rt_err rule_parser_read_time(
	const char *word, struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	size_t size = strlen(word);
	const int half = rule_parser_half_day(word, &size);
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
		return rule_parser_refuse_time(word, info);
	}
	parsed->pattern.hours = UINT64_C(1) << hour;
	parsed->pattern.minutes = UINT64_C(1) << minute;
	parsed->pattern.second = second;
	const size_t used = strlen(parsed->text);
	snprintf(parsed->text + used, sizeof(parsed->text) - used,
		second != 0 ? " %02d:%02d:%02d" : " %02d:%02d", hour, minute, second);
	return RT_OK;
}

static rt_err rule_parser_read_days(struct rule_parser_line *line, enum rt_cron_field field,
	struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	const bool weekly = field == RT_CRON_WEEKDAY;
	uint64_t *set = weekly ? &parsed->pattern.weekdays : &parsed->pattern.days;
	char days[RT_CRON_FIELD_CHARS];
	const char *word = rule_parser_take(line);
	if (strchr(word, ':') != NULL) {
		return rule_parser_expected(weekly ? "weekday" : "day",
			weekly ? "days before the time, as in \"weekly mon 09:00\""
			       : "days before the time, as in \"monthly 1 09:00\"",
			word, info);
	}
	RT_TRY(rt_cron_field_read(field, word, set, info));
	rt_rule_warn_days(field, word, *set, parsed->warning);
	rt_cron_field_print(field, *set, days);
	snprintf(parsed->text, sizeof(parsed->text), "%s %s", weekly ? "weekly" : "monthly", days);
	return rule_parser_read_time(rule_parser_take(line), parsed, info);
}

static rt_err rule_parser_read_fields(const char *const typed[RT_CRON_FIELDS],
	struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	const char *words[RT_CRON_FIELDS];
	struct rt_pattern *pattern = &parsed->pattern;
	uint64_t *const sets[RT_CRON_FIELDS] = {&pattern->minutes, &pattern->hours, &pattern->days,
		&pattern->months, &pattern->weekdays};
	for (enum rt_cron_field i = 0; i < RT_CRON_FIELDS; i++) {
		const bool of_days = i == RT_CRON_DAY || i == RT_CRON_WEEKDAY;
		words[i] = of_days && strcmp(typed[i], "?") == 0 ? "*" : typed[i];
		RT_TRY(rt_cron_field_read(i, words[i], sets[i], info));
	}
	parsed->any_hour = words[RT_CRON_HOUR][0] == '*';
	pattern->either_day = words[RT_CRON_DAY][0] != '*' && words[RT_CRON_WEEKDAY][0] != '*';
	snprintf(parsed->text, sizeof(parsed->text), "cron %s %s %s %s %s", words[0], words[1],
		words[2], words[3], words[4]);
	for (char *at = parsed->text; *at != '\0'; at++) {
		*at = (char)tolower((uint8_t)*at);
	}
	if (rt_pattern_first(pattern, 0) == RT_PATTERN_NEVER) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"day: the rule never fires: month \"%s\" has no day \"%s\"",
			words[RT_CRON_MONTH], words[RT_CRON_DAY]);
	}
	rt_rule_warn_cron(typed, pattern, parsed->warning);
	return RT_OK;
}

static rt_err rule_parser_read_nickname(
	const char *word, struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	static const struct {
		const char *name, *words[RT_CRON_FIELDS];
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
			return rule_parser_read_fields(nicknames[i].words, parsed, info);
		}
	}
	return rule_parser_expected(
		"cron", "@hourly, @daily, @weekly, @monthly or @yearly", word, info);
}

static rt_err rule_parser_read_cron(const char *first, struct rule_parser_line *line,
	struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	const char *words[RT_CRON_FIELDS] = {first};
	if (first[0] == '@') {
		return rule_parser_read_nickname(first, parsed, info);
	}
	for (size_t i = 1; i < RT_CRON_FIELDS; i++) {
		words[i] = rule_parser_take(line);
	}
	/* Reject a sixth field. Other cron dialects have seconds first or a year last, so the first
	 * five fields could be misread. */
	char sixth[RT_RULE_MAX + 1];
	uint64_t set;
	snprintf(sixth, sizeof(sixth), "%.*s", (int)strcspn(line->rest, " #"), line->rest);
	if (isdigit((uint8_t)sixth[0]) || sixth[0] == '?' || sixth[0] == '*' ||
		rt_cron_field_read(RT_CRON_WEEKDAY, sixth, &set, NULL) == RT_OK) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"cron: expected five fields (minute, hour, day, month, weekday), found a "
			"sixth, \"%s\"; leave out the one for seconds or years",
			sixth);
	}
	return rule_parser_read_fields(words, parsed, info);
}

static rt_err rule_parser_read_times(const char *kind, struct rule_parser_line *line,
	struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	parsed->pattern =
		(struct rt_pattern){.days = 0xfffffffe, .months = 0x1ffe, .weekdays = 0x7f};
	if (isalpha((uint8_t)kind[0]) && strcasecmp(kind, "cron") != 0) {
		rt_normalize_drop_fillers(line->rest, strcasecmp(kind, "monthly") == 0);
	}
	if (strcasecmp(kind, "daily") == 0) {
		snprintf(parsed->text, sizeof(parsed->text), "daily");
		return rule_parser_read_time(rule_parser_take(line), parsed, info);
	}
	if (strcasecmp(kind, "weekly") == 0) {
		return rule_parser_read_days(line, RT_CRON_WEEKDAY, parsed, info);
	}
	if (strcasecmp(kind, "monthly") == 0) {
		return rule_parser_read_days(line, RT_CRON_DAY, parsed, info);
	}
	if (strcasecmp(kind, "cron") == 0) {
		return rule_parser_read_cron(rule_parser_take(line), line, parsed, info);
	}
	if (kind[0] == '*' || kind[0] == '@' ||
		(isdigit((uint8_t)kind[0]) && strchr(line->rest, ' ') != NULL &&
			strchr(kind, ':') == NULL)) {
		return rule_parser_read_cron(kind, line, parsed, info);
	}
	return rule_parser_expected("first word", KINDS, kind, info);
}

/* Fails with a hint if the words in place of the zone are really more times or weekdays. */
static rt_err rule_parser_check_zone(const char *words, struct rt_errinfo *info)
{
	char first[RT_RULE_MAX + 1];
	uint64_t set;
	snprintf(first, sizeof(first), "%.*s", (int)strcspn(words, " "), words);
	if (isdigit((uint8_t)first[0])) {
		return rule_parser_expected("zone",
			"a name such as Europe/Berlin (one time of day is \"daily 09:30\", several "
			"are "
			"\"cron 30 9,17 * * *\")",
			words, info);
	}
	if (rt_cron_field_read(RT_CRON_WEEKDAY, first, &set, NULL) == RT_OK) {
		return rule_parser_expected("zone",
			"a name such as Europe/Berlin (days come first, as in \"weekly mon-fri "
			"09:30\")",
			words, info);
	}
	return RT_OK;
}

/* Consumes a leading CRON_TZ=Europe/Berlin or TZ=..., as other cron dialects write the zone.
 * Returns the zone's name, or NULL if there is no such prefix. */
static const char *rule_parser_take_zone(struct rule_parser_line *line)
{
	if (strncasecmp(line->rest, "CRON_TZ=", 8) != 0 && strncasecmp(line->rest, "TZ=", 3) != 0) {
		return NULL;
	}
	return strchr(rule_parser_take(line), '=') + 1;
}

rt_err rt_parse_rule_text(const char *text, struct rt_parsed_rule *out, struct rt_errinfo *info)
{
	struct rule_parser_line line = {.rest = line.text};
	struct rt_parsed_rule parsed = {0};
	RT_TRY(rt_normalize_rule(text, line.text, info));
	const char *zone = rule_parser_take_zone(&line);
	const char *kind = rule_parser_take(&line);
	if (strcasecmp(kind, "every") == 0 || strcasecmp(kind, "@every") == 0) {
		if (zone != NULL) {
			return rule_parser_expected(
				"every", "no zone, since an interval has none", zone, info);
		}
		if (rt_interval_read(line.rest, &parsed, info) != RT_OK) {
			return rt_errinfo_wrap(info, RT_E_INVAL, "every");
		}
	} else {
		RT_TRY(rule_parser_read_times(kind, &line, &parsed, info));
		RT_TRY(rule_parser_check_zone(line.rest, info));
		if (zone != NULL && *line.rest != '\0') {
			return rule_parser_expected(
				"zone", "only one zone, before or after the rule", line.rest, info);
		}
		zone = zone != NULL ? zone : *line.rest != '\0' ? line.rest : "UTC";
		snprintf(parsed.zone, sizeof(parsed.zone), "%s", zone);
	}
	*out = parsed;
	return RT_OK;
}
