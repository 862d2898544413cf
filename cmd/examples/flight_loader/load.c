/*
 * load.c - turns a plan into commands. Each lane, a sequence of commands (lanes.h), loads one
 * rotation (a series of flight legs) or airplane at a time:
 *
 *   rotation   CreateRotation, AddLegToRotation...
 *   airplane   AddAirplaneToRegistration (also to the registration in upper case), CreateAirplane,
 *              AssignRotationToAirplane for its only rotation, or AddRotationToAirplane...
 */
#include "cmd/examples/flight_loader/load.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"
#include "cmd/examples/flight/leg.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

/* Do not renumber the steps: they are part of command ids, and another release may resume a
 * load. */
enum step {
	CREATE_ROTATION,
	ADD_LEG,
	ADD_AIRPLANE,
	CREATE_AIRPLANE,
	ASSIGN,
	ADD_DUTY,
	ADD_CAPITALS,
	NOTHING
};

struct lane {
	enum step step; /* the command that is in flight */
	uint32_t item;  /* index of the rotation or airplane in the plan */
	/* index in the plan of the row (a leg), or of the pair (an airplane and its sequence of
	 * legs) */
	uint32_t at;
	uint32_t minutes; /* minimum ground time of the airplane's registration */
};

struct load {
	const struct ld_run *run;
	struct lane *lanes;
	uint32_t next_rotation, next_airplane;
	uint64_t began_ns;
	struct ld_counters counters;
};

/* ---- ids ------------------------------------------------------------------------------------ */

void ld_id_make(uint8_t out[LD_ID_BYTES])
{
	while (getentropy(out, LD_ID_BYTES) != 0) {
	}
	out[6] = (uint8_t)((out[6] & 0x0f) | 0x40); /* UUID version 4 */
	out[8] = (uint8_t)((out[8] & 0x3f) | 0x80);
}

/* Derives an id from the load's id, by replacing the last six bytes with `kind` and `number`. */
static void load_make_id(
	const struct load *load, char kind, uint32_t number, uint8_t out[LD_ID_BYTES])
{
	memcpy(out, load->run->id, LD_ID_BYTES);
	out[10] = (uint8_t)kind;
	out[11] = 0;
	for (int i = 0; i < 4; i++) {
		out[12 + i] = (uint8_t)(number >> (24 - 8 * i));
	}
}

static void make_text(const struct load *load, char kind, uint32_t number, char out[37])
{
	uint8_t id[LD_ID_BYTES];
	load_make_id(load, kind, number, id);
	flight_uuid_write(id, out);
}

/* ---- commands ------------------------------------------------------------------------------- */

static size_t pack_leg(const struct load *load, const struct lane *lane, uint8_t *out)
{
	const struct ld_plan *plan = load->run->plan;
	const struct flight_dated_leg *leg = &plan->legs[plan->rows[lane->at].leg];
	char id[37];
	Flight__Leg message = FLIGHT__LEG__INIT;
	Flight__AddLegToRotation command = FLIGHT__ADD_LEG_TO_ROTATION__INIT;
	make_text(load, 'l', lane->at, id);
	message.leg_id = id;
	message.carrier = (char *)(uintptr_t)leg->carrier;
	message.number = leg->number;
	message.suffix = (char *)(uintptr_t)leg->suffix;
	message.departure_airport = (char *)(uintptr_t)leg->departure_airport;
	message.arrival_airport = (char *)(uintptr_t)leg->arrival_airport;
	message.day_of_origin = leg->day_of_origin;
	message.departure = leg->departure;
	message.arrival = leg->arrival;
	command.leg = &message;
	return flight__add_leg_to_rotation__pack(&command, out);
}

static size_t pack_rotation(const struct load *load, const struct lane *lane, uint8_t *out)
{
	Flight__CreateRotation command = FLIGHT__CREATE_ROTATION__INIT;
	command.label = load->run->plan->rotations[lane->item].label;
	return flight__create_rotation__pack(&command, out);
}

static size_t pack_registration(const struct load *load, const struct lane *lane, uint8_t *out)
{
	char id[37];
	Flight__AddAirplaneToRegistration command = FLIGHT__ADD_AIRPLANE_TO_REGISTRATION__INIT;
	make_text(load, 'a', lane->item, id);
	command.airplane_id = id;
	return flight__add_airplane_to_registration__pack(&command, out);
}

static size_t pack_airplane(const struct load *load, const struct lane *lane, uint8_t *out)
{
	Flight__CreateAirplane command = FLIGHT__CREATE_AIRPLANE__INIT;
	command.registration = load->run->plan->airplanes[lane->item].registration;
	command.minimal_ground_minutes = lane->minutes;
	return flight__create_airplane__pack(&command, out);
}

/* Packs the command AssignRotationToAirplane. AddRotationToAirplane has the same single field, so
 * this function packs that command too. */
static size_t pack_pair(const struct load *load, const struct lane *lane, uint8_t *out)
{
	char id[37];
	Flight__AssignRotationToAirplane command = FLIGHT__ASSIGN_ROTATION_TO_AIRPLANE__INIT;
	make_text(load, 'r', load->run->plan->pairs[lane->at].rotation, id);
	command.rotation_id = id;
	return flight__assign_rotation_to_airplane__pack(&command, out);
}

/* The command that the loader sends for each kind of step. */
static const struct {
	const char *type, *name;
	/* 'r' for an id made from a rotation, or 'a' for one made from an airplane
	 * (load_make_id) */
	char kind;
	size_t (*pack)(const struct load *load, const struct lane *lane, uint8_t *out);
} steps[] = {
	[CREATE_ROTATION] = {"rotation", "CreateRotation", 'r', pack_rotation},
	[ADD_LEG] = {"rotation", "AddLegToRotation", 'r', pack_leg},
	[ADD_AIRPLANE] = {"registration", "AddAirplaneToRegistration", 'a', pack_registration},
	[CREATE_AIRPLANE] = {"airplane", "CreateAirplane", 'a', pack_airplane},
	[ASSIGN] = {"airplane", "AssignRotationToAirplane", 'a', pack_pair},
	[ADD_DUTY] = {"airplane", "AddRotationToAirplane", 'a', pack_pair},
	[ADD_CAPITALS] = {"registration", "AddAirplaneToRegistration", 'a', pack_registration},
};

/* Builds the next command of the lane (one sequence of commands). The command id consists of the
 * entity's id, the step, and lane->at, the step's current item. */
static void load_make_message(
	const struct load *load, const struct lane *lane, struct ld_message *out)
{
	make_text(load, steps[lane->step].kind, lane->item, out->id);
	load_make_id(load, steps[lane->step].kind, lane->item, out->command_id);
	out->command_id[LD_ID_BYTES] = (uint8_t)lane->step;
	memcpy(out->command_id + LD_ID_BYTES + 1, &lane->at, sizeof(lane->at));
	out->call = (struct troupe_call){.kind = TROUPE_COMMAND,
		.type = steps[lane->step].type,
		.id = out->id,
		.name = steps[lane->step].name,
		.payload = out->payload,
		.payload_size = steps[lane->step].pack(load, lane, out->payload),
		.command_id = out->command_id,
		.command_id_size = LD_ID_BYTES + 1 + sizeof(lane->at),
		.expected = -1};
	if (lane->step == ADD_AIRPLANE) {
		out->call.id = load->run->plan->airplanes[lane->item].registration;
	} else if (lane->step == ADD_CAPITALS) {
		(void)flight_registration_capitals(
			load->run->plan->airplanes[lane->item].registration, out->id);
	}
}

/* ---- choosing the next step ------------------------------------------------------------------ */

static void load_take_item(struct load *load, struct lane *lane)
{
	const struct ld_plan *plan = load->run->plan;
	lane->at = LD_NONE;
	if (load->next_rotation < plan->rotation_count) {
		lane->step = CREATE_ROTATION;
		lane->item = load->next_rotation++;
	} else if (load->next_airplane < plan->airplane_count) {
		lane->step = ADD_AIRPLANE;
		lane->item = load->next_airplane++;
	} else {
		lane->step = NOTHING;
	}
}

static void move_on(struct load *load, struct lane *lane)
{
	const struct ld_plan *plan = load->run->plan;
	if (lane->step == ADD_AIRPLANE || lane->step == ADD_CAPITALS) {
		char capitals[FLIGHT_LABEL_MAX + 1];
		bool other = lane->step == ADD_AIRPLANE &&
			     flight_registration_capitals(
				     plan->airplanes[lane->item].registration, capitals);
		lane->step = other ? ADD_CAPITALS : CREATE_AIRPLANE;
		return;
	}
	if (lane->step == CREATE_ROTATION) {
		lane->step = ADD_LEG;
		lane->at = plan->rotations[lane->item].first;
	} else if (lane->step == CREATE_AIRPLANE) {
		const struct ld_airplane *airplane = &plan->airplanes[lane->item];
		lane->step = airplane->first == airplane->last ? ASSIGN : ADD_DUTY;
		lane->at = airplane->first;
	} else {
		lane->at = lane->step == ADD_LEG ? plan->rows[lane->at].next
						 : plan->pairs[lane->at].next;
	}
	if (lane->at == LD_NONE) {
		load_take_item(load, lane);
	}
}

/* ---- responses ------------------------------------------------------------------------------- */

/* Returns true if a refusal means that the work is already done. If a load runs again after the
 * node has forgotten its command ids, the rotations (sequences of flight legs) already exist, and
 * each leg is refused for overlapping the copy that the earlier load added. */
static bool is_there_already(
	const struct load *load, const struct lane *lane, const struct troupe_answer *answer)
{
	char id[37];
	if (strcmp(answer->error, FLIGHT_OVERLAP) != 0) {
		return strstr(answer->error, "exists already") != NULL;
	}
	Flight__Overlap *overlap = ld_answer_unpack(answer, &flight__overlap__descriptor);
	bool found = false;
	make_text(load, 'l', lane->at, id);
	for (size_t i = 0; overlap != NULL && i < overlap->n_leg_ids; i++) {
		found |= strcmp(overlap->leg_ids[i], id) == 0;
	}
	flight__overlap__free_unpacked(overlap, NULL);
	return found;
}

static void load_count(
	struct load *load, const struct lane *lane, const struct troupe_answer *answer)
{
	struct ld_counters *counters = &load->counters;
	counters->commands++;
	if (answer->code == TROUPE_OK || is_there_already(load, lane, answer)) {
		counters->accepted += lane->step == ADD_LEG;
	} else if (lane->step == ADD_LEG && strcmp(answer->error, FLIGHT_OVERLAP) == 0) {
		counters->rejected++;
	} else if (counters->refused++ == 0) {
		snprintf(counters->refusal, sizeof(counters->refusal), "%s: %.100s",
			steps[lane->step].name, answer->error);
	}
}

static uint32_t read_minutes(const struct troupe_answer *answer)
{
	Flight__Registration *registration =
		ld_answer_unpack(answer, &flight__registration__descriptor);
	uint32_t minutes = registration != NULL ? registration->minimal_ground_minutes : 0;
	flight__registration__free_unpacked(registration, NULL);
	return minutes;
}

static bool load_next(
	void *arg, uint32_t index, const struct troupe_answer *answer, struct ld_message *out)
{
	struct load *load = arg;
	struct lane *lane = &load->lanes[index];
	if (answer == NULL) {
		load_take_item(load, lane);
	} else {
		load_count(load, lane, answer);
		if (lane->step == ADD_AIRPLANE) {
			lane->minutes = read_minutes(answer);
		} else if (lane->step == ADD_CAPITALS) {
			uint32_t minutes = read_minutes(answer);
			lane->minutes = minutes > 0 ? minutes : lane->minutes;
		}
		move_on(load, lane);
	}
	if (lane->step == NOTHING) {
		return false;
	}
	load_make_message(load, lane, out);
	return true;
}

/* ---- running a load -------------------------------------------------------------------------- */

static void load_progress(void *arg)
{
	struct load *load = arg;
	load->counters.seconds = (double)(rt_clock_now_ns() - load->began_ns) / 1e9;
	load->run->progress(load->run->arg, &load->counters);
}

int ld_load_run(const struct ld_run *run, struct ld_counters *out, char error[LD_TEXT_BYTES])
{
	uint32_t items = run->plan->rotation_count + run->plan->airplane_count;
	uint32_t count_lanes = items < LD_LANES_MAX ? items : LD_LANES_MAX;
	struct load load = {.run = run,
		.lanes = RT_MUST(calloc(count_lanes + 1, sizeof(*load.lanes))),
		.began_ns = rt_clock_now_ns()};
	const struct ld_lanes lanes = {.client = run->client,
		.count = count_lanes,
		.next = load_next,
		.progress = load_progress,
		.arg = &load,
		.stop = run->stop};
	int code = ld_lanes_run(&lanes, error);
	free(load.lanes);
	*out = load.counters;
	return code;
}

uint32_t ld_load_commands(const struct ld_plan *plan)
{
	char capitals[FLIGHT_LABEL_MAX + 1];
	uint32_t count = plan->rotation_count + plan->row_count + 2 * plan->airplane_count +
			 plan->pair_count;
	for (uint32_t i = 0; i < plan->airplane_count; i++) {
		count += flight_registration_capitals(plan->airplanes[i].registration, capitals);
	}
	return count;
}
