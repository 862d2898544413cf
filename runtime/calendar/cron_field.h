/*
 * cron_field.h - one of the five fields of crontab(5), such as "1-5,20" or "mon-fri", as a set of
 * pattern.h. Pure.
 */
#ifndef RUNTIME_CALENDAR_CRON_FIELD_H
#define RUNTIME_CALENDAR_CRON_FIELD_H

#include <stdint.h>

#include "runtime/base/err.h"

enum rt_column {
	RT_COLUMN_MINUTE,
	RT_COLUMN_HOUR,
	RT_COLUMN_DAY,
	RT_COLUMN_MONTH,
	RT_COLUMN_WEEKDAY,
	RT_COLUMN_COUNT
};

/* The set is never empty. RT_E_INVAL: info names the column, what was expected and what was found. */
RT_NODISCARD rt_err rt_column_read(
	enum rt_column column, const char *text, uint64_t *out_set, struct rt_errinfo *info);

#define RT_COLUMN_CHARS 96u
/* For DAY and WEEKDAY: "1-5,15,last"; "mon-wed,sun". */
void rt_column_print(enum rt_column column, uint64_t set, char out[RT_COLUMN_CHARS]);

#endif
