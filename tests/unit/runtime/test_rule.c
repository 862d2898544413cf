/* The times of rules, with the zones of tests/fixtures/zones. The changes of clocks in the tables are
 * those that zdump(8) lists. */
/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/instant.h"
#include "runtime/base/random.h"
#include "runtime/calendar/rule.h"
#include "runtime/calendar/warnings.h"
#include "tests/support/test.h"

#define ZONES       "tests/fixtures/zones"
#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

/* A time to begin with, and all those of the rule that follow it; "never" is the end of them. */
struct row {
	const char *rule, *times[7];
};

static struct rt_rule *parsed(const char *text)
{
	struct rt_rule *rule = NULL;
	struct rt_errinfo info;
	if (rt_rule_parse(text, &rule, &info) != RT_OK) {
		fail_msg("\"%s\": %s", text, info.text);
	}
	return rule;
}

/* RFC 3339, where the seconds may be left out. */
static uint64_t instant(const char *text)
{
	char whole[48];
	uint64_t ms = 0;
	if (strcmp(text, "never") != 0) {
		snprintf(whole, sizeof(whole), "%.16s%s%s", text, text[16] == ':' ? "" : ":00",
			text + 16);
		assert_true(rt_instant_parse(whole, &ms));
	}
	return ms;
}

static void expect_next(const struct rt_rule *rule, uint64_t after_ms, const char *time)
{
	char after[RT_INSTANT_CHARS], found[RT_INSTANT_CHARS];
	const uint64_t next_ms = rt_rule_next(rule, after_ms);
	if (next_ms != instant(time)) {
		rt_instant_print(after_ms, after);
		rt_instant_print(next_ms, found);
		fail_msg("%s after %s: %s, not %s", rt_rule_text(rule), after, found, time);
	}
}

/* A node may ask at any moment between two times, also within the hour that comes twice. */
static void expect_rows(const struct row *rows, size_t count)
{
	for (const struct row *row = rows; row < rows + count; row++) {
		struct rt_rule *rule = parsed(row->rule);
		for (size_t i = 1; i < COUNT(row->times) && row->times[i] != NULL; i++) {
			const uint64_t from_ms = instant(row->times[i - 1]);
			const uint64_t to_ms = instant(row->times[i]);
			expect_next(rule, from_ms, row->times[i]);
			for (uint64_t k = 1; to_ms != 0 && k <= 200; k++) {
				expect_next(rule, from_ms + (to_ms - from_ms - 1) * k / 200,
					row->times[i]);
			}
		}
		rt_rule_free(rule);
	}
}

static void expect_rows_slim_and_fat(const struct row *rows, size_t count)
{
	setenv("TZDIR", ZONES "/fat", 1);
	expect_rows(rows, count);
	setenv("TZDIR", ZONES, 1);
	expect_rows(rows, count);
}

static void a_fixed_hour_that_does_not_exist_fires_when_the_gap_ends(void **state)
{
	static const struct row rows[] = {
		{"daily 02:30 Europe/Berlin", {"2027-03-27 02:30+01:00", "2027-03-28 03:00+02:00",
						      "2027-03-29 02:30+02:00"}},
		{"daily 02:00 Europe/Berlin", {"2027-03-27 02:00+01:00", "2027-03-28 03:00+02:00",
						      "2027-03-29 02:00+02:00"}},
		{"daily 01:59:59 Europe/Berlin",
			{"2027-03-28 00:00+01:00", "2027-03-28 01:59:59+01:00",
				"2027-03-29 01:59:59+02:00"}},
		{"0,30 1-3 * * * Europe/Berlin",
			{"2027-03-28 01:00+01:00", "2027-03-28 01:30+01:00",
				"2027-03-28 03:00+02:00", "2027-03-28 03:30+02:00",
				"2027-03-29 01:00+02:00"}},
		{"*/20 2 * * * Europe/Berlin", {"2027-03-27 02:40+01:00", "2027-03-28 03:00+02:00",
						       "2027-03-29 02:00+02:00"}},
		{"daily 02:30 America/New_York",
			{"2027-03-13 02:30-05:00", "2027-03-14 03:00-04:00",
				"2027-03-15 02:30-04:00"}},
		{"weekly sun 02:30 America/New_York",
			{"2006-03-26 02:30-05:00", "2006-04-02 03:00-04:00",
				"2006-04-09 02:30-04:00"}},
		{"daily 02:15 Australia/Lord_Howe",
			{"2027-10-02 02:15+10:30", "2027-10-03 02:30+11:00",
				"2027-10-04 02:15+11:00"}},
		{"daily 02:45 Australia/Lord_Howe",
			{"2027-10-02 02:45+10:30", "2027-10-03 02:45+11:00",
				"2027-10-04 02:45+11:00"}},
		{"monthly 28 02:30 Europe/Berlin",
			{"2100-02-28 02:30+01:00", "2100-03-28 03:00+02:00",
				"2100-04-28 02:30+02:00"}},
	};
	(void)state;
	expect_rows_slim_and_fat(rows, COUNT(rows));
}

static void a_fixed_hour_that_comes_twice_fires_the_first_time(void **state)
{
	static const struct row rows[] = {
		{"daily 02:30 Europe/Berlin", {"2027-10-30 02:30+02:00", "2027-10-31 02:30+02:00",
						      "2027-11-01 02:30+01:00"}},
		{"daily 03:00 Europe/Berlin", {"2027-10-30 03:00+02:00", "2027-10-31 03:00+01:00",
						      "2027-11-01 03:00+01:00"}},
		{"0,30 1-3 * * * Europe/Berlin",
			{"2027-10-31 01:30+02:00", "2027-10-31 02:00+02:00",
				"2027-10-31 02:30+02:00", "2027-10-31 03:00+01:00",
				"2027-10-31 03:30+01:00"}},
		{"daily 01:30 America/New_York",
			{"2027-11-06 01:30-04:00", "2027-11-07 01:30-04:00",
				"2027-11-08 01:30-05:00"}},
		{"daily 01:45 Australia/Lord_Howe",
			{"2027-04-03 01:45+11:00", "2027-04-04 01:45+11:00",
				"2027-04-05 01:45+10:30"}},
		{"daily 02:00 Australia/Lord_Howe",
			{"2027-04-03 02:00+11:00", "2027-04-04 02:00+10:30",
				"2027-04-05 02:00+10:30"}},
		{"daily 02:30 Europe/Berlin", {"2100-10-30 02:30+02:00", "2100-10-31 02:30+02:00",
						      "2100-11-01 02:30+01:00"}},
	};
	(void)state;
	expect_rows_slim_and_fat(rows, COUNT(rows));
}

static void any_hour_leaves_out_the_gap(void **state)
{
	static const struct row rows[] = {
		{"30 * * * * Europe/Berlin", {"2027-03-28 00:30+01:00", "2027-03-28 01:30+01:00",
						     "2027-03-28 03:30+02:00"}},
		{"30 */2 * * * Europe/Berlin",
			{"2027-03-28 00:30+01:00", "2027-03-28 04:30+02:00"}},
		{"@hourly America/New_York", {"2027-03-14 01:00-05:00", "2027-03-14 03:00-04:00",
						     "2027-03-14 04:00-04:00"}},
		{"15,45 * * * * Australia/Lord_Howe",
			{"2027-10-03 01:15+10:30", "2027-10-03 01:45+10:30",
				"2027-10-03 02:45+11:00", "2027-10-03 03:15+11:00"}},
	};
	(void)state;
	expect_rows_slim_and_fat(rows, COUNT(rows));
}

static void any_hour_fires_both_times(void **state)
{
	static const struct row rows[] = {
		{"30 * * * * Europe/Berlin",
			{"2027-10-31 01:30+02:00", "2027-10-31 02:30+02:00",
				"2027-10-31 02:30+01:00", "2027-10-31 03:30+01:00"}},
		{"0 */2 31 10 * Europe/Berlin",
			{"2027-01-01 00:00+01:00", "2027-10-31 00:00+02:00",
				"2027-10-31 02:00+02:00", "2027-10-31 02:00+01:00",
				"2027-10-31 04:00+01:00"}},
		{"@hourly America/New_York",
			{"2027-11-07 00:00-04:00", "2027-11-07 01:00-04:00",
				"2027-11-07 01:00-05:00", "2027-11-07 02:00-05:00"}},
		{"15,45 * * * * Australia/Lord_Howe",
			{"2027-04-04 01:15+11:00", "2027-04-04 01:45+11:00",
				"2027-04-04 01:45+10:30", "2027-04-04 02:15+10:30"}},
	};
	(void)state;
	expect_rows_slim_and_fat(rows, COUNT(rows));
}

/* Winter as the exception; changes at -1:00 and at 24:00; a day that was left out. */
static void odd_zones_follow_the_same_rules(void **state)
{
	static const struct row rows[] = {
		{"daily 01:30 Europe/Dublin",
			{"2027-03-27 01:30Z", "2027-03-28 02:00+01:00", "2027-03-29 01:30+01:00"}},
		{"daily 01:30 Europe/Dublin",
			{"2027-10-30 01:30+01:00", "2027-10-31 01:30+01:00", "2027-11-01 01:30Z"}},
		{"daily 23:30 America/Nuuk", {"2027-03-26 23:30-02:00", "2027-03-28 00:00-01:00",
						     "2027-03-28 23:30-01:00"}},
		{"@daily America/Santiago", {"2027-09-04 00:00-04:00", "2027-09-05 01:00-03:00",
						    "2027-09-06 00:00-03:00"}},
		{"0 */24 2-8 9 */7 America/Santiago", {"2027-01-01 00:00Z", "never"}},
		{"daily 12:00 Pacific/Apia", {"2011-12-29 12:00-10:00", "2011-12-31 00:00+14:00",
						     "2011-12-31 12:00+14:00"}},
	};
	(void)state;
	expect_rows(rows, COUNT(rows));
}

static void leap_days_and_the_ends_of_years_are_the_calendars(void **state)
{
	static const struct row rows[] = {
		{"daily 12:00", {"2028-02-28 12:00Z", "2028-02-29 12:00Z", "2028-03-01 12:00Z"}},
		{"daily 12:00", {"2100-02-28 12:00Z", "2100-03-01 12:00Z"}},
		{"0 0 29 2 * Europe/Berlin",
			{"2092-03-01 00:00Z", "2096-02-29 00:00+01:00", "2104-02-29 00:00+01:00"}},
		{"0 0 29 2 */7", {"2027-01-01 00:00Z", "2032-02-29 00:00Z", "2060-02-29 00:00Z",
					 "2088-02-29 00:00Z", "2128-02-29 00:00Z"}},
		{"monthly last 23:00",
			{"2027-12-31 23:00Z", "2028-01-31 23:00Z", "2028-02-29 23:00Z",
				"2028-03-31 23:00Z", "2028-04-30 23:00Z"}},
		{"0 0 L 2 *", {"2099-03-01 00:00Z", "2100-02-28 00:00Z"}},
		{"monthly 31 06:00",
			{"2027-01-31 06:00Z", "2027-03-31 06:00Z", "2027-05-31 06:00Z"}},
		{"daily 23:59:59 America/New_York",
			{"2026-12-31 12:00Z", "2026-12-31 23:59:59-05:00",
				"2027-01-01 23:59:59-05:00"}},
		{"@yearly Australia/Lord_Howe",
			{"2026-12-31 12:00Z", "2027-01-01 00:00+11:00", "2028-01-01 00:00+11:00"}},
		{"weekly thu,mon 09:00 Europe/Berlin",
			{"2026-12-28 09:00+01:00", "2026-12-31 09:00+01:00",
				"2027-01-04 09:00+01:00"}},
		{"daily 20:00 America/New_York", {"1970-01-01 00:00Z", "1969-12-31 20:00-05:00"}},
		{"daily 12:00 America/New_York",
			{"9999-12-31 00:00Z", "9999-12-31 12:00-05:00", "never"}},
		{"0 * * * * America/New_York", {"9999-12-31 22:00Z", "9999-12-31 23:00Z", "never"}},
	};
	(void)state;
	expect_rows(rows, COUNT(rows));
}

static void cron_reads_its_fields_as_crontab_does(void **state)
{
	static const struct row rows[] = {
		{"10-30/10,59 6 * * *",
			{"2027-01-01 00:00Z", "2027-01-01 06:10Z", "2027-01-01 06:20Z",
				"2027-01-01 06:30Z", "2027-01-01 06:59Z", "2027-01-02 06:10Z"}},
		{"5/25 * * * *", {"2027-01-01 00:05Z", "2027-01-01 00:30Z", "2027-01-01 00:55Z",
					 "2027-01-01 01:05Z"}},
		{"0 0 * * 7", {"2027-01-01 00:00Z", "2027-01-03 00:00Z", "2027-01-10 00:00Z"}},
		{"@weekly", {"2027-01-01 00:00Z", "2027-01-03 00:00Z", "2027-01-10 00:00Z"}},
		{"0 0 * * sat-mon", {"2027-01-01 00:00Z", "2027-01-02 00:00Z", "2027-01-03 00:00Z",
					    "2027-01-04 00:00Z", "2027-01-09 00:00Z"}},
		{"0 0 1 dec-feb *", {"2027-01-01 00:00Z", "2027-02-01 00:00Z", "2027-12-01 00:00Z",
					    "2028-01-01 00:00Z"}},
		{"0 0 1 */5 *", {"2027-01-01 00:00Z", "2027-06-01 00:00Z", "2027-11-01 00:00Z"}},
		/* The 13th, and Fridays. */
		{"0 0 13 * fri", {"2027-01-01 00:00Z", "2027-01-08 00:00Z", "2027-01-13 00:00Z",
					 "2027-01-15 00:00Z"}},
		{"0 0 30 2 mon", {"2027-01-01 00:00Z", "2027-02-01 00:00Z"}},
		/* Fridays that are odd days. */
		{"0 0 */2 * fri", {"2027-01-01 00:00Z", "2027-01-15 00:00Z", "2027-01-29 00:00Z",
					  "2027-02-05 00:00Z"}},
	};
	(void)state;
	expect_rows(rows, COUNT(rows));
}

static void every_counts_from_1970_and_keeps_its_distance(void **state)
{
	static const struct row rows[] = {
		{"every 15m", {"2027-10-31 00:37Z", "2027-10-31 00:45Z", "2027-10-31 01:00Z"}},
		{"every 1h30m", {"2026-12-31 22:00Z", "2026-12-31 22:30Z", "2027-01-01 00:00Z"}},
		{"every 1.5s",
			{"1970-01-01 00:00Z", "1970-01-01 00:00:01.5Z", "1970-01-01 00:00:03Z"}},
		{"every week", {"2027-01-01 00:00Z", "2027-01-07 00:00Z"}},
		{"every 1d", {"9999-12-30 00:00Z", "9999-12-31 00:00Z", "never"}},
	};
	(void)state;
	expect_rows(rows, COUNT(rows));
	struct rt_rule *rule = parsed("every 1s");
	assert_int_equal(rt_rule_next(rule, UINT64_MAX), 0);
	rt_rule_free(rule);
}

static void the_stored_spelling_is_one_and_is_read_as_itself(void **state)
{
	static const char *const spellings[][2] = {
		{"Every 15 Minutes", "every 15m"},
		{"every 1h 30m", "every 90m"},
		{"every 1d 12h", "every 36h"},
		{"every 1 day 12 hours", "every 36h"},
		{"every 1w 2d", "every 9d"},
		{"every hour", "every 1h"},
		{"every 2 weeks", "every 14d"},
		{"every 1.05s", "every 1.05s"},
		{"\xef\xbb\xbf DAILY\t2:30\xc2\xa0 europe/BERLIN\r\n", "daily 02:30 Europe/Berlin"},
		{"daily 02:30:00 utc", "daily 02:30 UTC"},
		{"daily 02:30:15", "daily 02:30:15 UTC"},
		{"weekly Sunday, tues ,1,wed 9:00", "weekly mon-wed,sun 09:00 UTC"},
		{"weekly sat-sun 09:00", "weekly sat,sun 09:00 UTC"},
		{"monthly Last,15,3,1,2 06:00", "monthly 1-3,15,last 06:00 UTC"},
		{"monthly L 06:00", "monthly last 06:00 UTC"},
		{"30  2 * JAN Mon-Fri america/new_york",
			"cron 30 2 * jan mon-fri America/New_York"},
		{"CRON @Monthly", "cron 0 0 1 * * UTC"},
		{"every 33h", "every 33h"},
		{"every 2010m", "every 2010m"},
		{"every 1d12h", "every 36h"},
		{"@every 1h30m", "every 90m"},
		{"every 15m # quarters\r\n", "every 15m"},
		{"\xe2\x80\x98"
		 "daily 09:00\xe2\x80\x99",
			"daily 09:00 UTC"},
		{"\"0 9 * * *\"\t#B\xc3\xbcro", "cron 0 9 * * * UTC"},
		{"Daily at 9:00 pm in Europe/Berlin", "daily 21:00 Europe/Berlin"},
		{"daily 9\xe2\x80\xaf"
		 "AM",
			"daily 09:00 UTC"},
		{"daily 12am", "daily 00:00 UTC"},
		{"daily 12:30:15 p.m.", "daily 12:30:15 UTC"},
		{"weekly mon\xe2\x80\x93"
		 "fri 2:30pm",
			"weekly mon-fri 14:30 UTC"},
		{"weekly mon - wed 09:00", "weekly mon-wed 09:00 UTC"},
		{"weekly on Monday to Wednesday and Friday at 09:00",
			"weekly mon-wed,fri 09:00 UTC"},
		{"monthly on the 1st and the 22nd at 06:00", "monthly 1,22 06:00 UTC"},
		{"CRON_TZ=Europe/Berlin 0 9 * * *", "cron 0 9 * * * Europe/Berlin"},
		{"TZ=America/New_York @daily", "cron 0 0 * * * America/New_York"},
		{"0 9 ? * MON", "cron 0 9 * * mon UTC"},
		{"0 9 1 * ?", "cron 0 9 1 * * UTC"},
	};
	(void)state;
	for (size_t i = 0; i < 2 * COUNT(spellings); i++) {
		struct rt_rule *rule = parsed(spellings[i / 2][i % 2]);
		assert_string_equal(rt_rule_text(rule), spellings[i / 2][1]);
		rt_rule_free(rule);
	}
}

static void expect_refusal(const char *text, rt_err expected, const char *place, const char *found)
{
	struct rt_rule *rule = NULL;
	struct rt_errinfo info = {0};
	if (rt_rule_parse(text, &rule, &info) != expected ||
		strncmp(info.text, place, strlen(place)) != 0 || strstr(info.text, found) == NULL) {
		fail_msg("\"%s\": %s: %s", text, rt_err_name(info.code), info.text);
	}
	assert_err(rt_rule_parse(text, &rule, NULL), expected);
	assert_null(rule);
}

static void a_refusal_names_the_place_and_what_stood_there(void **state)
{
	static const char *const bad[][3] = {
		{"", "first word: expected every, daily", "\"\""},
		{"dialy 02:30", "first word", "\"dialy\""},
		{"15m", "first word", "\"15m\""},
		{"every", "every", "with its unit"},
		{"every 15", "every", "\"15\""},
		{"every 0.5s", "every", "at least 1s"},
		{"every 5M", "every", "\"5M\""},
		{"every 1 month", "every", "monthly"},
		{"every year", "every", "monthly"},
		{"every day 02:30", "every", "daily"},
		{"every 1d Europe/Berlin", "every", "zones"},
		{"daily", "time of day", "\"\""},
		{"daily 24:00", "time of day", "\"24:00\""},
		{"daily 2:3", "time of day", "\"2:3\""},
		{"daily 02:60", "time of day", "\"02:60\""},
		{"daily 02:30:60", "time of day", "\"02:30:60\""},
		{"daily 14:30 pm", "time of day", "\"14:30pm\""},
		{"daily 0:30am", "time of day", "\"0:30am\""},
		{"daily 02:30,14:30", "time of day", "\"02:30,14:30\""},
		{"daily 02:30 +01:00", "zone", "\"+01:00\""},
		{"daily 02:30 Europe/Berlin now", "zone", "\"Europe/Berlin now\""},
		{"weekly 09:00", "weekday", "\"09:00\""},
		{"weekly mo 09:00", "weekday", "\"mo\""},
		{"weekly mon,,tue 09:00", "weekday", "\"mon,,tue\""},
		{"weekly m\xc3\xa4r 09:00", "after \"weekly m\"", "0xc3"},
		{"daily \x1b[2J", "after \"daily\"", "0x1b"},
		{"monthly 0 06:00", "day", "\"0\""},
		{"monthly 1,32 06:00", "day", "\"32\""},
		{"60 * * * *", "minute: expected 0 to 59", "\"60\""},
		{"*/90 * * * *", "minute: expected a step of 1 to 60", "\"90\""},
		{"*/0 * * * *", "minute", "\"0\""},
		{"0 22-2 * * *", "hour: expected a range from low to high", "\"22-2\""},
		{"0 0 * 13 *", "month", "\"13\""},
		{"0 0 * * 8", "weekday", "\"8\""},
		{"0 0 * * 5L", "weekday", "\"5L\""},
		{"0 0 * *", "weekday", "\"\""},
		{"0 0 * * Europe/Berlin", "weekday", "\"Europe/Berlin\""},
		{"0 30 2 * * *", "cron", "seconds or years"},
		{"0 0 9 * * mon-fri", "cron", "seconds or years"},
		{"@reboot", "cron", "\"@reboot\""},
		{"0 0 30 feb *", "day: the rule never fires", "\"30\""},
		{"0 0 31 4,6 *", "day: the rule never fires", "\"4,6\""},
	};
	(void)state;
	for (size_t i = 0; i < COUNT(bad); i++) {
		expect_refusal(bad[i][0], RT_E_INVAL, bad[i][1], bad[i][2]);
	}
	expect_refusal("daily 02:30 Europe/Bonn", RT_E_NOTFOUND, "zone", "\"Europe/Bonn\"");
}

static void a_refusal_names_the_rule_that_was_probably_meant(void **state)
{
	static const char *const bad[][2] = {
		{"every day 9h", "\"daily 09:00\", or \"every 33h\""},
		{"every day 9h30m", "\"daily 09:30\""},
		{"every day9h", "\"daily 09:00\""},
		{"Every 1 Day 9H", "\"daily 09:00\""},
		{"every 2 days 9h", "\"every 57h\""},
		{"every 24h 9h", "\"daily 09:00\""},
		{"every week 9h", "\"weekly mon 09:00\""},
		{"every hour 15m", "\"cron 15 * * * *\""},
		{"@every day 9h", "\"daily 09:00\""},
		{"every day 9h30", "\"daily 09:00 ZONE\""},
		{"every day at 9pm Europe/Berlin", "write \"daily 21:00 Europe/Berlin\""},
		{"every Monday 9:00", "write \"weekly mon 09:00 UTC\""},
		{"every weekday at 9:00", "write \"weekly mon-fri 09:00 UTC\""},
		{"every month on the 1st at 9:00", "write \"monthly 1 09:00 UTC\""},
		{"every minute 30s", "\"every 90s\""},
		{"weekly 2nd 09:00", "mon to sun"},
		{"every 3 months", "*/3"},
		{"every 1,5h", "1.5h"},
		{"hourly", "\"@hourly\""},
		{"09:00 every day", "\"daily 09:00\""},
		{"daily 9h", "09:30"},
		{"daily 9.30", "09:30"},
		{"daily 09:00 and 17:00", "cron 30 9,17"},
		{"daily 09:00 17:00", "cron 30 9,17"},
		{"daily 09:00 mon-fri", "weekly mon-fri"},
		{"@daily 09:00", "daily 09:30"},
		{"weekly mon thu 09:00", "mon,thu"},
		{"monthly 09:00", "monthly 1 09:00"},
		{"0 0 9 * * MON Europe/Berlin", "a sixth, \"MON\""},
		{"0 9 ? * MON *", "a sixth"},
		{"0 9 * * mon#1", "1-7"},
		{"0 9 * * mon #2", "\"#2\""},
		{"daily 09:00 # first\ndaily 17:00", "zone"},
		{"CRON_TZ=UTC 0 9 * * * Europe/Berlin", "before or after the rule"},
		{"CRON_TZ= 0 9 * * *", "zone"},
		{"TZ=Europe/Berlin every 1d", "no zone"},
	};
	(void)state;
	for (size_t i = 0; i < COUNT(bad); i++) {
		expect_refusal(bad[i][0], RT_E_INVAL, "", bad[i][1]);
	}
}

static void only_a_rule_that_probably_means_something_else_has_a_warning(void **state)
{
	static const char *const rules[][2] = {
		{"monthly 1/15 09:00", "fires on 1,16,31"},
		{"weekly mon/2 09:00", "fires on mon,wed,fri"},
		{"monthly 31 09:00", "\"last\""},
		{"0 9 15,30 * *", "\"last\""},
		{"0 9 */2 * mon", "only when both"},
		{"0 9 1-7 * mon", "and also"},
		{"0 9 */10 * *", "fires on 1,11,21,31"},
		{"0 9 ? * 2", "Quartz"},
		{"* 9 * * *", "each minute"},
		{"* */2 * * *", "each minute"},
		{"*/45 * * * *", "every 45m"},
		{"0/45 * * * *", "every 45m"},
		{"0 */5 * * *", "every 5h"},
		{"every 1d9h", "daily"},
		{"every 1d 9h", "daily"},
		{"every 1 day 9 hours", "daily"},
		{"every 1.30h", "1h30m"},
		{"every week", "Thursdays"},
		{"every 30d", "monthly"},
		{"every day", NULL},
		{"every 1.25h", NULL},
		{"every 33h", NULL},
		{"monthly 1,15,last 09:00 Europe/Berlin", NULL},
		{"weekly mon-fri 09:00", NULL},
		{"* * * * *", NULL},
		{"*/15 8-18 * * 1-5", NULL},
		{"0 0 31 12 *", NULL},
		{"0 9 ? * mon", NULL},
		{"@yearly", NULL},
	};
	(void)state;
	for (size_t i = 0; i < COUNT(rules); i++) {
		struct rt_rule *rule = parsed(rules[i][0]);
		const char *said = rt_rule_warning(rule, 0), *expected = rules[i][1];
		if (expected == NULL ? said != NULL : said == NULL || !strstr(said, expected)) {
			fail_msg("\"%s\": %s", rules[i][0], said != NULL ? said : "no warning");
		}
		assert_null(rt_rule_warning(rule, 1));
		rt_rule_free(rule);
	}
}

static void a_zone_without_summer_time_or_with_a_reversed_sign_has_a_warning(void **state)
{
	static const char *const zones[][2] = {{"EST", "America/New_York"},
		{"Etc/GMT+2", "is UTC-2"}, {"Etc/GMT-10", "is UTC+10"}, {"Etc/GMT", ""},
		{"UTC", ""}, {"EST5EDT", ""}};
	(void)state;
	for (size_t i = 0; i < COUNT(zones); i++) {
		char said[RT_WARNING_CHARS] = "";
		rt_rule_warn_zone(zones[i][0], said);
		assert_non_null(strstr(said, zones[i][1]));
		assert_int_equal(said[0] == '\0', zones[i][1][0] == '\0');
	}
}

static void a_time_is_shown_as_the_clocks_of_the_zone_show_it(void **state)
{
	char local[RT_RULE_LOCAL_CHARS];
	struct rt_rule *york = parsed("daily 21:00 America/New_York"), *utc = parsed("daily 21:00");
	(void)state;
	assert_true(rt_rule_local(york, instant("2027-07-01 01:00Z"), local));
	assert_string_equal(local, "2027-06-30T21:00:00-04:00");
	assert_false(rt_rule_local(utc, instant("2027-07-01 21:00Z"), local));
	rt_rule_free(york);
	rt_rule_free(utc);
}

static void what_is_accepted_fits_the_limit_as_it_is_stored(void **state)
{
	char text[2 * RT_RULE_MAX] = "10";
	(void)state;
	while (strlen(text) < RT_RULE_MAX - strlen("cron  * * * * UTC") - 1) {
		strcat(text, ",1");
	}
	strcat(text, "0 * * * *");
	struct rt_rule *rule = parsed(text);
	assert_int_equal(strlen(rt_rule_text(rule)), RT_RULE_MAX);
	rt_rule_free(parsed(rt_rule_text(rule)));
	rt_rule_free(rule);
	strcat(text, "/1");
	expect_refusal(text, RT_E_INVAL, "a rule may have at most 200 bytes", "202");
	strcat(text, " Europe/Berlin");
	expect_refusal(text, RT_E_INVAL, "a rule may have at most 200 bytes", "207");
}

static void mistype(char *text, struct rt_random *random)
{
	static const char keys[] = "0123456789012345 ,,--**//:.@Lmsdh\t\xc2\xa0";
	const uint32_t size = (uint32_t)strlen(text), at = rt_random_below(random, size);
	const uint32_t how = rt_random_below(random, 3);
	if (how == 0) {
		memmove(text + at, text + at + 1, size - at);
		return;
	}
	if (how == 1) {
		memmove(text + at + 1, text + at, size - at + 1);
	}
	text[at] = keys[rt_random_below(random, sizeof(keys) - 1)];
}

static void a_mistyped_rule_is_refused_or_stored_with_the_same_times(void **state)
{
	static const char *const rules[] = {"every 1h30m", "every 2.25 s", "daily 02:30:15",
		"weekly 1-3,sat 09:00", "monthly 1,15-20,last 23:00", "*/5 1-3,7 */2 1-12/3 0-7",
		"cron 0 * 29,L 2 * Europe/Berlin", "30 2 * * 5 Australia/Lord_Howe",
		"monthly 1st and 2nd at 9 pm # x", "TZ=UTC 0 9 ? * 1 - 5"};
	struct rt_random random;
	size_t accepted = 0;
	(void)state;
	rt_random_seed(&random, 1);
	for (size_t i = 0; i < 20000; i++) {
		char text[64];
		struct rt_rule *rule = NULL;
		strcpy(text, rules[i % COUNT(rules)]);
		for (size_t k = 0; k <= i % 3; k++) {
			mistype(text, &random);
		}
		if (rt_rule_parse(text, &rule, NULL) != RT_OK) {
			continue;
		}
		struct rt_rule *stored = parsed(rt_rule_text(rule));
		assert_string_equal(rt_rule_text(stored), rt_rule_text(rule));
		uint64_t after_ms = rt_random_next(&random) % instant("9000-01-01 00:00Z");
		for (int k = 0; k < 4; k++) {
			const uint64_t next_ms = rt_rule_next(rule, after_ms);
			assert_true(next_ms > after_ms);
			assert_int_equal(rt_rule_next(stored, next_ms - 1), next_ms);
			assert_int_equal(rt_rule_next(stored, after_ms), next_ms);
			after_ms = next_ms;
		}
		rt_rule_free(stored);
		rt_rule_free(rule);
		accepted++;
	}
	assert_in_range(accepted, 1000, 10000);
}

static int use_own_zones(void **state)
{
	(void)state;
	return setenv("TZDIR", ZONES, 1);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup(name, use_own_zones)
	const struct CMUnitTest tests[] = {
		CASE(a_fixed_hour_that_does_not_exist_fires_when_the_gap_ends),
		CASE(a_fixed_hour_that_comes_twice_fires_the_first_time),
		CASE(any_hour_leaves_out_the_gap),
		CASE(any_hour_fires_both_times),
		CASE(odd_zones_follow_the_same_rules),
		CASE(leap_days_and_the_ends_of_years_are_the_calendars),
		CASE(cron_reads_its_fields_as_crontab_does),
		CASE(every_counts_from_1970_and_keeps_its_distance),
		CASE(the_stored_spelling_is_one_and_is_read_as_itself),
		CASE(a_refusal_names_the_place_and_what_stood_there),
		CASE(a_refusal_names_the_rule_that_was_probably_meant),
		CASE(only_a_rule_that_probably_means_something_else_has_a_warning),
		CASE(a_zone_without_summer_time_or_with_a_reversed_sign_has_a_warning),
		CASE(a_time_is_shown_as_the_clocks_of_the_zone_show_it),
		CASE(what_is_accepted_fits_the_limit_as_it_is_stored),
		CASE(a_mistyped_rule_is_refused_or_stored_with_the_same_times),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
