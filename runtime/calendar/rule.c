/*
 * rule.c - combines a parsed rule with its time zone, and finds the next firing time across changes
 * of daylight saving time.
 */
#include "runtime/calendar/rule.h"

#include <stdio.h>

#include "runtime/base/assert.h"
#include "runtime/base/instant.h"
#include "runtime/calendar/parse.h"
#include "runtime/calendar/warnings.h"
#include "runtime/calendar/zone.h"

#define END_S  INT64_C(253402300800) /* 10000-01-01, in Unix seconds */
#define END_MS ((uint64_t)END_S * 1000)

struct rt_rule {
	struct rt_parsed_rule parsed;
	struct rt_zone zone;
	char text[RT_RULE_MAX + 1];
	char zone_warning[RT_WARNING_CHARS];
};

static rt_err rule_fill(struct rt_rule *rule, const char *text, struct rt_errinfo *info)
{
	RT_TRY(rt_parse_rule_text(text, &rule->parsed, info));
	const bool zoned = rule->parsed.every_ms == 0;
	const rt_err err = zoned ? rt_zone_init(&rule->zone, rule->parsed.zone, info) : RT_OK;
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "zone");
	}
	rt_rule_warn_zone(rule->zone.name, rule->zone_warning);
	const int size = snprintf(rule->text, sizeof(rule->text), "%s%s%s", rule->parsed.text,
		zoned ? " " : "", rule->zone.name);
	if (size > (int)RT_RULE_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a rule may have at most %u bytes, but has %d with the word cron and its "
			"zone",
			RT_RULE_MAX, size);
	}
	return RT_OK;
}

rt_err rt_rule_parse(const char *text, struct rt_rule **out, struct rt_errinfo *info)
{
	struct rt_rule *rule = calloc(1, sizeof(*rule));
	if (rule == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	const rt_err err = rule_fill(rule, text, info);
	if (err != RT_OK) {
		rt_rule_free(rule);
		return err;
	}
	*out = rule;
	return RT_OK;
}

void rt_rule_free(struct rt_rule *rule)
{
	if (rule != NULL) {
		rt_zone_done(&rule->zone);
		free(rule);
	}
}

const char *rt_rule_text(const struct rt_rule *rule)
{
	return rule->text;
}

const char *rt_rule_warning(const struct rt_rule *rule, uint32_t index)
{
	const char *const all[RT_RULE_WARNINGS] = {rule->parsed.warning, rule->zone_warning};
	for (size_t i = 0; i < RT_RULE_WARNINGS; i++) {
		if (all[i][0] != '\0' && index-- == 0) {
			return all[i];
		}
	}
	return NULL;
}

bool rt_rule_local(const struct rt_rule *rule, uint64_t ms, char out[RT_RULE_LOCAL_CHARS])
{
	if (rule->zone.file == NULL || ms >= END_MS) {
		return false;
	}
	const int64_t time_s = (int64_t)(ms / 1000);
	const int64_t offset_s = rt_tzif_at(&rule->zone.tzif, time_s).offset_s;
	const unsigned minutes = (unsigned)((offset_s < 0 ? -offset_s : offset_s) / 60);
	char wall[RT_INSTANT_CHARS];
	rt_instant_print(time_s + offset_s > 0 ? (uint64_t)(time_s + offset_s) * 1000 : 0, wall);
	snprintf(out, RT_RULE_LOCAL_CHARS, "%.19s%c%02u:%02u", wall, offset_s < 0 ? '-' : '+',
		minutes / 60 % 100, minutes % 60);
	return true;
}

/* Returns the first time at or after from_s at which the local time matches the pattern. */
static int64_t rule_first_shown(const struct rt_rule *rule, int64_t from_s)
{
	while (from_s < END_S) {
		const struct rt_period period = rt_tzif_at(&rule->zone.tzif, from_s);
		const int64_t wall_s =
			rt_pattern_first(&rule->parsed.pattern, from_s + period.offset_s);
		const int64_t time_s =
			wall_s == RT_PATTERN_NEVER ? END_S : wall_s - period.offset_s;
		if (time_s < period.end_s) {
			return time_s;
		}
		from_s = period.end_s;
	}
	return END_S;
}

/* Returns the latest local time that the zone has reached up to time_s, even if its clocks were set
 * back since. */
static int64_t rule_latest_reading(const struct rt_rule *rule, int64_t time_s)
{
	int64_t latest_s = INT64_MIN;
	for (int64_t at_s = time_s;;) {
		const struct rt_period period = rt_tzif_at(&rule->zone.tzif, at_s);
		latest_s = at_s + period.offset_s > latest_s ? at_s + period.offset_s : latest_s;
		if (period.begin_s < time_s - 2 * RT_OFFSET_MAX_S) {
			return latest_s;
		}
		at_s = period.begin_s - 1;
	}
}

/* Returns the earliest time, at or after from_s, at which the zone's clock shows or jumps over a
 * local time that matches the rule and that the clock has not shown before. The rule thus fires
 * exactly once, both when daylight saving time skips an hour and when it repeats one. */
static int64_t rule_first_reached(const struct rt_rule *rule, int64_t from_s)
{
	const int64_t wall_s =
		rt_pattern_first(&rule->parsed.pattern, rule_latest_reading(rule, from_s - 1) + 1);
	if (wall_s == RT_PATTERN_NEVER) {
		return END_S;
	}
	from_s = wall_s - RT_OFFSET_MAX_S > from_s ? wall_s - RT_OFFSET_MAX_S : from_s;
	for (;;) {
		const struct rt_period period = rt_tzif_at(&rule->zone.tzif, from_s);
		const int64_t time_s = wall_s - period.offset_s;
		if (time_s < period.end_s) {
			return time_s > from_s ? time_s : from_s;
		}
		from_s = period.end_s;
	}
}

uint64_t rt_rule_next(const struct rt_rule *rule, uint64_t after_ms)
{
	if (after_ms >= END_MS) {
		return 0;
	}
	const uint64_t every_ms = rule->parsed.every_ms;
	const int64_t from_s = (int64_t)(after_ms / 1000) + 1;
	uint64_t next_ms;
	if (every_ms != 0) {
		next_ms = (after_ms / every_ms + 1) * every_ms;
	} else if (rule->parsed.any_hour) {
		next_ms = (uint64_t)rule_first_shown(rule, from_s) * 1000;
	} else {
		next_ms = (uint64_t)rule_first_reached(rule, from_s) * 1000;
	}
	RT_ASSERT(next_ms > after_ms);
	return next_ms < END_MS ? next_ms : 0;
}
