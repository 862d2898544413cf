/*
 * cron_field.h - one of the five fields of crontab(5), such as "1-5,20" or "mon-fri", as a set of
 * pattern.h. Pure.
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

/* The set is never empty. RT_E_INVAL: info names the column, what was expected and what was found. */
RT_NODISCARD rt_err rt_cron_field_read(
	enum rt_cron_field field, const char *text, uint64_t *out_set, struct rt_errinfo *info);

#define RT_CRON_FIELD_CHARS 96u
/* For DAY and WEEKDAY: "1-5,15,last"; "mon-wed,sun". */
void rt_cron_field_print(enum rt_cron_field field, uint64_t set, char out[RT_CRON_FIELD_CHARS]);

#endif
