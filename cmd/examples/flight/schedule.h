/*
 * schedule.h - the whole flight schedule in memory. Each event updates the violations of three
 * checks incrementally, so a query takes time only in proportion to its result.
 *
 *   continuity    a leg departs from a different airport than the previous leg arrived at
 *   ground time   the time between two consecutive legs does not exceed the required minimum, which
 *                 is the largest minimum of the airport and of the airplanes that fly the rotation
 *   designators   two legs, in any rotations, have the same carrier, number, suffix, departure
 *                 airport and day of origin
 *
 * Order:   The events of one entity must arrive in order; different entities may interleave in any
 *          way. So an airplane may be assigned to a rotation that does not exist yet or was
 *          removed. An airplane may have several rotations, and a rotation several airplanes. A
 *          duplicate event is ignored; a gap in an entity's sequence numbers is an error.
 * Cost:    Adding a leg rechecks the two pairs that contain the leg. Changing a minimum ground time
 *          rechecks the pairs that the minimum applies to.
 * Threads: Either one thread writes, or any number of threads read.
 */
#ifndef CMD_EXAMPLES_FLIGHT_SCHEDULE_H
#define CMD_EXAMPLES_FLIGHT_SCHEDULE_H

#include <troupe/projection.h>

#include "cmd/examples/flight/leg.h"
#include "cmd/examples/flight/order.h"
#include "cmd/examples/flight/table.h"
#include "runtime/base/queue.h"

#define FLIGHT_AIRPORTS (26u * 26u * 26u)

/* The checks that apply to a pair of consecutive legs. A value is both an array index and a bit
 * number in leg.mark, where the bit is set if the leg and its successor violate the check. */
enum flight_check {
	FLIGHT_CONTINUITY,
	FLIGHT_GROUND,
	FLIGHT_CHECKS
};

struct flight_rotation;

struct flight_flown { /* a leg, with its links into the schedule's indexes */
	struct flight_link link;
	struct flight_leg leg;
	struct flight_rotation *rotation;
	LIST_ENTRY(flight_flown) of_airport; /* link in the arrival airport's list */
};

struct flight_rotation {
	struct flight_link link;
	char *id, *label; /* label is "" if the rotation (a sequence of flight legs) has no label */
	/* Sequence number of the last applied event of the rotation (a sequence of legs for one
	 * airplane to fly); 0 if the rotation is known only because it was assigned to an
	 * airplane. */
	uint64_t seq;
	bool exists;
	uint32_t count, cap;
	struct flight_flown **legs; /* sorted by departure */
	/* The largest minimum ground time, in minutes, among the airplanes assigned to this
	 * rotation (sequence of legs). */
	uint32_t required;
	LIST_HEAD(, flight_duty) duties; /* the assigned airplanes, newest first */
	uint32_t found[FLIGHT_CHECKS];   /* number of violations of each check */
	struct flight_node all;          /* in schedule->all while the rotation exists */
	/* Links the rotation (an airplane's sequence of legs) into schedule->wrong[check] while it
	 * violates that check. */
	struct flight_node wrong[FLIGHT_CHECKS];
};

struct flight_airplane {
	struct flight_link link;
	char *id, *registration; /* registration is NULL until the airplane is created */
	uint64_t seq;
	bool exists;
	uint32_t minutes;
	/* the rotations (sequences of legs) assigned to this airplane, oldest first */
	TAILQ_HEAD(flight_duties, flight_duty) duties;
};

struct flight_duty { /* the assignment of one rotation to one airplane */
	struct flight_airplane *airplane;
	struct flight_rotation *rotation;
	TAILQ_ENTRY(flight_duty) of_airplane;
	LIST_ENTRY(flight_duty) of_rotation;
};

struct flight_airport {
	uint64_t seq;
	uint32_t minutes;
	LIST_HEAD(, flight_flown) arrivals;
};

#define FLIGHT_DESIGNATOR 32u /* buffer size for a designator such as HA326/HNL/2015-01-03 */

/* A group of duplicates: a flight designator that two or more legs have. */
struct flight_twins {
	struct flight_node node;
	char designator[FLIGHT_DESIGNATOR];
	uint32_t hash, count;
};

struct flight_schedule {
	struct flight_table rotations, airplanes, legs;
	struct flight_airport *airports; /* FLIGHT_AIRPORTS entries, indexed by airport code */
	struct flight_order all, wrong[FLIGHT_CHECKS], twins;
	uint32_t rotation_count, airplane_count, leg_count, twins_count;
	uint64_t found[FLIGHT_CHECKS];
	uint64_t applied; /* number of events applied */
};

/* Callbacks for struct troupe_model. Their state is a struct flight_schedule. */
void *flight_schedule_new(void);
void flight_schedule_free(void *state);
/* Applies one event, and ignores a duplicate. Returns false if the event contradicts the schedule,
 * for example if it skips a sequence number or removes an unknown leg. */
bool flight_schedule_apply(void *state, const struct troupe_view_event *event);

/* Look up a rotation or an airplane by id. Both return NULL if no event has mentioned the id. Check
 * `exists` in the result: the entity may be removed, or not yet created. */
struct flight_rotation *flight_schedule_rotation(
	const struct flight_schedule *schedule, const char *id);
struct flight_airplane *flight_schedule_airplane(
	const struct flight_schedule *schedule, const char *id);

/* Returns the rotation's label, or its id if it has no label. Rotations are sorted by this name,
 * and then by id. */
static inline const char *flight_rotation_name(const struct flight_rotation *rotation)
{
	return rotation->label[0] != '\0' ? rotation->label : rotation->id;
}
/* Returns the index of the first leg that departs at or after `departure` (UTC minutes since 1970),
 * or rotation->count if there is no such leg. */
uint32_t flight_rotation_find(const struct flight_rotation *rotation, int32_t departure);

/* Returns the minimum ground time after the leg, in minutes. The time until the next leg departs
 * must be greater than this minimum. */
uint32_t flight_schedule_required(
	const struct flight_schedule *schedule, const struct flight_flown *flown);

/* ---- twins.c: "twins" are legs that have the same flight designator ---- */
/* Compares two struct flight_twins by designator. This is the comparator of schedule->twins. */
int flight_twins_compare(const struct flight_node *a, const struct flight_node *b);
/* Add the leg to schedule->legs and to its group of twins (legs with the same flight designator),
 * or remove it from both. A group exists while it has at least two legs. */
void flight_twins_enter(struct flight_schedule *schedule, struct flight_flown *flown);
void flight_twins_leave(struct flight_schedule *schedule, struct flight_flown *flown);
void flight_designator(const struct flight_leg *leg, char out[FLIGHT_DESIGNATOR]);
/* Iterates over the legs in `twins`, a group of legs with the same flight designator. Pass NULL as
 * `after` for the first leg, and then the previous result. Returns NULL after the last leg. */
struct flight_flown *flight_schedule_twin(const struct flight_schedule *schedule,
	const struct flight_twins *twins, const struct flight_flown *after);
/* Returns the group of legs that share the designator, or NULL if fewer than two legs have it. */
struct flight_twins *flight_schedule_twins(
	const struct flight_schedule *schedule, const char *designator);

#endif
