/*
 * schedule.h - the whole flight schedule in memory, with what the three checks find kept up to date
 * event by event: a question costs what it returns.
 *
 *   continuity    a leg departs from another airport than the one before it arrived at
 *   ground time   the time between two legs is not above the minimum: the largest of the airport's
 *                 and those of the airplanes that fly the rotation
 *   designators   two legs have the same carrier, number, suffix, departure airport and day of
 *                 origin, wherever they are
 *
 * Order:   of an entity's events its own; between entities any. An airplane may be assigned to a
 *          rotation that is not there yet, or no more, to several, and two airplanes to one. An
 *          event that was seen is passed over, one that is missing is a contradiction.
 * Cost:    a leg judges the two pairs it stands in; a minimum those pairs that it concerns.
 * Threads: one writes, or many read.
 */
#ifndef ACTORS_APPS_FLIGHT_SCHEDULE_H
#define ACTORS_APPS_FLIGHT_SCHEDULE_H

#include <troupe/projection.h>

#include "actors/apps/flight/leg.h"
#include "actors/apps/flight/order.h"
#include "actors/apps/flight/table.h"

#define FLIGHT_AIRPORTS (26u * 26u * 26u)

/* The checks of pairs, as indexes, and as bits of leg.mark: the pair of a leg and the next one. */
enum flight_check {
	FLIGHT_CONTINUITY,
	FLIGHT_GROUND,
	FLIGHT_CHECKS
};

struct flight_rotation;

struct flight_flown { /* a leg of the schedule */
	struct flight_link link;
	struct flight_leg leg;
	struct flight_rotation *rotation;
	struct flight_flown *next_there, **slot_there; /* others that arrive at the same airport */
};

struct flight_rotation {
	struct flight_link link;
	char *id, *label; /* label: "" when it has none */
	uint64_t seq;     /* 0: an airplane named it, nothing is known of it yet */
	bool exists;
	uint32_t count, cap;
	struct flight_flown **legs;              /* by departure */
	uint32_t required;                       /* the largest minimum of its airplanes */
	struct flight_duty *duties;              /* its airplanes, the newest first */
	uint32_t found[FLIGHT_CHECKS];           /* violations */
	struct flight_node all;                  /* while it exists */
	struct flight_node wrong[FLIGHT_CHECKS]; /* while it has violations */
};

struct flight_airplane {
	struct flight_link link;
	char *id, *registration; /* registration: NULL until it is created */
	uint64_t seq;
	bool exists;
	uint32_t minutes;
	struct flight_duty *duties, *last; /* its rotations, the oldest first */
};

struct flight_duty { /* the airplane flies the rotation */
	struct flight_airplane *airplane;
	struct flight_rotation *rotation;
	struct flight_duty *next_rotation; /* of the airplane */
	struct flight_duty *next_airplane; /* of the rotation */
};

struct flight_airport {
	uint64_t seq;
	uint32_t minutes;
	struct flight_flown *arrivals;
};

#define FLIGHT_DESIGNATOR 32u /* bytes of one, with its end: HA326/HNL/2015-01-03 */

/* A designator that more than one leg has. */
struct flight_twins {
	struct flight_node node;
	char designator[FLIGHT_DESIGNATOR];
	uint32_t hash, count;
};

struct flight_schedule {
	struct flight_table rotations, airplanes, legs;
	struct flight_airport *airports; /* FLIGHT_AIRPORTS */
	struct flight_order all, wrong[FLIGHT_CHECKS], twins;
	uint32_t rotation_count, airplane_count, leg_count, twins_count;
	uint64_t found[FLIGHT_CHECKS];
	uint64_t applied; /* events */
};

/* As struct troupe_model calls them; the state is a struct flight_schedule. */
void *flight_schedule_new(void);
void flight_schedule_free(void *state);
/* False: it contradicts what is there. */
bool flight_schedule_apply(void *state, const struct troupe_view_event *event);

/* NULL: nothing was ever heard of it. */
struct flight_rotation *flight_schedule_rotation(
	const struct flight_schedule *schedule, const char *id);
struct flight_airplane *flight_schedule_airplane(
	const struct flight_schedule *schedule, const char *id);

/* Rotations are in the order of their names, then of their ids. */
static inline const char *flight_rotation_name(const struct flight_rotation *rotation)
{
	return rotation->label[0] != '\0' ? rotation->label : rotation->id;
}
/* The first leg that departs at the minute or later, or count. */
uint32_t flight_rotation_find(const struct flight_rotation *rotation, int32_t departure);

/* What the ground time between the leg and the next one must be above. */
uint32_t flight_schedule_required(
	const struct flight_schedule *schedule, const struct flight_flown *flown);

void flight_designator(const struct flight_leg *leg, char out[FLIGHT_DESIGNATOR]);
/* Other legs with the designator of this one; after NULL: the first of all that have it. */
struct flight_flown *flight_schedule_twin(const struct flight_schedule *schedule,
	const struct flight_twins *twins, const struct flight_flown *after);
/* NULL: the leg is the only one of its designator. */
struct flight_twins *flight_schedule_twins(
	const struct flight_schedule *schedule, const char *designator);

#endif
