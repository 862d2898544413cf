/*
 * normalize.h - normalizes a typed or pasted rule to plain ASCII words, before it is parsed. Pure.
 */
#ifndef RUNTIME_CALENDAR_NORMALIZE_H
#define RUNTIME_CALENDAR_NORMALIZE_H

#include "runtime/calendar/rule.h"

/* Copies the rule to `out` with one space between words, and no space around a comma or a
 * free-standing dash. Typographic dashes become "-". Quotes around the rule and a trailing "#
 * comment" are dropped. Returns RT_E_INVAL if the rule is too long or has a character that no rule
 * may have. */
rt_err rt_normalize_rule(const char *text, char out[RT_RULE_MAX + 1], struct rt_errinfo *info);

/* Removes English filler words from a normalized rule, in place: "on the 1st and 15th at 9 p.m."
 * becomes "1,15 9pm". If `ordinals` is false, "1st" stays as it is. The text never grows. */
void rt_normalize_drop_fillers(char *words, bool ordinals);

#endif
