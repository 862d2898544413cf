/*
 * airplane.c - the aggregate "airplane": an airplane's registration, its minimum ground time and
 * the rotations that it flies.
 */
#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"

#define ROTATION_ID_MAX 128u /* maximum bytes in the id of a rotation (a sequence of flights) */

enum {
	CREATE,
	ASSIGN,
	UNASSIGN,
	SET_MINUTES,
	REMOVE,
	ADD_ROTATION,
	REMOVE_ROTATION
};
enum {
	CREATED,
	ASSIGNED,
	UNASSIGNED,
	MINUTES_SET,
	REMOVED,
	ROTATION_ADDED,
	ROTATION_REMOVED
};

struct airplane {
	bool created, removed;
	uint32_t minutes;
	char *registration; /* NULL if the airplane has none */
	/* ids of the airplane's rotations (sequences of flights), oldest first */
	char **rotations;
	uint32_t count, cap;
};

static bool airplane_exists(const struct airplane *airplane)
{
	return airplane->created && !airplane->removed;
}

/* ---- the list of rotations ---- */

/* Returns the index of the rotation, or airplane->count if the airplane does not fly it. */
static uint32_t airplane_find(const struct airplane *airplane, const char *rotation)
{
	uint32_t at = 0;
	while (at < airplane->count && strcmp(airplane->rotations[at], rotation) != 0) {
		at++;
	}
	return at;
}

static void airplane_forget_all(struct airplane *airplane)
{
	while (airplane->count > 0) {
		troupe_free(airplane->rotations[--airplane->count]);
	}
}

static bool airplane_add(struct airplane *airplane, const char *rotation)
{
	if (airplane_find(airplane, rotation) < airplane->count) {
		return false;
	}
	if (airplane->count == airplane->cap) {
		airplane->cap += airplane->cap + 1;
		airplane->rotations = troupe_realloc(
			airplane->rotations, airplane->cap * sizeof(*airplane->rotations));
	}
	airplane->rotations[airplane->count++] = troupe_strdup(rotation);
	return true;
}

static bool airplane_forget(struct airplane *airplane, const char *rotation)
{
	uint32_t at = airplane_find(airplane, rotation);
	if (at == airplane->count) {
		return false;
	}
	troupe_free(airplane->rotations[at]);
	airplane->count--;
	memmove(&airplane->rotations[at], &airplane->rotations[at + 1],
		(airplane->count - at) * sizeof(*airplane->rotations));
	return true;
}

static void airplane_done(void *state)
{
	struct airplane *airplane = state;
	airplane_forget_all(airplane);
	troupe_free(airplane->rotations);
	troupe_free(airplane->registration);
	airplane->rotations = NULL;
	airplane->cap = 0;
	airplane->registration = NULL;
}

/* ---- commands ------------------------------------------------------------------------------ */

static bool airplane_check_minutes(uint32_t minutes, struct troupe_out *out)
{
	return minutes <= FLIGHT_MINUTES_MAX ||
	       troupe_refuse(out, "minutes must be at most %u", FLIGHT_MINUTES_MAX);
}

static bool airplane_decide_create(const struct airplane *airplane,
	const Flight__CreateAirplane *command, struct troupe_out *out)
{
	if (airplane->created) {
		return troupe_refuse(
			out, airplane->removed ? FLIGHT_NO_AIRPLANE : "airplane exists already");
	}
	if (strlen(command->registration) > FLIGHT_LABEL_MAX) {
		return troupe_refuse(out, "registration is longer than %u bytes", FLIGHT_LABEL_MAX);
	}
	if (!airplane_check_minutes(command->minimal_ground_minutes, out)) {
		return false;
	}
	return TROUPE_EMIT(out, flight__airplane_created, .registration = command->registration,
		.minimal_ground_minutes = command->minimal_ground_minutes);
}

static bool check_rotation(const char *id, struct troupe_out *out)
{
	size_t size = strlen(id);
	return (size > 0 && size <= ROTATION_ID_MAX) ||
	       troupe_refuse(out, "rotationId must have 1 to %u bytes", ROTATION_ID_MAX);
}

/* Accepts the command without an event if the airplane already flies only this rotation. */
static bool decide_assign(const struct airplane *airplane,
	const Flight__AssignRotationToAirplane *command, struct troupe_out *out)
{
	if (!check_rotation(command->rotation_id, out)) {
		return false;
	}
	if (airplane->count == 1 && airplane_find(airplane, command->rotation_id) == 0) {
		return true;
	}
	return TROUPE_EMIT(
		out, flight__rotation_assigned_to_airplane, .rotation_id = command->rotation_id);
}

static bool airplane_decide_add(const struct airplane *airplane,
	const Flight__AddRotationToAirplane *command, struct troupe_out *out)
{
	if (!check_rotation(command->rotation_id, out)) {
		return false;
	}
	if (airplane_find(airplane, command->rotation_id) < airplane->count) {
		return true;
	}
	if (airplane->count == FLIGHT_DUTIES_MAX) {
		return troupe_refuse(
			out, "the airplane flies %u rotations already", FLIGHT_DUTIES_MAX);
	}
	return TROUPE_EMIT(
		out, flight__rotation_added_to_airplane, .rotation_id = command->rotation_id);
}

static bool decide_remove_rotation(const struct airplane *airplane,
	const Flight__RemoveRotationFromAirplane *command, struct troupe_out *out)
{
	if (airplane_find(airplane, command->rotation_id) == airplane->count) {
		return troupe_refuse(out, FLIGHT_NOT_FLOWN);
	}
	return TROUPE_EMIT(
		out, flight__rotation_removed_from_airplane, .rotation_id = command->rotation_id);
}

static bool decide_unassign(const struct airplane *airplane, struct troupe_out *out)
{
	if (airplane->count == 0) {
		return troupe_refuse(out, FLIGHT_UNASSIGNED);
	}
	return TROUPE_EMIT(out, flight__rotation_unassigned_from_airplane,
		.rotation_id = airplane->count == 1 ? airplane->rotations[0] : NULL);
}

static bool airplane_decide_minutes(
	const Flight__SetAirplaneMinimalGroundTime *command, struct troupe_out *out)
{
	if (!airplane_check_minutes(command->minutes, out)) {
		return false;
	}
	return TROUPE_EMIT(
		out, flight__airplane_minimal_ground_time_set, .minutes = command->minutes);
}

static bool airplane_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct airplane *airplane = state;
	const void *message = command->message;
	if (command->index == CREATE) {
		return airplane_decide_create(airplane, message, out);
	}
	if (!airplane_exists(airplane)) {
		return troupe_refuse(out, FLIGHT_NO_AIRPLANE);
	}
	switch (command->index) {
	case ASSIGN:
		return decide_assign(airplane, message, out);
	case ADD_ROTATION:
		return airplane_decide_add(airplane, message, out);
	case REMOVE_ROTATION:
		return decide_remove_rotation(airplane, message, out);
	case UNASSIGN:
		return decide_unassign(airplane, out);
	case SET_MINUTES:
		return airplane_decide_minutes(message, out);
	default:
		break;
	}
	return TROUPE_EMIT(out, flight__airplane_removed);
}

/* ---- events -------------------------------------------------------------------------------- */

static bool airplane_apply_created(struct airplane *airplane, const Flight__AirplaneCreated *event)
{
	if (airplane->created) {
		return false;
	}
	airplane->created = true;
	airplane->minutes = event->minimal_ground_minutes;
	airplane->registration = troupe_strdup(event->registration);
	return true;
}

static bool airplane_evolve(void *state, const struct troupe_event *event)
{
	struct airplane *airplane = state;
	const void *message = event->message;
	if (event->index == CREATED) {
		return airplane_apply_created(airplane, message);
	}
	if (!airplane_exists(airplane)) {
		return false;
	}
	switch (event->index) {
	case ASSIGNED:
		airplane_forget_all(airplane);
		return airplane_add(airplane,
			((const Flight__RotationAssignedToAirplane *)message)->rotation_id);
	case ROTATION_ADDED:
		return airplane_add(
			airplane, ((const Flight__RotationAddedToAirplane *)message)->rotation_id);
	case ROTATION_REMOVED:
		return airplane_forget(airplane,
			((const Flight__RotationRemovedFromAirplane *)message)->rotation_id);
	case UNASSIGNED: {
		bool flew = airplane->count > 0;
		airplane_forget_all(airplane);
		return flew;
	}
	case MINUTES_SET:
		airplane->minutes =
			((const Flight__AirplaneMinimalGroundTimeSet *)message)->minutes;
		return true;
	default:
		airplane_done(airplane);
		airplane->removed = true;
		return true;
	}
}

/* ---- queries and snapshots ----------------------------------------------------------------- */

/* Returns the id of the airplane's newest rotation (sequence of flight legs). Returns NULL if it
 * has none, which protobuf-c packs like an empty string. */
static char *last_of(const struct airplane *airplane)
{
	return airplane->count > 0 ? airplane->rotations[airplane->count - 1] : NULL;
}

static bool airplane_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct airplane *airplane = state;
	(void)query;
	(void)message;
	if (!airplane_exists(airplane)) {
		return troupe_refuse(out, FLIGHT_NO_AIRPLANE);
	}
	Flight__Airplane reply = FLIGHT__AIRPLANE__INIT;
	reply.registration = airplane->registration;
	reply.minimal_ground_minutes = airplane->minutes;
	reply.rotation_id = last_of(airplane);
	reply.rotation_ids = airplane->rotations;
	reply.n_rotation_ids = airplane->count;
	troupe_reply(out, &reply.base);
	return true;
}

static void airplane_save(const void *state, struct troupe_out *out)
{
	const struct airplane *airplane = state;
	Flight__AirplaneState saved = FLIGHT__AIRPLANE_STATE__INIT;
	saved.created = airplane->created;
	saved.removed = airplane->removed;
	saved.registration = airplane->registration;
	saved.minimal_ground_minutes = airplane->minutes;
	saved.rotation_id = last_of(airplane);
	saved.rotation_ids = airplane->rotations;
	saved.n_rotation_ids = airplane->count;
	troupe_reply(out, &saved.base);
}

static bool airplane_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct airplane *airplane = state;
	const Flight__AirplaneState *saved = (const void *)snapshot;
	airplane->created = saved->created;
	airplane->removed = saved->removed;
	airplane->minutes = saved->minimal_ground_minutes;
	airplane->registration = troupe_strdup(saved->registration);
	for (size_t i = 0; i < saved->n_rotation_ids; i++) {
		if (!airplane_add(airplane, saved->rotation_ids[i])) {
			return false;
		}
	}
	if (airplane->count == 0 && saved->rotation_id[0] != '\0') {
		airplane_add(airplane, saved->rotation_id);
	}
	return saved->created || !saved->removed;
}

static const struct troupe_command_type commands[] = {
	[CREATE] = {"CreateAirplane", &flight__create_airplane__descriptor, NULL},
	[ASSIGN] = {"AssignRotationToAirplane", &flight__assign_rotation_to_airplane__descriptor,
		NULL},
	[UNASSIGN] = {"UnassignRotation", &flight__unassign_rotation__descriptor, NULL},
	[SET_MINUTES] = {"SetAirplaneMinimalGroundTime",
		&flight__set_airplane_minimal_ground_time__descriptor, NULL},
	[REMOVE] = {"RemoveAirplane", &flight__remove_airplane__descriptor, NULL},
	[ADD_ROTATION] = {"AddRotationToAirplane", &flight__add_rotation_to_airplane__descriptor,
		NULL},
	[REMOVE_ROTATION] = {"RemoveRotationFromAirplane",
		&flight__remove_rotation_from_airplane__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[CREATED] = {"AirplaneCreated", 1, &flight__airplane_created__descriptor, NULL},
	[ASSIGNED] = {"RotationAssignedToAirplane", 1,
		&flight__rotation_assigned_to_airplane__descriptor, NULL},
	[UNASSIGNED] = {"RotationUnassignedFromAirplane", 1,
		&flight__rotation_unassigned_from_airplane__descriptor, NULL},
	[MINUTES_SET] = {"AirplaneMinimalGroundTimeSet", 1,
		&flight__airplane_minimal_ground_time_set__descriptor, NULL},
	[REMOVED] = {"AirplaneRemoved", 1, &flight__airplane_removed__descriptor, NULL},
	[ROTATION_ADDED] = {"RotationAddedToAirplane", 1,
		&flight__rotation_added_to_airplane__descriptor, NULL},
	[ROTATION_REMOVED] = {"RotationRemovedFromAirplane", 1,
		&flight__rotation_removed_from_airplane__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Show", &flight__show__descriptor, &flight__airplane__descriptor},
	{0},
};

const struct troupe_aggregate flight_airplane_aggregate = {
	.name = "airplane",
	.state_size = sizeof(struct airplane),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = airplane_done,
	.decide = airplane_decide,
	.evolve = airplane_evolve,
	.answer = airplane_answer,
	.snapshot = &flight__airplane_state__descriptor,
	.snapshot_version = 1,
	.save = airplane_save,
	.restore = airplane_restore,
};
