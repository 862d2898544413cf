/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/schedule.h"
#include "runtime/base/container.h"
#include "tests/support/test.h"

#define ROTATIONS 12u
#define AIRPLANES 9u
#define AIRPORTS  4u
#define LEGS      3000u

/* ---- what the schedule should say, the simple way ---- */
struct flown {
	bool flies;
	uint32_t rotation, number, from, to;
	int32_t departure, arrival;
};
static struct plain {
	struct flown legs[LEGS];
	bool exists[ROTATIONS];
	struct {
		bool exists;
		uint32_t minutes;
		bool flies[ROTATIONS];
	} airplanes[AIRPLANES];
	uint32_t minutes[AIRPORTS];
	uint64_t seqs[3][ROTATIONS];
} plain;

static const char *const codes[AIRPORTS] = {"HNL", "OGG", "LIH", "ZZZ"};
static uint32_t seed;

static uint32_t rnd(uint32_t below)
{
	seed = seed * 1664525u + 1013904223u;
	return (seed >> 8) % below;
}

static const struct flown *next_of(const struct flown *leg)
{
	const struct flown *next = NULL;
	for (uint32_t i = 0; i < LEGS; i++) {
		const struct flown *at = &plain.legs[i];
		if (at->flies && at->rotation == leg->rotation && at->departure > leg->departure &&
			(next == NULL || at->departure < next->departure)) {
			next = at;
		}
	}
	return next;
}

static uint32_t required(const struct flown *leg)
{
	uint32_t most = plain.minutes[leg->to];
	for (uint32_t i = 0; i < AIRPLANES; i++) {
		if (plain.airplanes[i].exists && plain.airplanes[i].flies[leg->rotation] &&
			plain.airplanes[i].minutes > most) {
			most = plain.airplanes[i].minutes;
		}
	}
	return most;
}

/* All legs are of one day, so a designator is a number and an airport. */
static uint32_t count_twins(void)
{
	uint32_t groups = 0;
	for (uint32_t i = 0; i < LEGS; i++) {
		uint32_t before = 0;
		uint32_t after = 0;
		for (uint32_t k = 0; plain.legs[i].flies && k < LEGS; k++) {
			bool same = plain.legs[k].flies &&
				    plain.legs[k].number == plain.legs[i].number &&
				    plain.legs[k].from == plain.legs[i].from;
			before += same && k < i;
			after += same && k > i;
		}
		groups += before == 0 && after > 0;
	}
	return groups;
}

static void compare(const struct flight_schedule *schedule)
{
	uint64_t found[FLIGHT_CHECKS] = {0};
	uint32_t legs = 0;
	for (uint32_t i = 0; i < LEGS; i++) {
		const struct flown *leg = &plain.legs[i];
		const struct flown *next = leg->flies ? next_of(leg) : NULL;
		legs += leg->flies;
		if (next != NULL) {
			found[FLIGHT_CONTINUITY] += leg->to != next->from;
			found[FLIGHT_GROUND] +=
				next->departure - leg->arrival <= (int32_t)required(leg);
		}
	}
	assert_int_equal(schedule->leg_count, legs);
	assert_int_equal(schedule->found[FLIGHT_CONTINUITY], found[FLIGHT_CONTINUITY]);
	assert_int_equal(schedule->found[FLIGHT_GROUND], found[FLIGHT_GROUND]);
	assert_int_equal(schedule->twins_count, count_twins());
}

/* The lists have what was counted, in order. */
static void compare_lists(const struct flight_schedule *schedule)
{
	uint64_t found = 0;
	const struct flight_rotation *last = NULL;
	const struct flight_node *node = NULL;
	while ((node = flight_order_next(&schedule->wrong[FLIGHT_GROUND], node, false)) != NULL) {
		const struct flight_rotation *rotation =
			RT_CONTAINER(node, struct flight_rotation, wrong[FLIGHT_GROUND]);
		assert_true(last == NULL || strcmp(last->label, rotation->label) < 0);
		assert_true(rotation->exists && rotation->found[FLIGHT_GROUND] > 0);
		found += rotation->found[FLIGHT_GROUND];
		last = rotation;
	}
	assert_int_equal(found, schedule->found[FLIGHT_GROUND]);
	uint32_t groups = 0;
	node = NULL;
	while ((node = flight_order_next(&schedule->twins, node, false)) != NULL) {
		const struct flight_twins *twins = RT_CONTAINER(node, struct flight_twins, node);
		struct flight_flown *flown = NULL;
		uint32_t count = 0;
		while ((flown = flight_schedule_twin(schedule, twins, flown)) != NULL) {
			count++;
		}
		assert_true(count > 1);
		assert_int_equal(count, twins->count);
		groups++;
	}
	assert_int_equal(groups, schedule->twins_count);
}

/* ---- events ---- */
enum kind {
	ROTATION,
	AIRPLANE,
	AIRPORT
};

/* Every event comes twice now and then. */
static void tell(struct flight_schedule *schedule, enum kind kind, uint32_t index,
	const ProtobufCMessage *message)
{
	static const char *const types[] = {"rotation", "airplane", "airport"};
	char id[16];
	snprintf(id, sizeof(id), "%s%u", types[kind], index);
	const struct troupe_view_event event = {.type = types[kind],
		.id = kind == AIRPORT ? codes[index] : id,
		.seq = ++plain.seqs[kind][index],
		.message = message};
	assert_true(flight_schedule_apply(schedule, &event));
	if (rnd(4) == 0) {
		assert_true(flight_schedule_apply(schedule, &event));
	}
}

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

static void leg_id(char out[37], uint32_t number)
{
	snprintf(out, 37, "00000000-0000-4000-8000-%012u", number);
}

/* A random leg, if it does not overlap. */
static void add_leg(struct flight_schedule *schedule, uint32_t index)
{
	struct flown leg = {.flies = true,
		.rotation = rnd(ROTATIONS),
		.number = 1 + rnd(60),
		.from = rnd(AIRPORTS),
		.to = rnd(AIRPORTS)};
	leg.departure = (int32_t)rnd(1300);
	leg.arrival = leg.departure + 1 + (int32_t)rnd(60);
	bool fits = plain.exists[leg.rotation];
	for (uint32_t i = 0; i < LEGS; i++) {
		const struct flown *at = &plain.legs[i];
		fits = fits && !(at->flies && at->rotation == leg.rotation &&
				       leg.departure < at->arrival && at->departure < leg.arrival);
	}
	if (!fits) {
		return;
	}
	char id[37];
	Flight__Leg message = FLIGHT__LEG__INIT;
	Flight__LegAddedToRotation event = FLIGHT__LEG_ADDED_TO_ROTATION__INIT;
	leg_id(id, index);
	message.leg_id = id;
	message.carrier = text("HA");
	message.number = leg.number;
	message.departure_airport = text(codes[leg.from]);
	message.arrival_airport = text(codes[leg.to]);
	message.departure = leg.departure;
	message.arrival = leg.arrival;
	event.leg = &message;
	plain.legs[index] = leg;
	tell(schedule, ROTATION, leg.rotation, &event.base);
}

static void remove_leg(struct flight_schedule *schedule, uint32_t index)
{
	char id[37];
	Flight__LegRemovedFromRotation event = FLIGHT__LEG_REMOVED_FROM_ROTATION__INIT;
	if (plain.legs[index].flies) {
		leg_id(id, index);
		event.leg_id = id;
		plain.legs[index].flies = false;
		tell(schedule, ROTATION, plain.legs[index].rotation, &event.base);
	}
}

static void change_rotation(struct flight_schedule *schedule)
{
	uint32_t index = rnd(ROTATIONS);
	char label[16];
	Flight__RotationCreated created = FLIGHT__ROTATION_CREATED__INIT;
	Flight__RotationRemoved removed = FLIGHT__ROTATION_REMOVED__INIT;
	if (!plain.exists[index] && plain.seqs[ROTATION][index] == 0) {
		snprintf(label, sizeof(label), "R%u", (index * 7) % ROTATIONS);
		created.label = label;
		plain.exists[index] = true;
		tell(schedule, ROTATION, index, &created.base);
	} else if (plain.exists[index] && rnd(40) == 0) {
		plain.exists[index] = false;
		for (uint32_t i = 0; i < LEGS; i++) {
			plain.legs[i].flies =
				plain.legs[i].flies && plain.legs[i].rotation != index;
		}
		tell(schedule, ROTATION, index, &removed.base);
	}
}

/* Another rotation, whether it is there or not: instead of the others, beside them, or no more. */
static void change_duties(struct flight_schedule *schedule, uint32_t index)
{
	char id[16];
	uint32_t rotation = rnd(ROTATIONS);
	bool *flies = plain.airplanes[index].flies;
	bool any = false;
	for (uint32_t i = 0; i < ROTATIONS; i++) {
		any |= flies[i];
	}
	Flight__RotationAssignedToAirplane assigned = FLIGHT__ROTATION_ASSIGNED_TO_AIRPLANE__INIT;
	Flight__RotationUnassignedFromAirplane unassigned =
		FLIGHT__ROTATION_UNASSIGNED_FROM_AIRPLANE__INIT;
	Flight__RotationAddedToAirplane added = FLIGHT__ROTATION_ADDED_TO_AIRPLANE__INIT;
	Flight__RotationRemovedFromAirplane removed = FLIGHT__ROTATION_REMOVED_FROM_AIRPLANE__INIT;
	snprintf(id, sizeof(id), "rotation%u", rotation);
	assigned.rotation_id = added.rotation_id = removed.rotation_id = id;
	if (flies[rotation]) {
		flies[rotation] = false;
		tell(schedule, AIRPLANE, index, &removed.base);
	} else if (rnd(5) > 0) {
		flies[rotation] = true;
		tell(schedule, AIRPLANE, index, &added.base);
	} else if (any && rnd(2) == 0) {
		memset(flies, 0, sizeof(plain.airplanes[index].flies));
		tell(schedule, AIRPLANE, index, &unassigned.base);
	} else {
		memset(flies, 0, sizeof(plain.airplanes[index].flies));
		flies[rotation] = true;
		tell(schedule, AIRPLANE, index, &assigned.base);
	}
}

static void change_airplane(struct flight_schedule *schedule)
{
	uint32_t index = rnd(AIRPLANES);
	Flight__AirplaneCreated created = FLIGHT__AIRPLANE_CREATED__INIT;
	Flight__AirplaneMinimalGroundTimeSet set = FLIGHT__AIRPLANE_MINIMAL_GROUND_TIME_SET__INIT;
	Flight__AirplaneRemoved removed = FLIGHT__AIRPLANE_REMOVED__INIT;
	if (plain.seqs[AIRPLANE][index] == 0) {
		plain.airplanes[index].exists = true;
		plain.airplanes[index].minutes = created.minimal_ground_minutes = rnd(60);
		tell(schedule, AIRPLANE, index, &created.base);
	} else if (!plain.airplanes[index].exists) {
		return;
	} else if (rnd(100) == 0) {
		plain.airplanes[index].exists = false;
		tell(schedule, AIRPLANE, index, &removed.base);
	} else if (rnd(2) == 0) {
		plain.airplanes[index].minutes = set.minutes = rnd(60);
		tell(schedule, AIRPLANE, index, &set.base);
	} else {
		change_duties(schedule, index);
	}
}

static void change_airport(struct flight_schedule *schedule)
{
	uint32_t index = rnd(AIRPORTS);
	Flight__AirportMinimalGroundTimeSet set = FLIGHT__AIRPORT_MINIMAL_GROUND_TIME_SET__INIT;
	plain.minutes[index] = set.minutes = rnd(50);
	tell(schedule, AIRPORT, index, &set.base);
}

static void finds_what_a_full_recount_finds(void **state)
{
	(void)state;
	for (uint32_t round = 1; round <= 12; round++) {
		memset(&plain, 0, sizeof(plain));
		seed = round;
		struct flight_schedule *schedule = flight_schedule_new();
		for (uint32_t i = 0; i < LEGS; i++) {
			add_leg(schedule, i);
			switch (rnd(4)) {
			case 0:
				change_rotation(schedule);
				break;
			case 1:
				change_airplane(schedule);
				break;
			case 2:
				change_airport(schedule);
				break;
			default:
				remove_leg(schedule, rnd(i + 1));
				break;
			}
			if (i % 97 == 0) {
				compare(schedule);
				compare_lists(schedule);
			}
		}
		compare(schedule);
		flight_schedule_free(schedule);
	}
}

static void a_missing_event_is_a_contradiction(void **state)
{
	(void)state;
	struct flight_schedule *schedule = flight_schedule_new();
	Flight__RotationCreated created = FLIGHT__ROTATION_CREATED__INIT;
	Flight__RotationRemoved removed = FLIGHT__ROTATION_REMOVED__INIT;
	struct troupe_view_event event = {
		.type = "rotation", .id = "r", .seq = 1, .message = &created.base};
	assert_true(flight_schedule_apply(schedule, &event));
	event.message = &removed.base;
	event.seq = 3;
	assert_false(flight_schedule_apply(schedule, &event));
	event.type = "airport";
	event.id = "hnl";
	event.seq = 1;
	assert_false(flight_schedule_apply(schedule, &event));
	flight_schedule_free(schedule);
}

static void writes_designators_as_people_do(void **state)
{
	(void)state;
	char text_of[FLIGHT_DESIGNATOR];
	struct flight_leg leg = {.departure = 16438 * 1440 + 120,
		.number = 326,
		.from = {'H', 'N', 'L'},
		.carrier = "HA",
		.origin = -1};
	flight_designator(&leg, text_of);
	assert_string_equal(text_of, "HA326/HNL/2015-01-02");
	leg = (struct flight_leg){.number = 9999,
		.from = {'F', 'R', 'A'},
		.carrier = {'A', 'B', 'C'},
		.suffix = 'Z',
		.departure = -1};
	flight_designator(&leg, text_of);
	assert_string_equal(text_of, "ABC9999Z/FRA/1969-12-31");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(finds_what_a_full_recount_finds),
		cmocka_unit_test(a_missing_event_is_a_contradiction),
		cmocka_unit_test(writes_designators_as_people_do),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
