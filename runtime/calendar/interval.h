/*
 * interval.h - the rules that begin with "every". Pure.
 */
#ifndef RUNTIME_CALENDAR_INTERVAL_H
#define RUNTIME_CALENDAR_INTERVAL_H

#include "runtime/calendar/parse.h"

/* Reads the cleaned words behind "every", and sets every_ms, text and warning.
 * RT_E_INVAL: info says what was found, and which rule to write instead if that can be told. */
RT_NODISCARD rt_err rt_interval_read(
	const char *words, struct rt_parsed_rule *parsed, struct rt_errinfo *info);

#endif
