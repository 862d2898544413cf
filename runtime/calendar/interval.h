/* interval.h - parses the schedule rules that begin with "every", such as "every 15m". Pure. */
#ifndef RUNTIME_CALENDAR_INTERVAL_H
#define RUNTIME_CALENDAR_INTERVAL_H

#include "runtime/calendar/parse.h"

/* Parses the normalized words after "every", and sets every_ms, text and warning of *parsed.
 * Returns RT_E_INVAL if they are no interval; info then says what was found and, where possible,
 * which rule to write instead. */
rt_err rt_interval_read(const char *words, struct rt_parsed_rule *parsed, struct rt_errinfo *info);

#endif
