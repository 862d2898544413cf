/*
 * rotation.c - the aggregate "rotation": a list of legs, sorted by departure, that never overlap.
 */
#include <string.h>
#include <troupe/rules.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/leg.h"
#include "runtime/base/hash.h"

enum {
	CREATE,
	ADD_LEG,
	REMOVE_LEG,
	REMOVE
};
enum {
	CREATED,
	LEG_ADDED,
	LEG_REMOVED,
	REMOVED
};

/* Legs are sorted by departure, and, as they do not overlap, by arrival too. */
struct rotation {
	bool created, removed;
	uint16_t count, cap;
	char *label;             /* NULL if the rotation has no label */
	struct flight_leg *legs; /* `cap` entries, followed by a Bloom filter of the leg ids */
};

static void rotation_done(void *state)
{
	struct rotation *rotation = state;
	troupe_free(rotation->label);
	troupe_free(rotation->legs);
	rotation->label = NULL;
	rotation->legs = NULL;
	rotation->count = rotation->cap = 0;
}

static bool rotation_exists(const struct rotation *rotation)
{
	return rotation->created && !rotation->removed;
}

/* Returns the index of the first leg that arrives after `minute`, or rotation->count. */
static uint32_t first_after(const struct rotation *rotation, int32_t minute)
{
	uint32_t low = 0;
	uint32_t high = rotation->count;
	if (high > 0 && flight_leg_arrival(&rotation->legs[high - 1]) <= minute) {
		return high; /* fast path: legs are usually added in time order */
	}
	while (low < high) {
		uint32_t middle = (low + high) / 2;
		if (flight_leg_arrival(&rotation->legs[middle]) > minute) {
			high = middle;
		} else {
			low = middle + 1;
		}
	}
	return low;
}

/* Returns the number of legs, from index `first` on, that overlap `leg`. */
static uint32_t count_overlaps(
	const struct rotation *rotation, uint32_t first, const struct flight_leg *leg)
{
	uint32_t end = first;
	while (end < rotation->count && rotation->legs[end].departure < flight_leg_arrival(leg)) {
		end++;
	}
	return end - first;
}

/* The Bloom filter of leg ids has one 32-bit word for every two legs. It identifies 99 of 100 new
 * ids as new without a scan of all legs. */
static size_t rotation_filter_words(const struct rotation *rotation)
{
	return rotation->cap / 2u + 1u;
}

static uint32_t *rotation_filter_of(
	const struct rotation *rotation, const uint8_t id[16], uint32_t *out_bits)
{
	uint64_t hash = rt_hash(id, 16);
	*out_bits = 1u << (hash & 31) | 1u << (hash >> 5 & 31) | 1u << (hash >> 10 & 31) |
		    1u << (hash >> 15 & 31);
	return (uint32_t *)(void *)(rotation->legs + rotation->cap) +
	       ((hash >> 32) * rotation_filter_words(rotation) >> 32);
}

static void rotation_filter_add(struct rotation *rotation, const uint8_t id[16])
{
	uint32_t bits;
	uint32_t *word = rotation_filter_of(rotation, id, &bits);
	*word |= bits;
}

static void rotation_grow(struct rotation *rotation)
{
	rotation->cap = (uint16_t)(rotation->cap + rotation->cap / 2u + 4u);
	size_t filter_bytes = rotation_filter_words(rotation) * sizeof(uint32_t);
	rotation->legs = troupe_realloc(
		rotation->legs, rotation->cap * sizeof(*rotation->legs) + filter_bytes);
	memset(rotation->legs + rotation->cap, 0, filter_bytes);
	for (uint32_t i = 0; i < rotation->count; i++) {
		rotation_filter_add(rotation, rotation->legs[i].id);
	}
}

/* Returns the index of the leg with this id, or rotation->count if there is no such leg. */
static uint32_t rotation_find(const struct rotation *rotation, const uint8_t id[16])
{
	uint32_t index = 0, bits = 0;
	const uint32_t *word = rotation->count > 0 ? rotation_filter_of(rotation, id, &bits) : NULL;
	if (word == NULL || (*word & bits) != bits) {
		return rotation->count;
	}
	while (index < rotation->count &&
		memcmp(rotation->legs[index].id, id, sizeof(rotation->legs[index].id)) != 0) {
		index++;
	}
	return index;
}

/* ---- commands ------------------------------------------------------------------------------ */

static bool rotation_decide_create(const struct rotation *rotation,
	const Flight__CreateRotation *command, struct troupe_out *out)
{
	if (rotation->created) {
		return troupe_refuse(
			out, rotation->removed ? FLIGHT_NO_ROTATION : "rotation exists already");
	}
	if (strlen(command->label) > FLIGHT_LABEL_MAX) {
		return troupe_refuse(out, "label is longer than %u bytes", FLIGHT_LABEL_MAX);
	}
	return TROUPE_EMIT(out, flight__rotation_created, .label = command->label);
}

static bool refuse_overlap(const struct flight_leg *legs, uint32_t count, struct troupe_out *out)
{
	char (*texts)[37] = troupe_alloc(count * sizeof(*texts));
	char **ids = troupe_alloc(count * sizeof(*ids));
	for (uint32_t i = 0; i < count; i++) {
		flight_uuid_write(legs[i].id, texts[i]);
		ids[i] = texts[i];
	}
	troupe_reply(out, TROUPE_MESSAGE(flight__overlap, .leg_ids = ids, .n_leg_ids = count));
	troupe_free(ids);
	troupe_free(texts);
	return troupe_refuse(out, FLIGHT_OVERLAP);
}

static bool refuse_fields(uint32_t faults, struct troupe_out *out)
{
	static const char *const names[FLIGHT_FIELDS] = {"legId", "carrier", "number", "suffix",
		"departureAirport", "arrivalAirport", "departure", "arrival", "dayOfOrigin"};
	uint32_t first = (uint32_t)__builtin_ctz(faults);
	return troupe_refuse(out, "%s %s", names[first], flight_field_rules[first]);
}

static bool rotation_decide_add(const struct rotation *rotation,
	const Flight__AddLegToRotation *command, struct troupe_out *out)
{
	struct flight_leg leg;
	if (command->leg == NULL) {
		return troupe_refuse(out, "leg is missing");
	}
	if (!flight_leg_read(&leg, command->leg)) {
		return refuse_fields(flight_leg_faults(command->leg), out);
	}
	uint32_t first = first_after(rotation, leg.departure);
	uint32_t overlaps = count_overlaps(rotation, first, &leg);
	if (overlaps > 0) {
		return refuse_overlap(&rotation->legs[first], overlaps, out);
	}
	if (rotation_find(rotation, leg.id) < rotation->count) {
		return troupe_refuse(out, "leg exists already");
	}
	if (rotation->count == FLIGHT_LEGS_MAX) {
		return troupe_refuse(out, "rotation has %u legs", FLIGHT_LEGS_MAX);
	}
	return TROUPE_EMIT(out, flight__leg_added_to_rotation, .leg = command->leg);
}

static bool decide_remove_leg(const struct rotation *rotation,
	const Flight__RemoveLegFromRotation *command, struct troupe_out *out)
{
	uint8_t id[16];
	if (!flight_uuid_read(id, command->leg_id) ||
		rotation_find(rotation, id) == rotation->count) {
		return troupe_refuse(out, FLIGHT_NO_LEG);
	}
	return TROUPE_EMIT(out, flight__leg_removed_from_rotation, .leg_id = command->leg_id);
}

static bool rotation_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const struct rotation *rotation = state;
	const void *message = command->message;
	if (command->index == CREATE) {
		return rotation_decide_create(rotation, message, out);
	}
	if (!rotation_exists(rotation)) {
		return troupe_refuse(out, FLIGHT_NO_ROTATION);
	}
	if (command->index == ADD_LEG) {
		return rotation_decide_add(rotation, message, out);
	}
	if (command->index == REMOVE_LEG) {
		return decide_remove_leg(rotation, message, out);
	}
	return TROUPE_EMIT(out, flight__rotation_removed);
}

/* ---- events -------------------------------------------------------------------------------- */

/* Inserts the leg in time order. Returns false on an overlap, or if the rotation is full. */
static bool rotation_insert(struct rotation *rotation, const struct flight_leg *leg)
{
	uint32_t at = first_after(rotation, leg->departure);
	if (rotation->count == FLIGHT_LEGS_MAX || count_overlaps(rotation, at, leg) > 0) {
		return false;
	}
	if (rotation->count == rotation->cap) {
		rotation_grow(rotation);
	}
	rotation_filter_add(rotation, leg->id);
	memmove(&rotation->legs[at + 1], &rotation->legs[at],
		(rotation->count - at) * sizeof(*rotation->legs));
	rotation->legs[at] = *leg;
	rotation->count++;
	return true;
}

static bool apply_added(struct rotation *rotation, const Flight__LegAddedToRotation *event)
{
	struct flight_leg leg;
	return event->leg != NULL && flight_leg_read(&leg, event->leg) &&
	       rotation_insert(rotation, &leg);
}

static bool apply_leg_removed(
	struct rotation *rotation, const Flight__LegRemovedFromRotation *event)
{
	uint8_t id[16];
	uint32_t at =
		flight_uuid_read(id, event->leg_id) ? rotation_find(rotation, id) : rotation->count;
	if (at == rotation->count) {
		return false;
	}
	rotation->count--;
	memmove(&rotation->legs[at], &rotation->legs[at + 1],
		(rotation->count - at) * sizeof(*rotation->legs));
	return true;
}

static void set_label(struct rotation *rotation, const char *label)
{
	rotation->label = label[0] == '\0' ? NULL : troupe_strdup(label);
}

static bool rotation_evolve(void *state, const struct troupe_event *event)
{
	struct rotation *rotation = state;
	const void *message = event->message;
	if (event->index == CREATED) {
		if (rotation->created) {
			return false;
		}
		rotation->created = true;
		set_label(rotation, ((const Flight__RotationCreated *)message)->label);
		return true;
	}
	if (!rotation_exists(rotation)) {
		return false;
	}
	if (event->index == LEG_ADDED) {
		return apply_added(rotation, message);
	}
	if (event->index == LEG_REMOVED) {
		return apply_leg_removed(rotation, message);
	}
	rotation_done(rotation);
	rotation->removed = true;
	return true;
}

/* ---- queries and snapshots ----------------------------------------------------------------- */

/* A rotation's legs as protobuf messages, with the storage that the messages point into. */
struct legs {
	Flight__Leg **list;
	Flight__Leg *messages;
	struct flight_leg_texts *texts;
};

static struct legs write_legs(const struct rotation *rotation)
{
	struct legs legs = {
		.list = troupe_alloc((rotation->count + 1u) * sizeof(*legs.list)),
		.messages = troupe_alloc((rotation->count + 1u) * sizeof(*legs.messages)),
		.texts = troupe_alloc((rotation->count + 1u) * sizeof(*legs.texts)),
	};
	for (uint32_t i = 0; i < rotation->count; i++) {
		flight_leg_write(&rotation->legs[i], &legs.messages[i], &legs.texts[i]);
		legs.list[i] = &legs.messages[i];
	}
	return legs;
}

static void free_legs(struct legs *legs)
{
	troupe_free(legs->texts);
	troupe_free(legs->messages);
	troupe_free(legs->list);
}

static bool rotation_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct rotation *rotation = state;
	(void)query;
	(void)message;
	if (!rotation_exists(rotation)) {
		return troupe_refuse(out, FLIGHT_NO_ROTATION);
	}
	struct legs legs = write_legs(rotation);
	Flight__Rotation reply = FLIGHT__ROTATION__INIT;
	reply.label = rotation->label;
	reply.legs = legs.list;
	reply.n_legs = rotation->count;
	troupe_reply(out, &reply.base);
	free_legs(&legs);
	return true;
}

static void rotation_save(const void *state, struct troupe_out *out)
{
	const struct rotation *rotation = state;
	struct legs legs = write_legs(rotation);
	Flight__RotationState saved = FLIGHT__ROTATION_STATE__INIT;
	saved.created = rotation->created;
	saved.removed = rotation->removed;
	saved.label = rotation->label;
	saved.legs = legs.list;
	saved.n_legs = rotation->count;
	troupe_reply(out, &saved.base);
	free_legs(&legs);
}

static bool rotation_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct rotation *rotation = state;
	const Flight__RotationState *saved = (const void *)snapshot;
	struct flight_leg leg;
	rotation->created = saved->created;
	rotation->removed = saved->removed;
	set_label(rotation, saved->label);
	for (size_t i = 0; i < saved->n_legs; i++) {
		if (!flight_leg_read(&leg, saved->legs[i]) || !rotation_insert(rotation, &leg)) {
			return false;
		}
	}
	return saved->created || saved->n_legs == 0;
}

static const struct troupe_command_type commands[] = {
	[CREATE] = {"CreateRotation", &flight__create_rotation__descriptor, NULL},
	[ADD_LEG] = {"AddLegToRotation", &flight__add_leg_to_rotation__descriptor,
		&flight__overlap__descriptor},
	[REMOVE_LEG] = {"RemoveLegFromRotation", &flight__remove_leg_from_rotation__descriptor,
		NULL},
	[REMOVE] = {"RemoveRotation", &flight__remove_rotation__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[CREATED] = {"RotationCreated", 1, &flight__rotation_created__descriptor, NULL},
	[LEG_ADDED] = {"LegAddedToRotation", 1, &flight__leg_added_to_rotation__descriptor, NULL},
	[LEG_REMOVED] = {"LegRemovedFromRotation", 1,
		&flight__leg_removed_from_rotation__descriptor, NULL},
	[REMOVED] = {"RotationRemoved", 1, &flight__rotation_removed__descriptor, NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"Show", &flight__show__descriptor, &flight__rotation__descriptor},
	{0},
};

const struct troupe_aggregate flight_rotation_aggregate = {
	.name = "rotation",
	.state_size = sizeof(struct rotation),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = rotation_done,
	.decide = rotation_decide,
	.evolve = rotation_evolve,
	.answer = rotation_answer,
	.snapshot = &flight__rotation_state__descriptor,
	.snapshot_version = 1,
	.save = rotation_save,
	.restore = rotation_restore,
};
