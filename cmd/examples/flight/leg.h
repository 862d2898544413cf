/*
 * leg.h - a compact, 36-byte form of a flight leg, and the validation of its fields.
 *
 * The aggregates, the read model and the routes share this code, so that they all validate and
 * format a leg in the same way.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LEG_H
#define CMD_EXAMPLES_FLIGHT_LEG_H

#include <stdint.h>

#include "cmd/examples/flight/flight.pb-c.h"

struct flight_leg {
	int32_t departure; /* UTC minutes since 1970 */
	uint16_t elapsed;  /* flight time in minutes, 1 to 2879 */
	uint16_t number;
	uint8_t id[16];
	char from[3], to[3];
	char carrier[3]; /* the last byte is 0 if the code has two characters */
	char suffix;     /* letter after the flight number; 0 if there is none */
	/* The flight's day of origin, in days relative to the UTC day of departure. */
	int8_t origin;
	/* for use by the code that holds the leg; schedule.h keeps its violation bits here */
	uint8_t mark;
};

static inline int32_t flight_leg_arrival(const struct flight_leg *leg)
{
	return leg->departure + leg->elapsed;
}
/* Returns the day of origin of the leg's flight, in days since 1970. */
int32_t flight_leg_day(const struct flight_leg *leg);

/* ---- fields ---- */
enum flight_field {
	FLIGHT_LEG_ID,
	FLIGHT_CARRIER,
	FLIGHT_NUMBER,
	FLIGHT_SUFFIX,
	FLIGHT_FROM,
	FLIGHT_TO,
	FLIGHT_DEPARTURE,
	FLIGHT_ARRIVAL,
	FLIGHT_ORIGIN,
	FLIGHT_FIELDS
};
/* The error message for each field that is invalid, such as "must be 1 to 9999". */
extern const char *const flight_field_rules[FLIGHT_FIELDS];
/* Validates a leg. Returns a mask with the bit 1 << field set for each invalid field, or 0 if the
 * leg is valid. */
uint32_t flight_leg_faults(const Flight__Leg *message);
/* Converts message to the compact form in *leg. Returns false if any field is invalid. */
bool flight_leg_read(struct flight_leg *leg, const Flight__Leg *message);

/* ---- messages ---- */
/* Storage for the strings of a message that flight_leg_write fills. The message points into this
 * struct, which must live as long as the message. */
struct flight_leg_texts {
	char id[37], carrier[4], suffix[2], from[4], to[4];
};
void flight_leg_write(
	const struct flight_leg *leg, Flight__Leg *message, struct flight_leg_texts *texts);

/* ---- texts ---- */
/* Parses a lower-case UUID with hyphens into id. Returns false if text has any other form. */
bool flight_uuid_read(uint8_t id[16], const char *text);
void flight_uuid_write(const uint8_t id[16], char text[37]);
/* Returns true if code is an airport code: exactly three capital letters. */
bool flight_airport_valid(const char *code);

#endif
