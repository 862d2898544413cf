/*
 * normalize.h - turns a rule as it was typed or pasted into plain words of ASCII. Pure.
 */
#ifndef RUNTIME_CALENDAR_NORMALIZE_H
#define RUNTIME_CALENDAR_NORMALIZE_H

#include "runtime/calendar/rule.h"

/* Writes the words with one space between them, and none around a comma or a free-standing dash.
 * Typographic dashes become "-". Quotes around the rule and a trailing "# comment" are dropped.
 * RT_E_INVAL: the rule is too long, or has a character that no rule has. */
RT_NODISCARD rt_err rt_normalize_rule(
	const char *text, char out[RT_RULE_MAX + 1], struct rt_errinfo *info);

/* Rewrites cleaned words in place, for the rules that read as English: "on the 1st and 15th at 9 p.m."
 * becomes "1,15 9pm". Without `ordinals`, "1st" stays. The text never grows. */
void rt_normalize_drop_fillers(char *words, bool ordinals);

#endif
