/*
 * flight.h - the write side of the flight schedule: the aggregates for rotations, airplanes,
 * airports and registrations. A leg is one flight from take-off to landing, and a rotation is a
 * sequence of legs for an airplane to fly.
 *
 * Rules:  The legs of a rotation never overlap in time. Legs are half-open intervals, so a leg may
 *         depart in the minute in which another arrives. No other constraint is enforced on writes:
 *         the read model (schedule.h) checks continuity, ground times and unique designators
 *         afterwards. No aggregate knows about another, so an airplane may be assigned to a
 *         rotation that does not exist. A removed entity cannot be created again.
 * Limits: A rotation has at most FLIGHT_LEGS_MAX legs, so that its snapshot fits into one record.
 * Cost:   A leg's place is found in O(log n); inserting or removing the leg shifts the later legs.
 *         Each leg takes 36 bytes.
 */
#ifndef CMD_EXAMPLES_FLIGHT_FLIGHT_H
#define CMD_EXAMPLES_FLIGHT_FLIGHT_H

#include <troupe/aggregate.h>

#define FLIGHT_LEGS_MAX    3000u /* maximum legs in a rotation: eight a day for a year */
#define FLIGHT_LABEL_MAX   100u  /* maximum length of a label or registration, in bytes */
#define FLIGHT_MINUTES_MAX 525600u
#define FLIGHT_FLEET_MAX   1000u /* a registration remembers this many of its newest airplanes */
/* Most rotations (sequences of flight legs) of one airplane: eleven a day for a year. */
#define FLIGHT_DUTIES_MAX  4096u

/* Refusal messages. Callers compare them to tell "not found" from "not allowed". */
#define FLIGHT_NO_ROTATION "no such rotation"
#define FLIGHT_NO_LEG      "no such leg"
#define FLIGHT_NO_AIRPLANE "no such airplane"
#define FLIGHT_UNASSIGNED  "no rotation is assigned"
#define FLIGHT_NOT_FLOWN   "the airplane does not fly this rotation"
#define FLIGHT_OVERLAP     "overlap" /* the reply lists the conflicting legs */

extern const struct troupe_aggregate flight_rotation_aggregate; /* type "rotation"; any id */
extern const struct troupe_aggregate flight_airplane_aggregate; /* type "airplane"; any id */
/* Type "airport"; the id is the airport code. */
extern const struct troupe_aggregate flight_airport_aggregate;
/* Type "registration"; the id is the registration (tail number) as painted on the airplane. A
 * minimum ground time that is set here applies to airplanes that are created later. The client must
 * update the existing airplanes itself; the reply lists their ids. */
extern const struct troupe_aggregate flight_registration_aggregate;
/* Returns true if text can be the id of a registration entity: 1 to FLIGHT_LABEL_MAX bytes without
 * spaces, control characters or vertical bars. */
bool flight_registration_valid(const char *text);
/* Writes the registration `text` in upper case to `out`. Returns false if it is already in upper
 * case. Registrations are case-insensitive, but entity ids keep the case in which they were
 * written. So a registration's minimum ground time may also have to be looked up under the
 * upper-case id. */
bool flight_registration_capitals(const char *text, char out[FLIGHT_LABEL_MAX + 1]);

#endif
