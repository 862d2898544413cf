/*
 * series.h - parses an SSIM leg record (type 3), which describes a series: the same leg on many
 * days. The series is then expanded into one dated leg for each day.
 *
 * The record's dates, weekdays and times are local or UTC, as its carrier record says. The
 * resulting departure and arrival are UTC. The day of origin is part of the flight's identity, so
 * it is not converted.
 */
#ifndef CMD_EXAMPLES_FLIGHT_SERIES_H
#define CMD_EXAMPLES_FLIGHT_SERIES_H

#include <stdint.h>

#include "cmd/examples/flight/diagnostic.h"

#define FLIGHT_RECORD_BYTES 200u
#define FLIGHT_OPEN         INT32_MIN /* an open-ended date, written 00XXX00 in the file */

/* One leg on one day. The strings are NUL-terminated and padded with NULs. */
struct flight_dated_leg {
	/* The fields up to `std` are the key by which an assignment (a table row that puts a leg
	 * into a rotation) identifies the leg. They fill the first FLIGHT_LEG_KEY_BYTES bytes
	 * without padding. */
	char carrier[4], departure_airport[4], arrival_airport[4], suffix[2];
	uint16_t number;
	int32_t day;  /* day of departure, local or UTC as the file declares, in days since 1970 */
	uint16_t std; /* departure time in the file's time mode, in minutes since midnight */

	int32_t day_of_origin; /* day on which the whole flight begins, in days since 1970 */
	int32_t departure;     /* UTC minutes since 1970 */
	int32_t arrival;
	uint32_t line; /* line number of the leg's record in the file */
};
#define FLIGHT_LEG_KEY_BYTES 22u

/* The values of a carrier record (type 2), which apply to all leg records that follow it. */
struct flight_block {
	char carrier[4];
	bool local; /* true if times are local, false if they are UTC */
	/* The default first and last day for a leg record that leaves the start or end of its
	 * period of operation unspecified; FLIGHT_OPEN if there is no default. */
	int32_t from, to;
};

struct flight_series {
	struct flight_dated_leg leg; /* template: the leg as if it departed on day 0 (1970-01-01) */
	int32_t from, to;
	uint8_t weekdays; /* bit 0 is Monday */
	bool fortnightly;
};

/* Parses a leg record into *out. Returns false if the record is invalid; *out_wrong then has the
 * diagnostic, except for its line number. */
bool flight_series_parse(const char record[FLIGHT_RECORD_BYTES], const struct flight_block *block,
	struct flight_series *out, struct flight_diagnostic *out_wrong);
/* Writes the series' first leg on or after *day to *out, and advances *day to the day after that
 * leg. Returns false if the series has no more legs. */
bool flight_series_next(
	const struct flight_series *series, int32_t *day, struct flight_dated_leg *out);

/* Parses a date DDMMMYY (years 1970 to 2069) into days since 1970; 00XXX00 gives FLIGHT_OPEN.
 * Returns false if text is not a valid date. */
bool flight_date_parse(const char text[7], int32_t *out_days);

#endif
