/* warnings.c - detects common mistakes in cron fields, lists of days and zone names. */
#include "runtime/calendar/warnings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define ALL_MINUTES  ((UINT64_C(1) << 60) - 1)
#define ALL_HOURS    ((UINT64_C(1) << 24) - 1)
#define ALL_DAYS     UINT64_C(0xfffffffe)
#define ALL_MONTHS   UINT64_C(0x1ffe)
#define ALL_WEEKDAYS UINT64_C(0x7f)

/* Returns the step of a field such as 0/15, which may have a star in place of the 0. Returns 0 for
 * any other field. */
static long warnings_step(const char *word)
{
	char *end = NULL;
	const long step = (word[0] == '*' || word[0] == '0') && word[1] == '/'
				  ? strtol(word + 2, &end, 10)
				  : 0;
	return step > 0 && *end == '\0' ? step : 0;
}

void rt_rule_warn_days(
	enum rt_cron_field field, const char *word, uint64_t set, char out[RT_WARNING_CHARS])
{
	char days[RT_CRON_FIELD_CHARS];
	rt_cron_field_print(field, set, days);
	if (strchr(word, '/') != NULL && set != ALL_DAYS && set != ALL_WEEKDAYS) {
		snprintf(out, RT_WARNING_CHARS,
			"the slash in \"%.40s\" is a step that restarts each %s, so this fires on "
			"%s; list days with commas, or use \"every\" for an even interval",
			word, field == RT_CRON_DAY ? "month" : "week", days);
	} else if (field == RT_CRON_DAY && (set & RT_PATTERN_LAST_DAY) == 0 && set >> 29 != 0 &&
		   (set >> 28 & 1) == 0) {
		snprintf(out, RT_WARNING_CHARS,
			"a month without day %d has no run on that day; for the end of each month "
			"write \"last\"",
			63 - __builtin_clzll(set));
	}
}

static void warnings_of_cron_days(const char *const words[RT_CRON_FIELDS],
	const struct rt_pattern *pattern, char out[RT_WARNING_CHARS])
{
	const char *day = words[RT_CRON_DAY], *weekday = words[RT_CRON_WEEKDAY];
	const bool some_days = (pattern->days & ALL_DAYS) != ALL_DAYS;
	const bool some_weekdays = pattern->weekdays != ALL_WEEKDAYS;
	if (pattern->either_day && (some_days || some_weekdays)) {
		snprintf(out, RT_WARNING_CHARS,
			"this fires on day \"%.40s\" and also on weekday \"%.40s\", as in "
			"crontab(5): "
			"one of them is enough; write * for the one that is not meant",
			day, weekday);
	} else if (some_days && some_weekdays) {
		snprintf(out, RT_WARNING_CHARS,
			"this fires only when both day \"%.40s\" and weekday \"%.40s\" fit, as in "
			"crontab(5); if one of them is enough, write a range such as 1-31/2 for "
			"*/2",
			day, weekday);
	} else if (day[0] == '?' && strpbrk(weekday, "0123456789") != NULL) {
		snprintf(out, RT_WARNING_CHARS,
			"weekday 1 is Monday here, but Sunday in Quartz and EventBridge; write "
			"names "
			"such as mon-fri for \"%.40s\"",
			weekday);
	} else if (some_weekdays) {
		rt_rule_warn_days(RT_CRON_WEEKDAY, weekday, pattern->weekdays, out);
	} else if (pattern->months == ALL_MONTHS || strchr(day, '/') != NULL) {
		rt_rule_warn_days(RT_CRON_DAY, day, pattern->days, out);
	}
}

void rt_rule_warn_cron(const char *const words[RT_CRON_FIELDS], const struct rt_pattern *pattern,
	char out[RT_WARNING_CHARS])
{
	const long minutes = warnings_step(words[RT_CRON_MINUTE]);
	const long hours = warnings_step(words[RT_CRON_HOUR]);
	if (pattern->minutes == ALL_MINUTES && pattern->hours != ALL_HOURS &&
		strchr(words[RT_CRON_HOUR], '-') == NULL) {
		snprintf(out, RT_WARNING_CHARS,
			"this fires each minute of hour \"%.40s\"; for once write 0 as the minute",
			words[RT_CRON_HOUR]);
	} else if (minutes > 0 && 60 % minutes != 0) {
		snprintf(out, RT_WARNING_CHARS,
			"*/%ld restarts each hour, so the gaps are uneven; for even ones write "
			"\"every %ldm\"",
			minutes, minutes);
	} else if (hours > 0 && 24 % hours != 0) {
		snprintf(out, RT_WARNING_CHARS,
			"*/%ld restarts each day, so the gaps are uneven; for even ones write "
			"\"every %ldh\"",
			hours, hours);
	} else {
		warnings_of_cron_days(words, pattern, out);
	}
}

void rt_rule_warn_zone(const char *name, char out[RT_WARNING_CHARS])
{
	static const char *const fixed[][2] = {
		{"EST", "America/New_York"}, {"MST", "America/Denver"}, {"GMT", "Europe/London"}};
	const char *offset = strncasecmp(name, "Etc/GMT", 7) == 0 ? name + 7 : "";
	const long hours = strtol(offset, NULL, 10);
	if (hours != 0) {
		snprintf(out, RT_WARNING_CHARS,
			"the zone %.20s is UTC%+ld: such names have the sign reversed, and no "
			"summer "
			"time; write a place, such as Europe/Berlin",
			name, -hours);
	}
	for (size_t i = 0; i < sizeof(fixed) / sizeof(fixed[0]); i++) {
		if (strcasecmp(name, fixed[i][0]) == 0) {
			snprintf(out, RT_WARNING_CHARS,
				"the zone %s has no summer time; to follow local clocks write a "
				"place, "
				"such as %s",
				fixed[i][0], fixed[i][1]);
		}
	}
}
