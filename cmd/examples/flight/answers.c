/*
 * answers.c - defines the read model "schedule", and responds to its queries about rotations,
 * airplanes and statistics. The queries of the three checks are in violations.c.
 */
#include "cmd/examples/flight/answers.h"

#include <string.h>

#include "cmd/examples/flight/answer_page.h"
#include "cmd/examples/flight/schedule.h"
#include "cmd/examples/flight/violations.h"
#include "runtime/base/container.h"
#include "runtime/base/date.h"

#define DAY 1440

/* ---- rotations and airplanes --------------------------------------------------------------- */

static void add_time(struct troupe_text *out, const char *name, int32_t minutes)
{
	char day[RT_DATE_CHARS];
	int32_t of_day = (minutes % DAY + DAY) % DAY;
	rt_date_print((minutes - of_day) / DAY, day);
	troupe_text_printf(out, "%s\"%sT%02d:%02d:00Z\"", name, day, of_day / 60, of_day % 60);
}

/* Appends the names of the checks that the leg violates, alone or together with the next leg. */
static void add_violations(const struct flight_schedule *schedule, const struct flight_leg *leg,
	const char *designator, struct troupe_text *out)
{
	const bool found[] = {(leg->mark >> FLIGHT_CONTINUITY & 1) != 0,
		(leg->mark >> FLIGHT_GROUND & 1) != 0,
		flight_schedule_twins(schedule, designator) != NULL};
	static const char *const names[] = {"continuity", "ground-time", "designators"};
	const char *before = "";
	flight_add(out, ",\"violations\":[");
	for (size_t i = 0; i < sizeof(found) / sizeof(found[0]); i++) {
		if (found[i]) {
			flight_add_field(out, before, names[i]);
			before = ",";
		}
	}
	flight_add(out, "]");
}

static void answers_add_leg(const struct flight_schedule *schedule, const struct flight_leg *leg,
	struct troupe_text *out)
{
	struct flight_leg_texts texts;
	Flight__Leg message;
	char designator[FLIGHT_DESIGNATOR];
	char day[RT_DATE_CHARS];
	flight_leg_write(leg, &message, &texts);
	flight_designator(leg, designator);
	rt_date_print(message.day_of_origin, day);
	flight_add_field(out, "{\"legId\":", texts.id);
	flight_add_field(out, ",\"designator\":", designator);
	flight_add_field(out, ",\"carrier\":", texts.carrier);
	troupe_text_printf(out, ",\"flightNumber\":%u", leg->number);
	flight_add_field(out, ",\"suffix\":", leg->suffix == '\0' ? NULL : texts.suffix);
	flight_add_field(out, ",\"departureAirport\":", texts.from);
	flight_add_field(out, ",\"arrivalAirport\":", texts.to);
	flight_add_field(out, ",\"dayOfOrigin\":", day);
	add_time(out, ",\"departure\":", message.departure);
	add_time(out, ",\"arrival\":", message.arrival);
	add_violations(schedule, leg, designator, out);
	flight_add(out, "}");
}

static void add_airplane(struct troupe_text *out, const struct flight_airplane *airplane)
{
	flight_add_field(out, "{\"airplaneId\":", airplane->id);
	flight_add_field(out, ",\"registration\":", airplane->registration);
	troupe_text_printf(out, ",\"minimalGroundMinutes\":%u", airplane->minutes);
}

static void answers_add_details(const struct flight_schedule *schedule,
	const struct flight_rotation *rotation, struct troupe_text *out)
{
	flight_add(out, ",\"legs\":[");
	for (uint32_t i = 0; i < rotation->count; i++) {
		flight_add(out, i > 0 ? "," : "");
		answers_add_leg(schedule, &rotation->legs[i]->leg, out);
	}
	flight_add(out, "],\"airplanes\":[");
	const struct flight_duty *at;
	LIST_FOREACH (at, &rotation->duties, of_rotation) {
		flight_add(out, at != LIST_FIRST(&rotation->duties) ? "," : "");
		add_airplane(out, at->airplane);
		flight_add(out, "}");
	}
	flight_add(out, "]");
}

static enum troupe_model_answer answers_show_rotation(
	const struct flight_schedule *schedule, const char *id, struct troupe_text *out)
{
	const struct flight_rotation *rotation = flight_schedule_rotation(schedule, id);
	if (rotation == NULL || !rotation->exists) {
		return flight_answer_missing(out, "there is no such rotation");
	}
	flight_add_field(out, "{\"rotationId\":", rotation->id);
	flight_add_field(out, ",\"label\":", rotation->label);
	answers_add_details(schedule, rotation, out);
	flight_answer_end(out);
	return TROUPE_MODEL_OK;
}

static enum troupe_model_answer answers_show_airplane(
	const struct flight_schedule *schedule, const char *id, struct troupe_text *out)
{
	const struct flight_airplane *airplane = flight_schedule_airplane(schedule, id);
	if (airplane == NULL || !airplane->exists) {
		return flight_answer_missing(out, "there is no such airplane");
	}
	add_airplane(out, airplane);
	const struct flight_duty *at, *newest = TAILQ_LAST(&airplane->duties, flight_duties);
	flight_add_field(out, ",\"rotationId\":", newest == NULL ? NULL : newest->rotation->id);
	flight_add(out, ",\"rotationIds\":[");
	TAILQ_FOREACH (at, &airplane->duties, of_airplane) {
		flight_add_field(
			out, at != TAILQ_FIRST(&airplane->duties) ? "," : "", at->rotation->id);
	}
	flight_add(out, "]");
	flight_answer_end(out);
	return TROUPE_MODEL_OK;
}

/* Returns the rotation that follows `after`. If `after` is NULL, returns the first rotation at or
 * after `label`, or the first of all if `label` is "". Returns NULL at the end of the list. */
static const struct flight_rotation *next_listed(const struct flight_schedule *schedule,
	const struct flight_rotation *after, const char *label)
{
	/* With its empty id, this search key sorts before all rotations (sequences of legs) with
	 * this label. */
	struct flight_rotation key = {
		.id = (char *)(uintptr_t)"", .label = (char *)(uintptr_t)label};
	const struct flight_node *node = flight_order_next(&schedule->all,
		after != NULL      ? &after->all
		: label[0] != '\0' ? &key.all
				   : NULL,
		false);
	return node == NULL ? NULL : RT_CONTAINER(node, struct flight_rotation, all);
}

static bool is_listed(const struct flight_rotation *rotation, const char *label)
{
	return rotation != NULL && (label[0] == '\0' || strcmp(rotation->label, label) == 0);
}

static enum troupe_model_answer answers_list_rotations(const struct flight_schedule *schedule,
	const struct troupe_parameters *parameters, struct flight_page *page)
{
	const char *label = troupe_parameter_text(parameters, "label", "");
	bool details = strcmp(troupe_parameter_text(parameters, "details", ""), "true") == 0;
	const struct flight_rotation *at = NULL;
	const char *cursor = NULL;
	if (page->after[0] != '\0') {
		at = flight_schedule_rotation(schedule, page->after);
		if (at == NULL) {
			return flight_answer_wrong(
				page->out, "parameter after: not the id of a known rotation");
		}
	}
	flight_add(page->out, "{\"rotations\":[");
	at = next_listed(schedule, at, label);
	while (is_listed(at, label) && !flight_page_full(page)) {
		flight_page_item(page);
		flight_add_field(page->out, "\"rotationId\":", at->id);
		flight_add_field(page->out, ",\"label\":", at->label);
		if (details) {
			answers_add_details(schedule, at, page->out);
		} else {
			troupe_text_printf(page->out, ",\"legs\":%u", at->count);
		}
		flight_add(page->out, "}");
		cursor = at->id;
		at = next_listed(schedule, at, label);
	}
	flight_page_end(page, is_listed(at, label) ? cursor : NULL);
	return TROUPE_MODEL_OK;
}

static enum troupe_model_answer answers_show_stats(
	const struct flight_schedule *schedule, struct troupe_text *out)
{
	troupe_text_printf(out, "{\"rotations\":%u,\"legs\":%u,\"airplanes\":%u",
		schedule->rotation_count, schedule->leg_count, schedule->airplane_count);
	troupe_text_printf(out, ",\"eventsApplied\":%llu,\"lagMs\":%llu",
		(unsigned long long)schedule->applied, (unsigned long long)troupe_text_lag_ms(out));
	flight_answer_end(out);
	return TROUPE_MODEL_OK;
}

/* ---- the model ----------------------------------------------------------------------------- */

enum {
	CONTINUITY = FLIGHT_OF_CONTINUITY,
	GROUND_TIME = FLIGHT_OF_GROUND_TIME,
	DESIGNATORS = FLIGHT_OF_DESIGNATORS,
	ROTATION,
	ROTATIONS,
	AIRPLANE,
	STATS
};
static const char *const queries[] = {[CONTINUITY] = "continuity",
	[GROUND_TIME] = "ground-time",
	[DESIGNATORS] = "designators",
	[ROTATION] = "rotation",
	[ROTATIONS] = "rotations",
	[AIRPLANE] = "airplane",
	[STATS] = "stats",
	NULL};
static const char *const types[] = {"rotation", "airplane", "airport", NULL};

static enum troupe_model_answer answers_give(const void *state, uint32_t query,
	const struct troupe_parameters *parameters, struct troupe_text *out)
{
	const struct flight_schedule *schedule = state;
	struct flight_page page;
	if (query == STATS) {
		return answers_show_stats(schedule, out);
	}
	if (query == ROTATION || query == AIRPLANE) {
		const char *id = troupe_parameter_text(parameters, "id", "");
		return query == ROTATION ? answers_show_rotation(schedule, id, out)
					 : answers_show_airplane(schedule, id, out);
	}
	if (!flight_page_read(parameters, out, &page)) {
		return flight_answer_wrong(out, "parameter limit: expected 1 to 10000");
	}
	return query == ROTATIONS ? answers_list_rotations(schedule, parameters, &page)
				  : flight_violations_answer(schedule,
					    (enum flight_violations)query, parameters, &page);
}

const struct troupe_model flight_schedule_model = {.name = "schedule",
	.types = types,
	.queries = queries,
	.open = flight_schedule_new,
	.close = flight_schedule_free,
	.apply = flight_schedule_apply,
	.answer = answers_give};
