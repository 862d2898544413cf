/*
 * schedule.c - applies the events of rotations, airplanes and airports to the in-memory schedule,
 * and rechecks the pairs of consecutive legs that each event affects.
 */
#include "cmd/examples/flight/schedule.h"

#include <string.h>
#include <troupe/aggregate.h>

#include "runtime/base/container.h"
#include "runtime/base/hash.h"

static uint32_t schedule_hash_of(const char *text)
{
	return (uint32_t)rt_hash(text, strlen(text));
}

/* ---- comparators ---- */

static int compare_rotations(const struct flight_rotation *a, const struct flight_rotation *b)
{
	int names = strcmp(flight_rotation_name(a), flight_rotation_name(b));
	return names != 0 ? names : strcmp(a->id, b->id);
}

static int compare_all(const struct flight_node *a, const struct flight_node *b)
{
	return compare_rotations(RT_CONTAINER(a, struct flight_rotation, all),
		RT_CONTAINER(b, struct flight_rotation, all));
}

static int compare_continuity(const struct flight_node *a, const struct flight_node *b)
{
	return compare_rotations(RT_CONTAINER(a, struct flight_rotation, wrong[FLIGHT_CONTINUITY]),
		RT_CONTAINER(b, struct flight_rotation, wrong[FLIGHT_CONTINUITY]));
}

static int compare_ground(const struct flight_node *a, const struct flight_node *b)
{
	return compare_rotations(RT_CONTAINER(a, struct flight_rotation, wrong[FLIGHT_GROUND]),
		RT_CONTAINER(b, struct flight_rotation, wrong[FLIGHT_GROUND]));
}

/* ---- pairs of consecutive legs ---- */

static struct flight_airport *airport_of(const struct flight_schedule *schedule, const char *code)
{
	uint32_t index = (uint32_t)(code[0] - 'A') * 676u + (uint32_t)(code[1] - 'A') * 26u +
			 (uint32_t)(code[2] - 'A');
	return &schedule->airports[index];
}

uint32_t flight_schedule_required(
	const struct flight_schedule *schedule, const struct flight_flown *flown)
{
	uint32_t airport = airport_of(schedule, flown->leg.to)->minutes;
	return airport > flown->rotation->required ? airport : flown->rotation->required;
}

static uint8_t schedule_judge(const struct flight_schedule *schedule,
	const struct flight_flown *before, const struct flight_flown *after)
{
	int32_t ground = after->leg.departure - flight_leg_arrival(&before->leg);
	bool continues = memcmp(before->leg.to, after->leg.from, sizeof(after->leg.from)) == 0;
	bool enough = ground > (int32_t)flight_schedule_required(schedule, before);
	return (uint8_t)(!continues << FLIGHT_CONTINUITY | !enough << FLIGHT_GROUND);
}

/* Sets to `now` the bits that say which checks fail between this leg and the next one. Updates the
 * violation counts, and the sets of rotations (sequences of legs) that violate each check. */
static void schedule_mark(struct flight_schedule *schedule, struct flight_flown *flown, uint8_t now)
{
	struct flight_rotation *rotation = flown->rotation;
	uint8_t changed = flown->leg.mark ^ now;
	flown->leg.mark = now;
	for (uint32_t i = 0; changed != 0 && i < FLIGHT_CHECKS; i++) {
		if ((changed >> i & 1) == 0) {
			continue;
		}
		if ((now >> i & 1) != 0) {
			schedule->found[i]++;
			if (rotation->found[i]++ == 0) {
				flight_order_add(&schedule->wrong[i], &rotation->wrong[i]);
			}
		} else {
			schedule->found[i]--;
			if (--rotation->found[i] == 0) {
				flight_order_remove(&schedule->wrong[i], &rotation->wrong[i]);
			}
		}
	}
}

static void look_at_pair(
	struct flight_schedule *schedule, struct flight_rotation *rotation, uint32_t index)
{
	struct flight_flown *before = rotation->legs[index];
	bool last = index + 1 == rotation->count;
	schedule_mark(schedule, before,
		last ? 0 : schedule_judge(schedule, before, rotation->legs[index + 1]));
}

uint32_t flight_rotation_find(const struct flight_rotation *rotation, int32_t departure)
{
	uint32_t low = 0;
	uint32_t high = rotation->count;
	while (low < high) {
		uint32_t middle = (low + high) / 2;
		if (rotation->legs[middle]->leg.departure >= departure) {
			high = middle;
		} else {
			low = middle + 1;
		}
	}
	return low;
}

/* ---- legs ---------------------------------------------------------------------------------- */

/* Removes the leg from the indexes and frees it. The caller clears the leg's violation bits first,
 * and removes the leg from its rotation. */
static void schedule_leave(struct flight_schedule *schedule, struct flight_flown *flown)
{
	LIST_REMOVE(flown, of_airport);
	flight_twins_leave(schedule, flown);
	schedule->leg_count--;
	troupe_free(flown);
}

static bool schedule_add_leg(struct flight_schedule *schedule, struct flight_rotation *rotation,
	const Flight__LegAddedToRotation *event)
{
	struct flight_leg leg;
	if (event->leg == NULL || !flight_leg_read(&leg, event->leg)) {
		return false;
	}
	struct flight_flown *flown = troupe_alloc(sizeof(*flown));
	*flown = (struct flight_flown){.leg = leg, .rotation = rotation};
	uint32_t at = flight_rotation_find(rotation, leg.departure);
	if (rotation->count == rotation->cap) {
		rotation->cap += rotation->cap / 2 + 8;
		rotation->legs = troupe_realloc(
			rotation->legs, rotation->cap * sizeof(struct flight_flown *));
	}
	memmove(&rotation->legs[at + 1], &rotation->legs[at],
		(rotation->count - at) * sizeof(struct flight_flown *));
	rotation->legs[at] = flown;
	rotation->count++;
	flight_twins_enter(schedule, flown);
	LIST_INSERT_HEAD(&airport_of(schedule, leg.to)->arrivals, flown, of_airport);
	schedule->leg_count++;
	look_at_pair(schedule, rotation, at);
	if (at > 0) {
		look_at_pair(schedule, rotation, at - 1);
	}
	return true;
}

static bool schedule_remove_leg(struct flight_schedule *schedule, struct flight_rotation *rotation,
	const Flight__LegRemovedFromRotation *event)
{
	uint8_t id[16];
	uint32_t at = 0;
	if (!flight_uuid_read(id, event->leg_id)) {
		return false;
	}
	while (at < rotation->count && memcmp(rotation->legs[at]->leg.id, id, sizeof(id)) != 0) {
		at++;
	}
	if (at == rotation->count) {
		return false;
	}
	struct flight_flown *flown = rotation->legs[at];
	schedule_mark(schedule, flown, 0);
	rotation->count--;
	memmove(&rotation->legs[at], &rotation->legs[at + 1],
		(rotation->count - at) * sizeof(struct flight_flown *));
	schedule_leave(schedule, flown);
	if (at > 0) {
		look_at_pair(schedule, rotation, at - 1);
	}
	return true;
}

/* ---- rotations ----------------------------------------------------------------------------- */

struct flight_rotation *flight_schedule_rotation(
	const struct flight_schedule *schedule, const char *id)
{
	uint32_t hash = schedule_hash_of(id);
	struct flight_link *link = NULL;
	while ((link = flight_table_next(&schedule->rotations, hash, link)) != NULL) {
		struct flight_rotation *rotation = RT_CONTAINER(link, struct flight_rotation, link);
		if (strcmp(rotation->id, id) == 0) {
			return rotation;
		}
	}
	return NULL;
}

static struct flight_rotation *need_rotation(struct flight_schedule *schedule, const char *id)
{
	struct flight_rotation *rotation = flight_schedule_rotation(schedule, id);
	if (rotation == NULL) {
		rotation = troupe_alloc(sizeof(*rotation));
		*rotation = (struct flight_rotation){
			.id = troupe_strdup(id), .label = troupe_strdup("")};
		flight_table_add(&schedule->rotations, &rotation->link, schedule_hash_of(id));
	}
	return rotation;
}

static bool schedule_create_rotation(struct flight_schedule *schedule,
	struct flight_rotation *rotation, const Flight__RotationCreated *event)
{
	troupe_free(rotation->label);
	rotation->label = troupe_strdup(event->label);
	rotation->exists = true;
	flight_order_add(&schedule->all, &rotation->all);
	schedule->rotation_count++;
	return true;
}

/* Removes the rotation (a sequence of flights), but keeps its id and label, so that a pagination
 * cursor that names the rotation stays valid. */
static bool schedule_remove_rotation(
	struct flight_schedule *schedule, struct flight_rotation *rotation)
{
	for (uint32_t i = 0; i < rotation->count; i++) {
		schedule_mark(schedule, rotation->legs[i], 0);
		schedule_leave(schedule, rotation->legs[i]);
	}
	troupe_free(rotation->legs);
	rotation->legs = NULL;
	rotation->count = rotation->cap = 0;
	rotation->exists = false;
	flight_order_remove(&schedule->all, &rotation->all);
	schedule->rotation_count--;
	return true;
}

static bool apply_to_rotation(struct flight_schedule *schedule, struct flight_rotation *rotation,
	const ProtobufCMessage *message)
{
	const ProtobufCMessageDescriptor *is = message->descriptor;
	if (is == &flight__rotation_created__descriptor) {
		return !rotation->exists &&
		       schedule_create_rotation(schedule, rotation, (const void *)message);
	}
	if (!rotation->exists) {
		return false;
	}
	return is == &flight__leg_added_to_rotation__descriptor
		       ? schedule_add_leg(schedule, rotation, (const void *)message)
	       : is == &flight__leg_removed_from_rotation__descriptor
		       ? schedule_remove_leg(schedule, rotation, (const void *)message)
		       : schedule_remove_rotation(schedule, rotation);
}

/* ---- airplanes and airports ---------------------------------------------------------------- */

struct flight_airplane *flight_schedule_airplane(
	const struct flight_schedule *schedule, const char *id)
{
	uint32_t hash = schedule_hash_of(id);
	struct flight_link *link = NULL;
	while ((link = flight_table_next(&schedule->airplanes, hash, link)) != NULL) {
		struct flight_airplane *airplane = RT_CONTAINER(link, struct flight_airplane, link);
		if (strcmp(airplane->id, id) == 0) {
			return airplane;
		}
	}
	return NULL;
}

static struct flight_airplane *need_airplane(struct flight_schedule *schedule, const char *id)
{
	struct flight_airplane *airplane = flight_schedule_airplane(schedule, id);
	if (airplane == NULL) {
		airplane = troupe_alloc(sizeof(*airplane));
		*airplane = (struct flight_airplane){.id = troupe_strdup(id)};
		TAILQ_INIT(&airplane->duties);
		flight_table_add(&schedule->airplanes, &airplane->link, schedule_hash_of(id));
	}
	return airplane;
}

/* Recomputes the rotation's minimum ground time after one of its airplanes was added, removed or
 * changed, and rechecks its legs if the minimum has changed. */
static void schedule_require(struct flight_schedule *schedule, struct flight_rotation *rotation)
{
	uint32_t most = 0;
	const struct flight_duty *at;
	LIST_FOREACH (at, &rotation->duties, of_rotation) {
		most = at->airplane->minutes > most ? at->airplane->minutes : most;
	}
	if (most != rotation->required) {
		rotation->required = most;
		for (uint32_t i = 0; i < rotation->count; i++) {
			look_at_pair(schedule, rotation, i);
		}
	}
}

static bool begin_duty(
	struct flight_schedule *schedule, struct flight_airplane *airplane, const char *rotation_id)
{
	struct flight_rotation *rotation = need_rotation(schedule, rotation_id);
	struct flight_duty *duty = troupe_alloc(sizeof(*duty));
	*duty = (struct flight_duty){.airplane = airplane, .rotation = rotation};
	LIST_INSERT_HEAD(&rotation->duties, duty, of_rotation);
	TAILQ_INSERT_TAIL(&airplane->duties, duty, of_airplane);
	schedule_require(schedule, rotation);
	return true;
}

static void end_duty(struct flight_schedule *schedule, struct flight_duty *duty)
{
	LIST_REMOVE(duty, of_rotation);
	TAILQ_REMOVE(&duty->airplane->duties, duty, of_airplane);
	schedule_require(schedule, duty->rotation);
	troupe_free(duty);
}

static void end_duties(struct flight_schedule *schedule, struct flight_airplane *airplane)
{
	struct flight_duty *duty, *next;
	TAILQ_FOREACH_SAFE (duty, &airplane->duties, of_airplane, next) {
		end_duty(schedule, duty);
	}
}

static bool end_duty_of(
	struct flight_schedule *schedule, struct flight_airplane *airplane, const char *rotation_id)
{
	struct flight_duty *duty;
	TAILQ_FOREACH (duty, &airplane->duties, of_airplane) {
		if (strcmp(duty->rotation->id, rotation_id) == 0) {
			end_duty(schedule, duty);
			return true;
		}
	}
	return false;
}

static bool schedule_create_airplane(struct flight_schedule *schedule,
	struct flight_airplane *airplane, const Flight__AirplaneCreated *event)
{
	troupe_free(airplane->registration);
	airplane->registration = troupe_strdup(event->registration);
	airplane->minutes = event->minimal_ground_minutes;
	airplane->exists = true;
	schedule->airplane_count++;
	return true;
}

static bool apply_to_airplane(struct flight_schedule *schedule, struct flight_airplane *airplane,
	const ProtobufCMessage *message)
{
	const ProtobufCMessageDescriptor *is = message->descriptor;
	const void *event = message;
	if (is == &flight__airplane_created__descriptor) {
		return !airplane->exists && schedule_create_airplane(schedule, airplane, event);
	}
	if (!airplane->exists) {
		return false;
	}
	if (is == &flight__rotation_assigned_to_airplane__descriptor) {
		const Flight__RotationAssignedToAirplane *assigned = event;
		end_duties(schedule, airplane);
		return begin_duty(schedule, airplane, assigned->rotation_id);
	}
	if (is == &flight__rotation_added_to_airplane__descriptor) {
		const Flight__RotationAddedToAirplane *added = event;
		return begin_duty(schedule, airplane, added->rotation_id);
	}
	if (is == &flight__rotation_removed_from_airplane__descriptor) {
		const Flight__RotationRemovedFromAirplane *removed = event;
		return end_duty_of(schedule, airplane, removed->rotation_id);
	}
	if (is == &flight__rotation_unassigned_from_airplane__descriptor) {
		end_duties(schedule, airplane);
		return true;
	}
	if (is == &flight__airplane_minimal_ground_time_set__descriptor) {
		const Flight__AirplaneMinimalGroundTimeSet *set = event;
		airplane->minutes = set->minutes;
		const struct flight_duty *at;
		TAILQ_FOREACH (at, &airplane->duties, of_airplane) {
			schedule_require(schedule, at->rotation);
		}
		return true;
	}
	end_duties(schedule, airplane); /* AirplaneRemoved */
	airplane->exists = false;
	schedule->airplane_count--;
	return true;
}

static bool apply_to_airport(struct flight_schedule *schedule, struct flight_airport *airport,
	const ProtobufCMessage *message)
{
	airport->minutes =
		((const Flight__AirportMinimalGroundTimeSet *)(const void *)message)->minutes;
	const struct flight_flown *at;
	LIST_FOREACH (at, &airport->arrivals, of_airport) {
		uint32_t index = flight_rotation_find(at->rotation, at->leg.departure);
		look_at_pair(schedule, at->rotation, index);
	}
	return true;
}

/* ---- events -------------------------------------------------------------------------------- */

bool flight_schedule_apply(void *state, const struct troupe_view_event *event)
{
	struct flight_schedule *schedule = state;
	struct flight_rotation *rotation = NULL;
	struct flight_airplane *airplane = NULL;
	struct flight_airport *airport = NULL;
	uint64_t *seq;
	if (strcmp(event->type, "rotation") == 0) {
		rotation = need_rotation(schedule, event->id);
		seq = &rotation->seq;
	} else if (strcmp(event->type, "airplane") == 0) {
		airplane = need_airplane(schedule, event->id);
		seq = &airplane->seq;
	} else if (!flight_airport_valid(event->id)) {
		return false;
	} else {
		airport = airport_of(schedule, event->id);
		seq = &airport->seq;
	}
	if (event->seq <= *seq) {
		return true;
	}
	if (event->seq != *seq + 1) {
		return false;
	}
	*seq = event->seq;
	schedule->applied++;
	return rotation != NULL   ? apply_to_rotation(schedule, rotation, event->message)
	       : airplane != NULL ? apply_to_airplane(schedule, airplane, event->message)
				  : apply_to_airport(schedule, airport, event->message);
}

/* ---- life cycle ---- */

void *flight_schedule_new(void)
{
	struct flight_schedule *schedule = troupe_alloc(sizeof(*schedule));
	*schedule = (struct flight_schedule){.all.compare = compare_all,
		.wrong = {{.compare = compare_continuity}, {.compare = compare_ground}},
		.twins.compare = flight_twins_compare};
	schedule->airports = troupe_alloc(FLIGHT_AIRPORTS * sizeof(*schedule->airports));
	memset(schedule->airports, 0, FLIGHT_AIRPORTS * sizeof(*schedule->airports));
	return schedule;
}

/* Frees an airplane and its assignments to rotations (sequences of flight legs). It does not unlink
 * the assignments from the rotations, because these are already freed. */
static void free_airplane(void *unused, struct flight_link *link)
{
	struct flight_airplane *airplane = RT_CONTAINER(link, struct flight_airplane, link);
	struct flight_duty *duty, *next;
	(void)unused;
	TAILQ_FOREACH_SAFE (duty, &airplane->duties, of_airplane, next) {
		troupe_free(duty);
	}
	troupe_free(airplane->registration);
	troupe_free(airplane->id);
	troupe_free(airplane);
}

static void free_rotation(void *schedule, struct flight_link *link)
{
	struct flight_rotation *rotation = RT_CONTAINER(link, struct flight_rotation, link);
	if (rotation->exists) {
		schedule_remove_rotation(schedule, rotation);
	}
	troupe_free(rotation->label);
	troupe_free(rotation->id);
	troupe_free(rotation);
}

void flight_schedule_free(void *state)
{
	struct flight_schedule *schedule = state;
	flight_table_done(&schedule->rotations, free_rotation, schedule);
	flight_table_done(&schedule->airplanes, free_airplane, NULL);
	/* Freeing the rotations (sequences of legs) has freed all legs already. */
	flight_table_done(&schedule->legs, NULL, NULL);
	troupe_free(schedule->airports);
	troupe_free(schedule);
}
