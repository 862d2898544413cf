/*
 * warnings.h - warns about valid rules that probably do not mean what their author intended.
 *
 * Each function writes one sentence to `out` if it has a warning, and otherwise leaves `out`
 * unchanged. The functions are pure.
 */
#ifndef RUNTIME_CALENDAR_WARNINGS_H
#define RUNTIME_CALENDAR_WARNINGS_H

#include "runtime/calendar/cron_field.h"
#include "runtime/calendar/parse.h"

/* Checks a cron rule. `words` are its five fields as the user typed them. */
void rt_rule_warn_cron(const char *const words[RT_CRON_FIELDS], const struct rt_pattern *pattern,
	char out[RT_WARNING_CHARS]);
/* Writes a warning to `out` if the days of a weekly or monthly rule are probably a mistake. `word`
 * is the list of days as the user typed it, and `set` is its parsed form. */
void rt_rule_warn_days(
	enum rt_cron_field field, const char *word, uint64_t set, char out[RT_WARNING_CHARS]);
void rt_rule_warn_zone(const char *name, char out[RT_WARNING_CHARS]);

#endif
