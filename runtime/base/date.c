/* date.c - arithmetic on Gregorian dates. */
#include "runtime/base/date.h"

/* The algorithms are from H. Hinnant, "chrono-compatible low-level date algorithms". Years begin in
 * March, so that the leap day is the last day of a year. An era is 400 years. */
#define ERA_DAYS   146097
#define EPOCH_DAYS 719468 /* days from 0000-03-01 to 1970-01-01 */

struct rt_date rt_date_of(int32_t days)
{
	int all = days + EPOCH_DAYS + ERA_DAYS; /* The extra era keeps this from being negative. */
	int of_era = all % ERA_DAYS;
	int years = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
	int of_year = of_era - (365 * years + years / 4 - years / 100);
	int shifted = (5 * of_year + 2) / 153;
	int month = shifted < 10 ? shifted + 3 : shifted - 9;
	return (struct rt_date){.year = years + (all / ERA_DAYS - 1) * 400 + (month <= 2),
		.month = month,
		.day = of_year - (153 * shifted + 2) / 5 + 1};
}

bool rt_date_days(struct rt_date date, int32_t *out_days)
{
	if (date.year < 0 || date.year > 9999 || date.month < 1 || date.month > 12 ||
		date.day < 1 || date.day > 31) {
		return false;
	}
	int year = date.year - (date.month <= 2) + 400;
	int of_era = year % 400;
	int of_year = (153 * (date.month + (date.month > 2 ? -3 : 9)) + 2) / 5 + date.day - 1;
	int days = (year / 400 - 1) * ERA_DAYS + of_era * 365 + of_era / 4 - of_era / 100 +
		   of_year - EPOCH_DAYS;
	if (rt_date_of(days).day != date.day) { /* no such day, as with February 30 */
		return false;
	}
	*out_days = days;
	return true;
}

int rt_date_weekday(int32_t days)
{
	return ((days + 3) % 7 + 7) % 7 + 1;
}

int rt_date_digits(const char *text, size_t count)
{
	int number = 0;
	for (size_t i = 0; i < count; i++) {
		if (text[i] < '0' || text[i] > '9') {
			return -1;
		}
		number = number * 10 + (text[i] - '0');
	}
	return number;
}

bool rt_date_parse(const char *text, int32_t *out_days)
{
	struct rt_date date = {.year = rt_date_digits(text, 4)};
	if (date.year < 0 || text[4] != '-') {
		return false;
	}
	date.month = rt_date_digits(text + 5, 2);
	if (date.month < 0 || text[7] != '-') {
		return false;
	}
	date.day = rt_date_digits(text + 8, 2);
	return rt_date_days(date, out_days);
}

static void put_digits(char *end, int number, int count)
{
	for (; count > 0; count--, number /= 10) {
		*--end = (char)('0' + number % 10);
	}
}

void rt_date_print(int32_t days, char out[RT_DATE_CHARS])
{
	struct rt_date date = rt_date_of(days);
	out[10] = '\0';
	put_digits(out + 10, date.day, 2);
	out[7] = '-';
	put_digits(out + 7, date.month, 2);
	out[4] = '-';
	put_digits(out + 4, date.year, 4);
}
