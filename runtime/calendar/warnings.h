/*
 * warnings.h - warnings about valid rules that probably mean something other than their author thinks.
 *
 * Each function writes one sentence to `out`, or leaves it as it is. Pure.
 */
#ifndef RUNTIME_CALENDAR_WARNINGS_H
#define RUNTIME_CALENDAR_WARNINGS_H

#include "runtime/calendar/cron_field.h"
#include "runtime/calendar/parse.h"

/* words: the fields as they were typed. */
void rt_rule_warn_cron(const char *const words[RT_CRON_FIELDS], const struct rt_pattern *pattern,
	char out[RT_WARNING_CHARS]);
/* For the days of a weekly or monthly rule: as typed, and the set that they were read as. */
void rt_rule_warn_days(
	enum rt_cron_field field, const char *word, uint64_t set, char out[RT_WARNING_CHARS]);
void rt_rule_warn_zone(const char *name, char out[RT_WARNING_CHARS]);

#endif
