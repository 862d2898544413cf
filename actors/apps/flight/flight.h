/*
 * flight.h - the write side of the flight schedule: rotations of legs, airplanes, airports.
 *
 * Rules:  the legs of a rotation never overlap in time, as half-open intervals: one may begin in
 *         the minute in which another ends. Nothing else is enforced: continuity, ground times and
 *         unique designators are asked for afterwards (schedule.h). No aggregate knows another: an
 *         airplane may be assigned to a rotation that is not there. What was removed stays removed.
 * Limits: FLIGHT_LEGS_MAX legs in a rotation, so that its snapshot fits into a record.
 * Cost:   a leg is found in O(log n) and moves those after it; 36 bytes a leg.
 */
#ifndef ACTORS_APPS_FLIGHT_FLIGHT_H
#define ACTORS_APPS_FLIGHT_FLIGHT_H

#include <troupe/aggregate.h>

#define FLIGHT_LEGS_MAX    3000u /* eight a day for a year */
#define FLIGHT_LABEL_MAX   100u  /* bytes of a label or registration */
#define FLIGHT_MINUTES_MAX 525600u
#define FLIGHT_FLEET_MAX   1000u /* airplanes that a registration remembers, the newest */
#define FLIGHT_DUTIES_MAX  4096u /* rotations that an airplane flies: eleven a day for a year */

/* Refusals that tell "not there" from "not allowed". */
#define FLIGHT_NO_ROTATION "no such rotation"
#define FLIGHT_NO_LEG      "no such leg"
#define FLIGHT_NO_AIRPLANE "no such airplane"
#define FLIGHT_UNASSIGNED  "no rotation is assigned"
#define FLIGHT_NOT_FLOWN   "the airplane does not fly this rotation"
#define FLIGHT_OVERLAP     "overlap" /* the reply has the legs in the way */

extern const struct troupe_aggregate flight_rotation_aggregate; /* "rotation", id: any */
extern const struct troupe_aggregate flight_airplane_aggregate; /* "airplane", id: any */
extern const struct troupe_aggregate flight_airport_aggregate;  /* "airport", id: its code */
/* "registration", id: as painted on the airplane. Minutes that are set there are for airplanes to
 * come; the client tells those that are there (their ids are in the reply). */
extern const struct troupe_aggregate flight_registration_aggregate;
/* Can it be one? Ids have no blanks, control characters and vertical bars. */
bool flight_registration_valid(const char *text);
/* It has no letter case, but is kept as it was written: its minutes may be under these capitals.
 * False: it is in capitals already. */
bool flight_registration_capitals(const char *text, char out[FLIGHT_LABEL_MAX + 1]);

#endif
