/*
 * date.h - converts between Gregorian dates, text, and days since 1970-01-01.
 *
 * The functions cover the years 0 to 9999. They are pure: they use no clock and no time zone.
 */
#ifndef RUNTIME_BASE_DATE_H
#define RUNTIME_BASE_DATE_H

#include <stddef.h>
#include <stdint.h>

struct rt_date {
	int year, month, day; /* month and day start at 1 */
};

/* Returns the date that is `days` days after 1970-01-01. */
struct rt_date rt_date_of(int32_t days);
/* Converts a date to days since 1970-01-01. Returns false, and leaves *out_days unchanged, if the
 * date does not exist. */
bool rt_date_days(struct rt_date date, int32_t *out_days);
/* Returns the day of the week, from 1 for Monday to 7 for Sunday. */
int rt_date_weekday(int32_t days);

/* Parses a date such as 2026-11-29 from the first ten characters of `text`, and ignores the rest.
 * Returns false if they are not a valid date. */
bool rt_date_parse(const char *text, int32_t *out_days);
#define RT_DATE_CHARS 11u
void rt_date_print(int32_t days, char out[RT_DATE_CHARS]);

/* Returns the first `count` characters as a decimal number, or -1 if they are not all digits. */
int rt_date_digits(const char *text, size_t count);

#endif
