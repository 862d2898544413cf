/*
 * series.c - parses the fixed columns of an SSIM leg record, and expands the record into one leg
 * for each day of operation.
 */
#include "cmd/examples/flight/series.h"

#include <string.h>

#include "cmd/examples/flight/leg.h"
#include "runtime/base/date.h"

#define DAY          1440
#define OFFSET_MAX   (14 * 60)
#define NO_VARIATION (-2)

/* The record that is being parsed. Columns count from 1, as in the SSIM manual. */
struct reader {
	const char *record;
	struct flight_diagnostic *wrong;
};

static const char *series_at(const struct reader *reader, uint32_t column)
{
	return reader->record + column - 1;
}

/* Sets the diagnostic. Always returns false, so that the caller can return the result. */
static bool series_is_wrong(
	const struct reader *reader, enum flight_code code, uint32_t column, size_t size)
{
	*reader->wrong = flight_diagnose(code, reader->record, column, size);
	return false;
}

static bool series_is_capital(char c)
{
	return c >= 'A' && c <= 'Z';
}

static bool series_is_digit(char c)
{
	return c >= '0' && c <= '9';
}

/* ---- the flight ---------------------------------------------------------------------------- */

static bool series_read_carrier(const struct reader *reader, char out[4])
{
	const char *text = series_at(reader, 3);
	size_t size = text[2] == ' ' ? 2 : 3;
	for (size_t i = 0; i < size; i++) {
		if (!series_is_capital(text[i]) && !series_is_digit(text[i])) {
			return series_is_wrong(reader, FLIGHT_E_FLIGHT_NUMBER, 3, 3);
		}
	}
	memcpy(out, text, size);
	return true;
}

/* Parses the flight number: four bytes, right-aligned, padded with spaces or zeros. */
static bool series_read_number(const struct reader *reader, uint16_t *out)
{
	const char *text = series_at(reader, 6);
	size_t blanks = 0;
	while (blanks < 4 && text[blanks] == ' ') {
		blanks++;
	}
	int number = rt_date_digits(text + blanks, 4 - blanks);
	if (number < 1) {
		return series_is_wrong(reader, FLIGHT_E_FLIGHT_NUMBER, 6, 4);
	}
	*out = (uint16_t)number;
	return true;
}

static bool read_flight(const struct reader *reader, struct flight_dated_leg *leg)
{
	char suffix = *series_at(reader, 2);
	if (suffix != ' ' && !series_is_capital(suffix)) {
		return series_is_wrong(reader, FLIGHT_E_FLIGHT_NUMBER, 2, 1);
	}
	leg->suffix[0] = (char)(suffix == ' ' ? '\0' : suffix);
	return series_read_carrier(reader, leg->carrier) &&
	       series_read_number(reader, &leg->number);
}

static bool series_read_airport(const struct reader *reader, uint32_t column, char out[4])
{
	memcpy(out, series_at(reader, column), 3);
	return flight_airport_valid(out) || series_is_wrong(reader, FLIGHT_E_STATION, column, 3);
}

/* ---- days of operation ---- */

bool flight_date_parse(const char text[7], int32_t *out_days)
{
	static const char months[] = "JANFEBMARAPRMAYJUNJULAUGSEPOCTNOVDEC";
	if (memcmp(text, "00XXX00", 7) == 0) {
		*out_days = FLIGHT_OPEN;
		return true;
	}
	int month = 0;
	while (month < 12 && memcmp(text + 2, months + 3 * month, 3) != 0) {
		month++;
	}
	int year = rt_date_digits(text + 5, 2);
	struct rt_date date = {.year = year + (year < 70 ? 2000 : 1900),
		.month = month + 1,
		.day = rt_date_digits(text, 2)};
	return year >= 0 && rt_date_days(date, out_days);
}

/* Parses the date at `column`. If the file gives no fixed date (FLIGHT_OPEN), uses `open` instead.
 * If `open` is FLIGHT_OPEN too, rejects the record with the message `expected`. */
static bool read_date(const struct reader *reader, uint32_t column, int32_t open,
	const char *expected, int32_t *out)
{
	if (!flight_date_parse(series_at(reader, column), out)) {
		return series_is_wrong(reader, FLIGHT_E_DATE, column, 7);
	}
	*out = *out == FLIGHT_OPEN ? open : *out;
	if (*out == FLIGHT_OPEN) {
		(void)series_is_wrong(reader, FLIGHT_E_DATE, column, 7);
		reader->wrong->expected = expected;
	}
	return *out != FLIGHT_OPEN;
}

/* Parses the days of operation: byte n of the seven is either the digit n or a space. */
static bool read_weekdays(const struct reader *reader, uint8_t *out)
{
	const char *text = series_at(reader, 29);
	unsigned days = 0;
	for (int i = 0; i < 7; i++) {
		if (text[i] == '1' + i) {
			days |= 1u << i;
		} else if (text[i] != ' ') {
			return series_is_wrong(reader, FLIGHT_E_DAYS, 29, 7);
		}
	}
	*out = (uint8_t)days;
	return days != 0 || series_is_wrong(reader, FLIGHT_E_DAYS, 29, 7);
}

/* Parses the frequency. A fortnightly series counts its weeks from its first day, so the record's
 * period must not be open-ended. */
static bool read_frequency(const struct reader *reader, bool *out_fortnightly)
{
	char frequency = *series_at(reader, 36);
	*out_fortnightly = frequency == '2';
	bool open = memcmp(series_at(reader, 15), "00XXX00", 7) == 0 ||
		    memcmp(series_at(reader, 22), "00XXX00", 7) == 0;
	if ((frequency != ' ' && frequency != '1' && frequency != '2') ||
		(*out_fortnightly && open)) {
		return series_is_wrong(reader, FLIGHT_E_FREQUENCY, 36, 1);
	}
	return true;
}

static bool read_period(
	const struct reader *reader, const struct flight_block *block, struct flight_series *series)
{
	if (!read_date(reader, 15, block->from,
		    "a first day: the carrier's record leaves it open too", &series->from) ||
		!read_date(reader, 22, block->to,
			"a last day: the carrier's record leaves it open too, and it can be given "
			"by --horizon 2026-10-24, over HTTP by ?horizon=2026-10-24",
			&series->to)) {
		return false;
	}
	return series->from <= series->to || series_is_wrong(reader, FLIGHT_E_PERIOD, 22, 7);
}

/* ---- times ---- */

/* Parses HHMM into minutes since midnight, and rejects a result above `last`. */
static bool series_read_time(const struct reader *reader, uint32_t column, int last, int *out)
{
	int number = rt_date_digits(series_at(reader, column), 4);
	*out = number / 100 * 60 + number % 100;
	return (number >= 0 && number % 100 < 60 && *out <= last) ||
	       series_is_wrong(reader, FLIGHT_E_TIME, column, 4);
}

/* Parses a UTC offset into minutes. The offset is ignored if the times are already UTC. */
static bool series_read_offset(const struct reader *reader, uint32_t column, bool local, int *out)
{
	const char *text = series_at(reader, column);
	int number = rt_date_digits(text + 1, 4);
	int minutes = number / 100 * 60 + number % 100;
	*out = local ? (text[0] == '-' ? -minutes : minutes) : 0;
	return !local ||
	       ((text[0] == '+' || text[0] == '-') && number >= 0 && number % 100 < 60 &&
		       minutes <= OFFSET_MAX) ||
	       series_is_wrong(reader, FLIGHT_E_OFFSET, column, 5);
}

/* Parses a date variation: the number of days after the flight's day of origin. */
static bool read_variation(const struct reader *reader, uint32_t column, int *out)
{
	char c = *series_at(reader, column);
	if (c == ' ') {
		*out = NO_VARIATION;
	} else if (c == 'A' || c == 'J') {
		*out = -1;
	} else if (c >= '0' && c <= '7') {
		*out = c - '0';
	} else {
		return series_is_wrong(reader, FLIGHT_E_DATE, column, 1);
	}
	return true;
}

/* Sets the leg's departure, arrival and day of origin as if the leg departed on day 0. */
static bool read_times(
	const struct reader *reader, const struct flight_block *block, struct flight_dated_leg *leg)
{
	int std;
	int sta;
	int departure_offset;
	int arrival_offset;
	int departure_days;
	int arrival_days;
	if (!series_read_time(reader, 44, DAY - 1, &std) ||
		!series_read_time(reader, 58, DAY, &sta) ||
		!series_read_offset(reader, 48, block->local, &departure_offset) ||
		!series_read_offset(reader, 66, block->local, &arrival_offset) ||
		!read_variation(reader, 193, &departure_days) ||
		!read_variation(reader, 194, &arrival_days)) {
		return false;
	}
	leg->std = (uint16_t)std;
	leg->day_of_origin = departure_days == NO_VARIATION ? 0 : -departure_days;
	leg->departure = std - departure_offset;
	leg->arrival = sta - arrival_offset;
	if (arrival_days != NO_VARIATION) {
		leg->arrival += (leg->day_of_origin + arrival_days) * DAY;
	} else {
		/* No arrival day is given, so assume the earliest one after the departure. */
		int elapsed = ((leg->arrival - leg->departure) % DAY + DAY) % DAY;
		leg->arrival = leg->departure + elapsed;
	}
	int elapsed = leg->arrival - leg->departure;
	return (elapsed > 0 && elapsed < 2 * DAY) ||
	       series_is_wrong(reader, FLIGHT_E_ELAPSED, 58, 4);
}

/* ---- whole records ---- */

bool flight_series_parse(const char record[FLIGHT_RECORD_BYTES], const struct flight_block *block,
	struct flight_series *out, struct flight_diagnostic *out_wrong)
{
	struct reader reader = {.record = record, .wrong = out_wrong};
	*out = (struct flight_series){0};
	return read_flight(&reader, &out->leg) && read_frequency(&reader, &out->fortnightly) &&
	       read_period(&reader, block, out) && read_weekdays(&reader, &out->weekdays) &&
	       series_read_airport(&reader, 37, out->leg.departure_airport) &&
	       series_read_airport(&reader, 55, out->leg.arrival_airport) &&
	       read_times(&reader, block, &out->leg);
}

static bool series_operates(const struct flight_series *series, int32_t day)
{
	return (series->weekdays >> (rt_date_weekday(day) - 1) & 1) != 0 &&
	       (!series->fortnightly || (day - series->from) / 7 % 2 == 0);
}

bool flight_series_next(
	const struct flight_series *series, int32_t *day, struct flight_dated_leg *out)
{
	int32_t next = *day > series->from ? *day : series->from;
	while (next <= series->to && !series_operates(series, next)) {
		next++;
	}
	if (next > series->to) {
		return false;
	}
	*out = series->leg;
	out->day = next;
	out->day_of_origin += next;
	out->departure += next * DAY;
	out->arrival += next * DAY;
	*day = next + 1;
	return true;
}
