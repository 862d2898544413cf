/* Threads: one. */
#include <stdio.h>
#include <string.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;

static char *text(const char *constant)
{
	return (char *)(uintptr_t)constant;
}

static void create(const char *registration, uint32_t minutes)
{
	Flight__CreateAirplane command = FLIGHT__CREATE_AIRPLANE__INIT;
	command.registration = text(registration);
	command.minimal_ground_minutes = minutes;
	troupe_when(t, &command.base);
}

static void assign(const char *rotation)
{
	Flight__AssignRotationToAirplane command = FLIGHT__ASSIGN_ROTATION_TO_AIRPLANE__INIT;
	command.rotation_id = text(rotation);
	troupe_when(t, &command.base);
}

static void unassign(void)
{
	Flight__UnassignRotation command = FLIGHT__UNASSIGN_ROTATION__INIT;
	troupe_when(t, &command.base);
}

static void set_minutes(uint32_t minutes)
{
	Flight__SetAirplaneMinimalGroundTime command =
		FLIGHT__SET_AIRPLANE_MINIMAL_GROUND_TIME__INIT;
	command.minutes = minutes;
	troupe_when(t, &command.base);
}

static void add(const char *rotation)
{
	Flight__AddRotationToAirplane command = FLIGHT__ADD_ROTATION_TO_AIRPLANE__INIT;
	command.rotation_id = text(rotation);
	troupe_when(t, &command.base);
}

static void take(const char *rotation)
{
	Flight__RemoveRotationFromAirplane command = FLIGHT__REMOVE_ROTATION_FROM_AIRPLANE__INIT;
	command.rotation_id = text(rotation);
	troupe_when(t, &command.base);
}

/* rotations: with blanks between them. */
static void then_shown(const char *registration, uint32_t minutes, const char *rotations)
{
	Flight__Show query = FLIGHT__SHOW__INIT;
	Flight__Airplane expected = FLIGHT__AIRPLANE__INIT;
	char words[64];
	char *ids[8];
	snprintf(words, sizeof(words), "%s", rotations);
	expected.rotation_ids = ids;
	for (char *word = strtok(words, " "); word != NULL; word = strtok(NULL, " ")) {
		ids[expected.n_rotation_ids++] = expected.rotation_id = word;
	}
	expected.registration = text(registration);
	expected.minimal_ground_minutes = minutes;
	troupe_when(t, &query.base);
	troupe_then_reply(t, &expected.base);
}

static void a_rotation_is_assigned_instead_of_others(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&flight_airplane_aggregate, "a1");
	create("N476HA", 30);
	unassign();
	troupe_then_refused(t, "no rotation is assigned");
	assign("r1");
	troupe_then_accepted(t, 1);
	assign("r1");
	troupe_then_accepted(t, 0);
	assign("r2");
	troupe_then_accepted(t, 1);
	then_shown("N476HA", 30, "r2");
	troupe_when_restored(t);
	unassign();
	Flight__RotationUnassignedFromAirplane event =
		FLIGHT__ROTATION_UNASSIGNED_FROM_AIRPLANE__INIT;
	event.rotation_id = text("r2");
	troupe_then(t, &event.base);
	then_shown("N476HA", 30, "");
	assign("");
	troupe_then_refused(t, "rotationId must have 1 to 128 bytes");
	troupe_when_replayed(t);
	troupe_test_free(t);
}

static void flies_several_rotations(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&flight_airplane_aggregate, "a1");
	create("N476HA", 30);
	add("monday");
	add("tuesday");
	add("tuesday");
	troupe_then_accepted(t, 0);
	add("wednesday");
	troupe_then_accepted(t, 1);
	then_shown("N476HA", 30, "monday tuesday wednesday");
	take("sunday");
	troupe_then_refused(t, "the airplane does not fly this rotation");
	take("tuesday");
	troupe_when_restored(t);
	then_shown("N476HA", 30, "monday wednesday");
	assign("friday");
	then_shown("N476HA", 30, "friday");
	add("monday");
	add("");
	troupe_then_refused(t, "rotationId must have 1 to 128 bytes");
	unassign();
	Flight__RotationUnassignedFromAirplane event =
		FLIGHT__ROTATION_UNASSIGNED_FROM_AIRPLANE__INIT;
	troupe_then(t, &event.base);
	then_shown("N476HA", 30, "");
	troupe_when_replayed(t);
	troupe_test_free(t);
}

/* Snapshots of before, when an airplane flew one rotation at most, have no list of them. */
static void opens_a_snapshot_with_one_rotation(void **unused)
{
	(void)unused;
	Flight__AirplaneState saved = FLIGHT__AIRPLANE_STATE__INIT;
	saved.created = true;
	saved.registration = text("N476HA");
	saved.rotation_id = text("r1");
	t = troupe_test_aggregate(&flight_airplane_aggregate, "a1");
	troupe_given_state(t, 1, &saved.base);
	then_shown("N476HA", 0, "r1");
	add("r2");
	then_shown("N476HA", 0, "r1 r2");
	troupe_test_free(t);
}

static void changes_its_ground_time(void **unused)
{
	(void)unused;
	t = troupe_test_aggregate(&flight_airplane_aggregate, "a1");
	create("", FLIGHT_MINUTES_MAX + 1);
	troupe_then_refused(t, "minutes must be at most 525600");
	create("", 0);
	set_minutes(45);
	then_shown("", 45, "");
	set_minutes(UINT32_MAX);
	troupe_then_refused(t, "minutes must be at most 525600");
	troupe_when_replayed(t);
	troupe_test_free(t);
}

static void stays_removed(void **unused)
{
	(void)unused;
	Flight__RemoveAirplane command = FLIGHT__REMOVE_AIRPLANE__INIT;
	Flight__Show query = FLIGHT__SHOW__INIT;
	t = troupe_test_aggregate(&flight_airplane_aggregate, "a1");
	assign("r1");
	troupe_then_refused(t, "no such airplane");
	create("N1", 0);
	create("N1", 0);
	troupe_then_refused(t, "airplane exists already");
	assign("r1");
	troupe_when(t, &command.base);
	troupe_then_accepted(t, 1);
	troupe_when_restored(t);
	create("N1", 0);
	troupe_then_refused(t, "no such airplane");
	set_minutes(1);
	troupe_then_refused(t, "no such airplane");
	troupe_when(t, &query.base);
	troupe_then_refused(t, "no such airplane");
	troupe_when_replayed(t);
	troupe_test_free(t);
}

static void an_airport_has_a_code_and_a_ground_time(void **unused)
{
	(void)unused;
	Flight__SetAirportMinimalGroundTime command = FLIGHT__SET_AIRPORT_MINIMAL_GROUND_TIME__INIT;
	Flight__Show query = FLIGHT__SHOW__INIT;
	Flight__Airport expected = FLIGHT__AIRPORT__INIT;
	t = troupe_test_aggregate(&flight_airport_aggregate, "HNL");
	troupe_when(t, &query.base);
	troupe_then_refused(t, "airport/HNL has no events");
	command.minutes = expected.minimal_ground_minutes = 28;
	troupe_when(t, &command.base);
	troupe_then_accepted(t, 1);
	troupe_when_restored(t);
	troupe_when_replayed(t);
	troupe_when(t, &query.base);
	troupe_then_reply(t, &expected.base);
	troupe_test_free(t);
	t = troupe_test_aggregate(&flight_airport_aggregate, "hnl");
	troupe_when(t, &command.base);
	troupe_then_refused(t, "an airport's code must be 3 capital letters");
	troupe_test_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_rotation_is_assigned_instead_of_others),
		cmocka_unit_test(flies_several_rotations),
		cmocka_unit_test(opens_a_snapshot_with_one_rotation),
		cmocka_unit_test(changes_its_ground_time),
		cmocka_unit_test(stays_removed),
		cmocka_unit_test(an_airport_has_a_code_and_a_ground_time),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
