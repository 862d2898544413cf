/*
 * registration.c - the aggregate "registration": the minimum ground time for one registration (tail
 * number), and the ids of the airplanes that carry it.
 */
#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/leg.h"
#include "runtime/base/printable.h"

enum {
	ADD_AIRPLANE,
	SET_MINUTES
};
enum {
	AIRPLANE_ADDED,
	MINUTES_SET
};

struct registration {
	uint32_t minutes;
	uint32_t count, cap;
	uint8_t (*airplanes)[16]; /* UUIDs of the airplanes, oldest first */
};

bool flight_registration_valid(const char *text)
{
	size_t size = strlen(text);
	return size > 0 && size <= FLIGHT_LABEL_MAX && !rt_has_ascii_control(rt_bytes_str(text)) &&
	       strchr(text, ' ') == NULL && strchr(text, '|') == NULL;
}

bool flight_registration_capitals(const char *text, char out[FLIGHT_LABEL_MAX + 1])
{
	size_t size = 0;
	bool other = false;
	for (; size < FLIGHT_LABEL_MAX && text[size] != '\0'; size++) {
		bool small = text[size] >= 'a' && text[size] <= 'z';
		out[size] = (char)(small ? text[size] - 'a' + 'A' : text[size]);
		other |= small;
	}
	out[size] = '\0';
	return other;
}

static void registration_done(void *state)
{
	struct registration *registration = state;
	troupe_free(registration->airplanes);
}

static bool registration_carries(const struct registration *registration, const uint8_t id[16])
{
	for (uint32_t i = 0; i < registration->count; i++) {
		if (memcmp(registration->airplanes[i], id, 16) == 0) {
			return true;
		}
	}
	return false;
}

/* Replies with the minimum ground time and, if `airplanes` is set, with the ids of the airplanes,
 * which the client must update when that time changes. */
static void registration_reply(const struct registration *registration, uint32_t minutes,
	bool airplanes, struct troupe_out *out)
{
	uint32_t count = airplanes ? registration->count : 0;
	char (*texts)[37] = troupe_alloc((count + 1) * sizeof(*texts));
	char **ids = troupe_alloc((count + 1) * sizeof(*ids));
	Flight__Registration message = FLIGHT__REGISTRATION__INIT;
	for (uint32_t i = 0; i < count; i++) {
		flight_uuid_write(registration->airplanes[i], texts[i]);
		ids[i] = texts[i];
	}
	message.minimal_ground_minutes = minutes;
	message.airplane_ids = ids;
	message.n_airplane_ids = count;
	troupe_reply(out, &message.base);
	troupe_free(ids);
	troupe_free(texts);
}

/* ---- commands ------------------------------------------------------------------------------ */

static bool registration_decide_add(const struct registration *registration,
	const Flight__AddAirplaneToRegistration *command, struct troupe_out *out)
{
	uint8_t id[16];
	if (!flight_uuid_read(id, command->airplane_id)) {
		return troupe_refuse(out, "airplaneId must be a UUID");
	}
	if (!registration_carries(registration, id)) {
		TROUPE_EMIT(out, flight__airplane_added_to_registration,
			.airplane_id = command->airplane_id);
	}
	registration_reply(registration, registration->minutes, false, out);
	return true;
}

static bool registration_decide_minutes(const struct registration *registration,
	const Flight__SetRegistrationMinimalGroundTime *command, struct troupe_out *out)
{
	if (command->minutes > FLIGHT_MINUTES_MAX) {
		return troupe_refuse(out, "minutes must be at most %u", FLIGHT_MINUTES_MAX);
	}
	if (command->minutes != registration->minutes) {
		TROUPE_EMIT(out, flight__registration_minimal_ground_time_set,
			.minutes = command->minutes);
	}
	registration_reply(registration, command->minutes, true, out);
	return true;
}

static bool registration_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const void *message = command->message;
	return command->index == ADD_AIRPLANE ? registration_decide_add(state, message, out)
					      : registration_decide_minutes(state, message, out);
}

/* ---- events -------------------------------------------------------------------------------- */

/* Adds an airplane; a full list drops its oldest. Returns false for an invalid id. */
static bool registration_add(struct registration *registration, const char *airplane_id)
{
	uint8_t id[16];
	if (!flight_uuid_read(id, airplane_id)) {
		return false;
	}
	if (registration->count == FLIGHT_FLEET_MAX) {
		registration->count--;
		memmove(registration->airplanes[0], registration->airplanes[1],
			registration->count * sizeof(*registration->airplanes));
	}
	if (registration->count == registration->cap) {
		registration->cap += registration->cap / 2 + 1;
		registration->airplanes = troupe_realloc(registration->airplanes,
			registration->cap * sizeof(*registration->airplanes));
	}
	memcpy(registration->airplanes[registration->count++], id, sizeof(id));
	return true;
}

static bool registration_evolve(void *state, const struct troupe_event *event)
{
	struct registration *registration = state;
	const void *message = event->message;
	if (event->index == AIRPLANE_ADDED) {
		return registration_add(registration,
			((const Flight__AirplaneAddedToRegistration *)message)->airplane_id);
	}
	registration->minutes =
		((const Flight__RegistrationMinimalGroundTimeSet *)message)->minutes;
	return true;
}

/* ---- queries and snapshots ----------------------------------------------------------------- */

static void registration_save(const void *state, struct troupe_out *out)
{
	const struct registration *registration = state;
	registration_reply(registration, registration->minutes, true, out);
}

static bool registration_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	(void)query;
	(void)message;
	registration_save(state, out);
	return true;
}

static bool registration_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct registration *registration = state;
	const Flight__Registration *saved = (const void *)snapshot;
	registration->minutes = saved->minimal_ground_minutes;
	for (size_t i = 0; i < saved->n_airplane_ids; i++) {
		if (!registration_add(registration, saved->airplane_ids[i])) {
			return false;
		}
	}
	return true;
}

static const struct troupe_command_type commands[] = {
	[ADD_AIRPLANE] = {"AddAirplaneToRegistration",
		&flight__add_airplane_to_registration__descriptor,
		&flight__registration__descriptor},
	[SET_MINUTES] = {"SetRegistrationMinimalGroundTime",
		&flight__set_registration_minimal_ground_time__descriptor,
		&flight__registration__descriptor},
	{0},
};
static const struct troupe_event_type events[] = {
	[AIRPLANE_ADDED] = {"AirplaneAddedToRegistration", 1,
		&flight__airplane_added_to_registration__descriptor, NULL},
	[MINUTES_SET] = {"RegistrationMinimalGroundTimeSet", 1,
		&flight__registration_minimal_ground_time_set__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Show", &flight__show__descriptor, &flight__registration__descriptor},
	{0},
};

const struct troupe_aggregate flight_registration_aggregate = {
	.name = "registration",
	.state_size = sizeof(struct registration),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = registration_done,
	.decide = registration_decide,
	.evolve = registration_evolve,
	.answer = registration_answer,
	.snapshot = &flight__registration__descriptor,
	.snapshot_version = 1,
	.save = registration_save,
	.restore = registration_restore,
};
