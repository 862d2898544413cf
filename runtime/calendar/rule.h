/*
 * rule.h - when a schedule fires: "every 15m", "daily 02:30 Europe/Berlin", a cron expression.
 * docs/timers.md has the spellings, and what happens in the nights when clocks are changed.
 *
 * Threads:  any; a rule does not change once it is read.
 * Blocking: parse reads the zone's file of the system ($TZDIR, or /usr/share/zoneinfo), so not on a
 *           worker. Nothing else here does I/O or looks at a clock.
 */
#ifndef RUNTIME_CALENDAR_RULE_H
#define RUNTIME_CALENDAR_RULE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define RT_RULE_MAX 200u /* bytes of its text */

struct rt_rule;

/* RT_E_INVAL: info names the place, what was expected and what was found; also of a rule that never
 * fires. RT_E_NOTFOUND: the system has no such zone. RT_E_CORRUPT, RT_E_VERSION, RT_E_IO: the
 * zone's file is of no use, and info says why. */
RT_NODISCARD rt_err rt_rule_parse(const char *text, struct rt_rule **out, struct rt_errinfo *info);
void rt_rule_free(struct rt_rule *rule); /* NULL is a no-op */
/* The one spelling that is stored; it is read as the same rule. Lasts as long as the rule. */
const char *rt_rule_text(const struct rt_rule *rule);
/* Returns a sentence on why the rule, as it was typed, probably means something other than intended;
 * NULL from the last index on. Lasts as long as the rule. */
#define RT_RULE_WARNINGS 2u
const char *rt_rule_warning(const struct rt_rule *rule, uint32_t index);
/* Writes the time as the clocks of the rule's zone show it: 2027-01-04T09:00:00+01:00.
 * False: the rule has no zone but UTC, and nothing is written. */
#define RT_RULE_LOCAL_CHARS 32u
bool rt_rule_local(const struct rt_rule *rule, uint64_t ms, char out[RT_RULE_LOCAL_CHARS]);
/* The first time of the rule that is later than after_ms, both in Unix milliseconds. 0: there is none
 * before the year 10000. */
uint64_t rt_rule_next(const struct rt_rule *rule, uint64_t after_ms);

#endif
