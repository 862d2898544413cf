/*
 * parse.h - parses the text of a schedule rule.
 *
 * The parser is pure: it keeps the time zone as a name and does not load it.
 */
#ifndef RUNTIME_CALENDAR_PARSE_H
#define RUNTIME_CALENDAR_PARSE_H

#include "runtime/calendar/pattern.h"
#include "runtime/calendar/rule.h"

#define RT_WARNING_CHARS 280u

struct rt_parsed_rule {
	/* The interval of an "every" rule, or 0 for a calendar rule, which uses `pattern` and
	 * `zone`. */
	uint64_t every_ms;
	struct rt_pattern pattern;
	bool any_hour; /* true if the hour field of a cron rule begins with a star */
	char zone[RT_RULE_MAX + 1];
	/* The rule in its canonical form, without the zone. */
	char text[RT_RULE_MAX + 16];
	/* A warning that the times are probably not the intended ones, or "" if there is none. */
	char warning[RT_WARNING_CHARS];
};

/* Parses a rule into *out. Returns RT_E_INVAL if the text is malformed; info then names the faulty
 * part, what was expected and what was found. */
rt_err rt_parse_rule_text(const char *text, struct rt_parsed_rule *out, struct rt_errinfo *info);

#endif
