/*
 * interval.c - parses "every ..." rules, and suggests a calendar rule where the user probably meant
 * one.
 */
#include "runtime/calendar/interval.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "runtime/base/duration.h"
#include "runtime/base/scan.h"

#define HOUR_MS UINT64_C(3600000)
#define DAY_MS  (24 * HOUR_MS)
#define WEEK_MS (7 * DAY_MS)
#define DIGITS  "0123456789"

/* One number with its unit: the "30m" of "1h 30m". */
struct term {
	uint64_t unit_ms; /* 0 if the text is not a valid term */
	bool numbered;
	bool spelled; /* true for "day", false for "d" */
	const char *end;
};

static struct term interval_term(const char *at)
{
	static const struct rt_duration_limits any = {
		.unit = RT_UNIT_MS, .max = 366 * DAY_MS, .lenient = true};
	char one[16];
	at += strspn(at, " ");
	struct term term = {.numbered = strspn(at, DIGITS ".") > 0};
	at += strspn(at, DIGITS ".");
	at += strspn(at, " ");
	for (term.end = at; isalpha((uint8_t)*term.end);) {
		term.end++;
	}
	term.spelled = term.end - at > 1;
	snprintf(one, sizeof(one), "1%.*s", (int)(term.end - at), at);
	if (rt_duration_parse(rt_bytes_str(one), &any, &term.unit_ms, NULL) != RT_OK) {
		term.unit_ms = 0;
	}
	return term;
}

/* Returns true, and fills *out, if `kind` (such as "daily") followed by `words` is a valid schedule
 * rule. */
static bool interval_reads_as(const char *kind, const char *words, struct rt_parsed_rule *out)
{
	char text[2 * RT_RULE_MAX];
	snprintf(text, sizeof(text), "%s %s", kind, words);
	return rt_parse_rule_text(text, out, NULL) == RT_OK;
}

/* Rejects a calendar rule that is written with "every", such as "every day at 9:00" or "every mon
 * 9:00". The error suggests the correct form. */
static rt_err interval_refuse_calendar(const char *words, struct rt_errinfo *info)
{
	const struct term first = interval_term(words);
	const bool one = !first.numbered || (words[0] == '1' && strspn(words, DIGITS ".") == 1);
	const char *kind = first.unit_ms == DAY_MS        ? "daily"
			   : first.unit_ms == WEEK_MS     ? "weekly"
			   : first.unit_ms == 30 * DAY_MS ? "monthly"
							  : NULL;
	struct rt_parsed_rule meant;
	if ((one && kind != NULL && interval_reads_as(kind, first.end, &meant)) ||
		(!first.numbered && interval_reads_as("weekly", words, &meant)) ||
		(strncasecmp(words, "weekday ", 8) == 0 &&
			interval_reads_as("weekly mon-fri", words + 8, &meant))) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected an interval alone, found \"%s\"; write \"%s %s\"", words,
			meant.text, meant.zone);
	}
	return rt_scan_expected(
		"seconds, minutes, hours, days or weeks alone (the calendar and zones are for "
		"\"daily 09:00 ZONE\", \"weekly mon 09:00\", \"monthly 1 09:00\" and, each third "
		"month, \"cron 0 9 1 */3 *\")",
		rt_bytes_str(words), info);
}

/* Rejects a rule such as "every day 9h" or "every hour 15m". The user means the second part as the
 * time at which to fire, but it would be added to the interval. */
static rt_err interval_refuse_offset(struct term first, uint64_t sum_ms, struct rt_errinfo *info)
{
	const char *offset = first.end + strspn(first.end, " ");
	char sum[RT_DURATION_CHARS], cure[64];
	uint64_t ms = 0;
	if (first.unit_ms < HOUR_MS) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"\"%s\" would be added to the interval; write \"every %s\" if that is "
			"meant",
			offset, rt_duration_format(sum_ms, RT_UNIT_MS, sum));
	}
	if (rt_duration_parse(rt_bytes_str(offset), &rt_duration_long_ms, &ms, NULL) != RT_OK) {
		ms = 0;
	}
	const unsigned hour = (unsigned)(ms % DAY_MS / HOUR_MS),
		       minute = (unsigned)(ms / 60000 % 60);
	if (first.unit_ms == HOUR_MS && ms < HOUR_MS) {
		snprintf(cure, sizeof(cure), "cron %u * * * *", minute);
	} else {
		snprintf(cure, sizeof(cure), "%s %02u:%02u",
			first.unit_ms == WEEK_MS ? "weekly mon" : "daily", hour, minute);
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"\"%s\" is a duration, not a time of day; write a rule such as \"%s\", or \"every "
		"%s\" if the sum is meant",
		offset, cure, rt_duration_format(sum_ms, RT_UNIT_MS, sum));
}

/* Returns true if the terms are meant to be added: each term has a number, and the units descend.
 * "1d 12h" and "1 day 12 hours" are sums. In "1 day 9h" the change of style means a time of day. */
static bool interval_is_sum(const char *words)
{
	for (struct term term = interval_term(words); *term.end != '\0';) {
		const struct term next = interval_term(term.end);
		if (!term.numbered || next.unit_ms == 0 || next.unit_ms >= term.unit_ms ||
			(term.unit_ms >= DAY_MS && term.spelled && !next.spelled)) {
			return false;
		}
		term = next;
	}
	return true;
}

static bool interval_has_calendar(const char *words)
{
	const struct term first = interval_term(words);
	for (struct term term = first; term.unit_ms != 0; term = interval_term(term.end)) {
		if (term.unit_ms > WEEK_MS) { /* Months and years vary in length. */
			return true;
		}
		if (*term.end == '\0') {
			return false;
		}
	}
	/* For text such as "15" or "5 mnutes" return false, because the duration parser gives the
	 * better error. */
	return strpbrk(words, ":/") != NULL || first.unit_ms != 0 ||
	       (!first.numbered && words[0] != '\0');
}

static void interval_print(struct rt_parsed_rule *parsed)
{
	static const struct {
		uint64_t ms;
		char name;
	} units[] = {{DAY_MS, 'd'}, {HOUR_MS, 'h'}, {60000, 'm'}, {1000, 's'}};
	const uint64_t ms = parsed->every_ms;
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
		if (ms % units[i].ms == 0) {
			snprintf(parsed->text, sizeof(parsed->text), "every %" PRIu64 "%c",
				ms / units[i].ms, units[i].name);
			return;
		}
	}
	snprintf(parsed->text, sizeof(parsed->text), "every %" PRIu64 ".%02" PRIu64 "s", ms / 1000,
		ms % 1000 / 10);
}

static void interval_warn(const char *words, struct rt_parsed_rule *parsed)
{
	const struct term first = interval_term(words);
	const char *point = strchr(words, '.');
	const uint64_t ms = parsed->every_ms, days = ms % DAY_MS == 0 ? ms / DAY_MS : 0;
	const char *why = NULL;
	if (first.unit_ms >= DAY_MS && *first.end != '\0' && days == 0) {
		why = "is the sum of its parts; for a time of day write \"daily 09:00\"";
	} else if (first.unit_ms == HOUR_MS && point != NULL && strspn(point + 1, DIGITS) == 2 &&
		   ms % (HOUR_MS / 4) != 0) {
		why = "takes its decimals as hundredths; for hours and minutes write \"every "
		      "1h30m\"";
	} else if (days == 7 || days == 14) {
		why = "fires on Thursdays at 00:00 UTC; for another day write \"weekly mon 09:00\"";
	} else if (days == 30 || days == 31 || days == 365) {
		why = "drifts through the calendar; for a date write \"monthly 1 09:00\" or "
		      "\"@yearly\"";
	}
	if (why != NULL) {
		snprintf(parsed->warning, sizeof(parsed->warning), "\"%.40s\" %s", parsed->text,
			why);
	}
}

rt_err rt_interval_read(const char *words, struct rt_parsed_rule *parsed, struct rt_errinfo *info)
{
	const struct term first = interval_term(words);
	const char *comma = words + strspn(words, DIGITS);
	char duration[RT_RULE_MAX + 2];
	if (comma > words && comma[0] == ',' && isdigit((uint8_t)comma[1])) {
		return rt_scan_expected("a decimal point (1.5h), or a number without separators",
			rt_bytes_str(words), info);
	}
	if (interval_has_calendar(words)) {
		return interval_refuse_calendar(words, info);
	}
	snprintf(duration, sizeof(duration), "%s%s", /* "hour" means "1hour" */
		!first.numbered && first.end - words > 2 ? "1" : "", words);
	RT_TRY(rt_duration_parse(
		rt_bytes_str(duration), &rt_duration_long_ms, &parsed->every_ms, info));
	if (!interval_is_sum(words)) {
		return interval_refuse_offset(first, parsed->every_ms, info);
	}
	if (parsed->every_ms % 10 != 0) {
		/* The rule is stored as text, in which seconds have only two decimals. */
		return rt_scan_expected("a multiple of 10ms", rt_bytes_str(words), info);
	}
	interval_print(parsed);
	interval_warn(words, parsed);
	return RT_OK;
}
