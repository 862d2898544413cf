/* Threads: one. */
#include <stdio.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static char *airplane(uint32_t number)
{
	static char id[37];
	snprintf(id, sizeof(id), "00000000-0000-4000-8000-%012x", number);
	return id;
}

static void add(char *id)
{
	Flight__AddAirplaneToRegistration command = FLIGHT__ADD_AIRPLANE_TO_REGISTRATION__INIT;
	command.airplane_id = id;
	troupe_when(t, &command.base);
}

static void set(uint32_t minutes)
{
	Flight__SetRegistrationMinimalGroundTime command =
		FLIGHT__SET_REGISTRATION_MINIMAL_GROUND_TIME__INIT;
	command.minutes = minutes;
	troupe_when(t, &command.base);
}

static void then_stands(uint32_t minutes, char **ids, size_t count)
{
	Flight__Registration reply = FLIGHT__REGISTRATION__INIT;
	reply.minimal_ground_minutes = minutes;
	reply.airplane_ids = ids;
	reply.n_airplane_ids = count;
	troupe_then_reply(t, &reply.base);
}

static void tells_new_airplanes_the_minutes_and_names_them_to_who_changes_them(void **state)
{
	(void)state;
	char *ids[] = {airplane(7)};
	t = troupe_test_aggregate(&flight_registration_aggregate, "HA-N476HA");
	set(30);
	troupe_then_accepted(t, 1);
	then_stands(30, NULL, 0);
	add(airplane(7));
	troupe_then_accepted(t, 1);
	then_stands(30, NULL, 0);
	set(40);
	troupe_then_accepted(t, 1);
	then_stands(40, ids, 1);
	troupe_when_replayed(t);
	troupe_when_restored(t);
	troupe_test_free(t);
}

static void what_is_so_already_is_no_event(void **state)
{
	(void)state;
	t = troupe_test_aggregate(&flight_registration_aggregate, "HA-N476HA");
	set(0);
	troupe_then_accepted(t, 0);
	add(airplane(1));
	troupe_then_accepted(t, 1);
	add(airplane(1));
	troupe_then_accepted(t, 0);
	troupe_test_free(t);
}

static void remembers_the_newest_airplanes(void **state)
{
	(void)state;
	t = troupe_test_aggregate(&flight_registration_aggregate, "HA-N476HA");
	for (uint32_t i = 0; i <= FLIGHT_FLEET_MAX; i++) {
		add(airplane(i));
		troupe_then_accepted(t, 1);
	}
	set(5);
	const Flight__Registration *reply = TROUPE_AS(flight__registration, troupe_test_reply(t));
	assert_int_equal(reply->n_airplane_ids, FLIGHT_FLEET_MAX);
	assert_string_equal(reply->airplane_ids[0], airplane(1));
	assert_string_equal(reply->airplane_ids[FLIGHT_FLEET_MAX - 1], airplane(FLIGHT_FLEET_MAX));
	troupe_when_restored(t);
	troupe_test_free(t);
}

static void refuses_what_is_no_airplane_and_no_time(void **state)
{
	(void)state;
	t = troupe_test_aggregate(&flight_registration_aggregate, "HA-N476HA");
	add((char *)(uintptr_t)"N476HA");
	troupe_then_refused(t, "airplaneId must be a UUID");
	set(FLIGHT_MINUTES_MAX + 1);
	troupe_then_refused(t, "minutes must be at most 525600");
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			tells_new_airplanes_the_minutes_and_names_them_to_who_changes_them),
		cmocka_unit_test(what_is_so_already_is_no_event),
		cmocka_unit_test(remembers_the_newest_airplanes),
		cmocka_unit_test(refuses_what_is_no_airplane_and_no_time),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
