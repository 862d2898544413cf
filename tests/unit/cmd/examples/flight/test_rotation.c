/* Threads: one. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"
#include "cmd/examples/flight/leg.h"
#include "tests/support/given.h"

#define DAY   1440
#define DAY_1 (20000 * DAY)

static struct troupe_test *t;

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

/* Ids are made from numbers. */
static const char *leg_id(uint32_t number)
{
	static char id[37];
	snprintf(id, sizeof(id), "00000000-0000-4000-8000-%012u", number);
	return id;
}

static Flight__Leg leg(uint32_t number, int32_t departure, int32_t arrival)
{
	Flight__Leg leg = FLIGHT__LEG__INIT;
	leg.leg_id = text(leg_id(number));
	leg.carrier = text("HA");
	leg.number = 326;
	leg.departure_airport = text("HNL");
	leg.arrival_airport = text("OGG");
	leg.day_of_origin = 20000;
	leg.departure = DAY_1 + departure;
	leg.arrival = DAY_1 + arrival;
	return leg;
}

static void create(const char *label)
{
	Flight__CreateRotation command = FLIGHT__CREATE_ROTATION__INIT;
	command.label = text(label);
	troupe_when(t, &command.base);
}

static void add_leg(Flight__Leg *leg)
{
	Flight__AddLegToRotation command = FLIGHT__ADD_LEG_TO_ROTATION__INIT;
	command.leg = leg;
	troupe_when(t, &command.base);
}

static void add(uint32_t number, int32_t departure, int32_t arrival)
{
	Flight__Leg added = leg(number, departure, arrival);
	add_leg(&added);
}

static void remove_leg(const char *id)
{
	Flight__RemoveLegFromRotation command = FLIGHT__REMOVE_LEG_FROM_ROTATION__INIT;
	command.leg_id = text(id);
	troupe_when(t, &command.base);
}

static void remove_rotation(void)
{
	Flight__RemoveRotation command = FLIGHT__REMOVE_ROTATION__INIT;
	troupe_when(t, &command.base);
}

static const Flight__Rotation *show(void)
{
	Flight__Show query = FLIGHT__SHOW__INIT;
	troupe_when(t, &query.base);
	return TROUPE_AS(flight__rotation, troupe_test_reply(t));
}

static void given_rotation(void)
{
	t = troupe_test_aggregate(&flight_rotation_aggregate, "r1");
	create("HA-N476HA");
	troupe_then_accepted(t, 1);
}

/* The legs in the way, as numbers. */
static void then_overlaps(const uint32_t *numbers, size_t count)
{
	troupe_then_refused(t, "overlap");
	const Flight__Overlap *overlap = TROUPE_AS(flight__overlap, troupe_test_reply(t));
	assert_int_equal(overlap->n_leg_ids, count);
	for (size_t i = 0; i < count; i++) {
		assert_string_equal(overlap->leg_ids[i], leg_id(numbers[i]));
	}
}

static void keeps_legs_by_departure(void **unused)
{
	(void)unused;
	given_rotation();
	add(3, 300, 400);
	add(1, 100, 200);
	add(2, 200, 300);
	add(4, 400, 500);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	const Flight__Rotation *shown = show();
	assert_string_equal(shown->label, "HA-N476HA");
	assert_int_equal(shown->n_legs, 4);
	for (uint32_t i = 0; i < 4; i++) {
		assert_string_equal(shown->legs[i]->leg_id, leg_id(i + 1));
		assert_int_equal(shown->legs[i]->arrival, DAY_1 + 200 + 100 * (int32_t)i);
		assert_int_equal(shown->legs[i]->day_of_origin, 20000);
	}
	troupe_test_free(t);
}

static void stores_the_leg_as_it_was_sent(void **unused)
{
	(void)unused;
	given_rotation();
	Flight__Leg added = leg(1, 1439, 4318); /* 47:59 hours */
	added.carrier = text("ABC");
	added.suffix = text("Z");
	added.day_of_origin = 19993;
	add_leg(&added);
	Flight__LegAddedToRotation event = FLIGHT__LEG_ADDED_TO_ROTATION__INIT;
	event.leg = &added;
	troupe_then(t, &event.base);
	troupe_when_restored(t);
	const Flight__Rotation *shown = show();
	assert_string_equal(shown->legs[0]->carrier, "ABC");
	assert_string_equal(shown->legs[0]->suffix, "Z");
	assert_int_equal(shown->legs[0]->day_of_origin, 19993);
	assert_int_equal(shown->legs[0]->arrival, added.arrival);
	troupe_test_free(t);
}

static void names_all_legs_in_the_way(void **unused)
{
	(void)unused;
	given_rotation();
	add(1, 100, 200);
	add(2, 200, 300);
	add(3, 400, 500);
	add(9, 199, 401);
	then_overlaps((const uint32_t[]){1, 2, 3}, 3);
	add(9, 200, 400);
	then_overlaps((const uint32_t[]){2}, 1);
	add(9, 410, 420); /* inside */
	then_overlaps((const uint32_t[]){3}, 1);
	add(9, 0, 1000); /* around */
	then_overlaps((const uint32_t[]){1, 2, 3}, 3);
	add(9, 300, 400); /* touches on both sides */
	troupe_then_accepted(t, 1);
	troupe_test_free(t);
}

/* Against the definition: A and B overlap when each begins before the other ends. */
static void agrees_with_the_definition_of_overlap(void **unused)
{
	(void)unused;
	struct {
		int32_t from, to;
	} kept[2000];
	uint32_t count = 0;
	uint32_t seed = 7;
	given_rotation();
	for (uint32_t i = 0; i < 2000; i++) {
		seed = seed * 1664525u + 1013904223u;
		int32_t from = (int32_t)(seed >> 8) % 20000;
		int32_t to = from + 1 + (int32_t)(seed >> 4) % 90;
		bool overlaps = false;
		for (uint32_t j = 0; j < count; j++) {
			overlaps |= from < kept[j].to && kept[j].from < to;
		}
		Flight__Leg added = leg(i, from, to);
		added.day_of_origin += from / DAY;
		add_leg(&added);
		assert_int_equal(troupe_test_refusal(t) != NULL, overlaps);
		if (!overlaps) {
			kept[count].from = from;
			kept[count++].to = to;
		}
	}
	assert_true(count > 100);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

static void removes_a_leg_and_takes_its_time_again(void **unused)
{
	(void)unused;
	given_rotation();
	add(1, 100, 200);
	add(2, 200, 300);
	remove_leg(leg_id(3));
	troupe_then_refused(t, "no such leg");
	remove_leg("1");
	troupe_then_refused(t, "no such leg");
	remove_leg(leg_id(1));
	troupe_then_accepted(t, 1);
	remove_leg(leg_id(1));
	troupe_then_refused(t, "no such leg");
	add(2, 100, 150);
	troupe_then_refused(t, "leg exists already");
	add(3, 150, 200);
	troupe_then_accepted(t, 1);
	troupe_when_replayed(t);
	troupe_test_free(t);
}

static void knows_the_id_of_each_of_many_legs(void **unused)
{
	(void)unused;
	given_rotation();
	for (int i = 1; i <= 200; i++) {
		add((uint32_t)i, i * 2, i * 2 + 1);
		troupe_then_accepted(t, 1);
	}
	for (int i = 1; i <= 200; i++) {
		add((uint32_t)i, 500, 550);
		troupe_then_refused(t, "leg exists already");
	}
	troupe_test_free(t);
}

static void stays_removed(void **unused)
{
	(void)unused;
	Flight__Show query = FLIGHT__SHOW__INIT;
	t = troupe_test_aggregate(&flight_rotation_aggregate, "r1");
	add(1, 100, 200);
	troupe_then_refused(t, "no such rotation");
	remove_rotation();
	troupe_then_refused(t, "no such rotation");
	create("");
	create("");
	troupe_then_refused(t, "rotation exists already");
	add(1, 100, 200);
	remove_rotation();
	troupe_then_accepted(t, 1);
	for (int i = 0; i < 2; i++) {
		add(1, 100, 200);
		troupe_then_refused(t, "no such rotation");
		create("again");
		troupe_then_refused(t, "no such rotation");
		troupe_when(t, &query.base);
		troupe_then_refused(t, "no such rotation");
		troupe_when_restored(t);
	}
	troupe_test_free(t);
}

static void refuses_a_field(Flight__Leg wrong, const char *refusal)
{
	add_leg(&wrong);
	troupe_then_refused(t, refusal);
}

static void refuses_malformed_legs(void **unused)
{
	(void)unused;
	given_rotation();
	Flight__Leg good = leg(1, 100, 200);
	Flight__Leg wrong = good;
	wrong.leg_id = text("00000000-0000-4000-8000-00000000000G");
	refuses_a_field(wrong, "legId must be a UUID in lower case");
	static const char *const carriers[] = {"", "H", "ha", "HAWA", "H-"};
	for (size_t i = 0; i < sizeof(carriers) / sizeof(carriers[0]); i++) {
		wrong = good;
		wrong.carrier = text(carriers[i]);
		refuses_a_field(wrong, "carrier must be 2 or 3 capital letters or digits");
	}
	wrong = good;
	wrong.number = 10000;
	refuses_a_field(wrong, "number must be 1 to 9999");
	wrong.number = 0;
	refuses_a_field(wrong, "number must be 1 to 9999");
	wrong = good;
	wrong.suffix = text("AB");
	refuses_a_field(wrong, "suffix must be a capital letter, or nothing");
	wrong = good;
	wrong.arrival_airport = text("OG");
	refuses_a_field(wrong, "arrivalAirport must be 3 capital letters");
	refuses_a_field(leg(1, 100, 100), "arrival must be after departure, by less than 48 hours");
	refuses_a_field(leg(1, 0, 2880), "arrival must be after departure, by less than 48 hours");
	wrong = good;
	wrong.departure = INT32_MIN;
	wrong.arrival = INT32_MAX;
	refuses_a_field(wrong, "departure must be a UTC time");
	wrong = good;
	wrong.day_of_origin = 20002;
	refuses_a_field(wrong,
		"dayOfOrigin must be from 7 days before the UTC day of departure to a day after");
	wrong.day_of_origin = 19992;
	refuses_a_field(wrong,
		"dayOfOrigin must be from 7 days before the UTC day of departure to a day after");
	Flight__AddLegToRotation none = FLIGHT__ADD_LEG_TO_ROTATION__INIT;
	troupe_when(t, &none.base);
	troupe_then_refused(t, "leg is missing");
	troupe_test_free(t);
}

static void stops_at_events_that_contradict(void **unused)
{
	(void)unused;
	given_rotation();
	Flight__RotationCreated created = FLIGHT__ROTATION_CREATED__INIT;
	troupe_then_contradicts(t, &created.base);
	Flight__Leg first = leg(1, 100, 200);
	add_leg(&first);
	Flight__LegAddedToRotation added = FLIGHT__LEG_ADDED_TO_ROTATION__INIT;
	added.leg = &first;
	troupe_then_contradicts(t, &added.base);
	Flight__LegRemovedFromRotation removed = FLIGHT__LEG_REMOVED_FROM_ROTATION__INIT;
	removed.leg_id = text("unknown");
	troupe_then_contradicts(t, &removed.base);
	remove_rotation();
	troupe_then_contradicts(t, &added.base);
	troupe_test_free(t);
}

/* Eight legs a day for a year fit, with their snapshot, into 36 bytes a leg and a half. */
static void holds_a_year(void **unused)
{
	(void)unused;
	given_rotation();
	for (uint32_t i = 0; i < FLIGHT_LEGS_MAX; i++) {
		Flight__Leg added = leg(i, (int32_t)i * 180, (int32_t)i * 180 + 179);
		added.carrier = text("ABC");
		added.suffix = text("A");
		added.day_of_origin += (int32_t)i * 180 / DAY;
		add_leg(&added);
		troupe_then_accepted(t, 1);
	}
	add(FLIGHT_LEGS_MAX, -100, 0);
	troupe_then_refused(t, "rotation has 3000 legs");
	assert_in_range(troupe_test_memory(t), FLIGHT_LEGS_MAX * 36, FLIGHT_LEGS_MAX * 54 + 100);
	troupe_when_restored(t);
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(knows_the_id_of_each_of_many_legs),
		cmocka_unit_test(keeps_legs_by_departure),
		cmocka_unit_test(stores_the_leg_as_it_was_sent),
		cmocka_unit_test(names_all_legs_in_the_way),
		cmocka_unit_test(agrees_with_the_definition_of_overlap),
		cmocka_unit_test(removes_a_leg_and_takes_its_time_again),
		cmocka_unit_test(stays_removed),
		cmocka_unit_test(refuses_malformed_legs),
		cmocka_unit_test(stops_at_events_that_contradict),
		cmocka_unit_test(holds_a_year),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
