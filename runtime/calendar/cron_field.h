/*
 * cron_field.h - parses and prints one of the five fields of crontab(5), such as "1-5,20" or
 * "mon-fri".
 *
 * A field's values are a bit set, as in struct rt_pattern. The functions are pure.
 */
#ifndef RUNTIME_CALENDAR_CRON_FIELD_H
#define RUNTIME_CALENDAR_CRON_FIELD_H

#include <stdint.h>

#include "runtime/base/err.h"

enum rt_cron_field {
	RT_CRON_MINUTE,
	RT_CRON_HOUR,
	RT_CRON_DAY,
	RT_CRON_MONTH,
	RT_CRON_WEEKDAY,
	RT_CRON_FIELDS
};

/* Parses one field into a bit set, which is never empty. Returns RT_E_INVAL if the text is
 * malformed; info then names the field, what was expected and what was found. */
rt_err rt_cron_field_read(
	enum rt_cron_field field, const char *text, uint64_t *out_set, struct rt_errinfo *info);

#define RT_CRON_FIELD_CHARS 96u
/* Formats a set of days ("1-5,15,last") or of weekdays ("mon-wed,sun"). `field` must be RT_CRON_DAY
 * or RT_CRON_WEEKDAY. */
void rt_cron_field_print(enum rt_cron_field field, uint64_t set, char out[RT_CRON_FIELD_CHARS]);

#endif
