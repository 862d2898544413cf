/*
 * rule.h - parses the rule of a schedule and computes when the schedule fires next.
 *
 * A rule is "every 15m", "daily 02:30 Europe/Berlin", a cron expression or the like.
 * docs/schedules.md has the syntax, and says what happens when daylight saving time begins or ends.
 *
 * Threads:  any; a rule is immutable once it is parsed.
 * Blocking: rt_rule_parse reads the zone's file from $TZDIR or /usr/share/zoneinfo, so it must not
 *           run on a shard thread. No other function does I/O or reads a clock.
 */
#ifndef RUNTIME_CALENDAR_RULE_H
#define RUNTIME_CALENDAR_RULE_H

#include <stdint.h>

#include "runtime/base/err.h"

#define RT_RULE_MAX 200u /* the longest text of a rule, in bytes */

struct rt_rule;

/* Parses a rule and loads its time zone. Returns RT_E_INVAL if the text is malformed or the rule
 * would never fire; info then names the faulty part, what was expected and what was found. Returns
 * RT_E_NOTFOUND if the system has no such zone, and RT_E_CORRUPT, RT_E_VERSION or RT_E_IO if the
 * zone's file is unusable. */
rt_err rt_rule_parse(const char *text, struct rt_rule **out, struct rt_errinfo *info);
void rt_rule_free(struct rt_rule *rule); /* does nothing if rule is NULL */
/* Returns the canonical text of the rule, which is the form that is stored and which parses to the
 * same rule. The text is valid until the rule is freed. */
const char *rt_rule_text(const struct rt_rule *rule);
/* The largest number of warnings that one rule can have. */
#define RT_RULE_WARNINGS 2u
/* Returns the warning with this index, or NULL if there are no more. A warning is a sentence on why
 * the rule, as it was typed, probably does not mean what was intended. The sentence is valid until
 * the rule is freed. */
const char *rt_rule_warning(const struct rt_rule *rule, uint32_t index);
/* The size of the buffer for rt_rule_local. */
#define RT_RULE_LOCAL_CHARS 32u
/* Formats Unix milliseconds as local time in the rule's zone: 2027-01-04T09:00:00+01:00. Returns
 * false, and writes nothing, if the rule is in UTC or has no zone. */
bool rt_rule_local(const struct rt_rule *rule, uint64_t ms, char out[RT_RULE_LOCAL_CHARS]);
/* Returns the first time after after_ms at which the rule fires, or 0 if there is none before the
 * year 10000. Both times are Unix milliseconds. */
uint64_t rt_rule_next(const struct rt_rule *rule, uint64_t after_ms);

#endif
