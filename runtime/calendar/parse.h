/*
 * parse.h - what the words of a rule say. Pure: the zone is only a name here.
 */
#ifndef RUNTIME_CALENDAR_PARSE_H
#define RUNTIME_CALENDAR_PARSE_H

#include "runtime/calendar/pattern.h"
#include "runtime/calendar/rule.h"

#define RT_WARNING_CHARS 280u

struct rt_parsed_rule {
	uint64_t every_ms; /* 0: pattern and zone count */
	struct rt_pattern pattern;
	bool any_hour; /* the hour of a cron rule begins with a star */
	char zone[RT_RULE_MAX + 1];
	char text[RT_RULE_MAX + 16];    /* in the one spelling, without the zone */
	char warning[RT_WARNING_CHARS]; /* about the times; empty: none */
};

/* RT_E_INVAL: info names the place, what was expected and what was found. */
RT_NODISCARD rt_err rt_parse_rule_text(
	const char *text, struct rt_parsed_rule *out, struct rt_errinfo *info);

#endif
