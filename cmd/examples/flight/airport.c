/* airport.c - the aggregate "airport": the minimum ground time at one airport. */
#include <troupe/rules.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/leg.h"

struct airport {
	uint32_t minutes;
};

static bool airport_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Flight__SetAirportMinimalGroundTime *set = (const void *)command->message;
	(void)state;
	if (!flight_airport_valid(command->entity_id)) {
		return troupe_refuse(out, "an airport's code must be 3 capital letters");
	}
	if (set->minutes > FLIGHT_MINUTES_MAX) {
		return troupe_refuse(out, "minutes must be at most %u", FLIGHT_MINUTES_MAX);
	}
	return TROUPE_EMIT(out, flight__airport_minimal_ground_time_set, .minutes = set->minutes);
}

static bool airport_evolve(void *state, const struct troupe_event *event)
{
	struct airport *airport = state;
	airport->minutes = ((const Flight__AirportMinimalGroundTimeSet *)event->message)->minutes;
	return true;
}

static bool airport_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct airport *airport = state;
	(void)query;
	(void)message;
	troupe_reply(
		out, TROUPE_MESSAGE(flight__airport, .minimal_ground_minutes = airport->minutes));
	return true;
}

static void airport_save(const void *state, struct troupe_out *out)
{
	airport_answer(state, 0, NULL, out);
}

static bool airport_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct airport *airport = state;
	airport->minutes = ((const Flight__Airport *)snapshot)->minimal_ground_minutes;
	return true;
}

static const struct troupe_command_type commands[] = {
	{"SetAirportMinimalGroundTime", &flight__set_airport_minimal_ground_time__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	{"AirportMinimalGroundTimeSet", 1, &flight__airport_minimal_ground_time_set__descriptor,
		NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Show", &flight__show__descriptor, &flight__airport__descriptor},
	{0},
};

const struct troupe_aggregate flight_airport_aggregate = {
	.name = "airport",
	.state_size = sizeof(struct airport),
	.commands = commands,
	.queries = queries,
	.events = events,
	.decide = airport_decide,
	.evolve = airport_evolve,
	.answer = airport_answer,
	.snapshot = &flight__airport__descriptor,
	.snapshot_version = 1,
	.save = airport_save,
	.restore = airport_restore,
};
