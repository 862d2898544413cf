/* ground_times.c - reads minimum ground times from a CSV file, and sends them to the cluster. */
#include "cmd/examples/flight_loader/ground_times.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cells.h"
#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/flight.pb-c.h"
#include "cmd/examples/flight/leg.h"
#include "cmd/examples/flight_loader/csv.h"
#include "cmd/examples/flight_loader/diagnostics.h"
#include "cmd/examples/flight_loader/search.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

#define NAMES_MAX 1000000u

struct minimum {
	char *name;
	uint32_t minutes;
};

struct ld_minima {
	enum ld_minima_of of;
	struct minimum *list;
	uint32_t count, cap;
	/* The number of distinct names in the file. `count` also includes the upper-case copies
	 * that are added for registrations. */
	uint32_t names;
};

/* ---- the file ------------------------------------------------------------------------------- */

#define KINDS_TOLD 3u

static const struct {
	const char *column, *expected;
	bool (*valid)(const char *name);
} name_rules[] = {
	[LD_AIRPORTS] = {"code", "3 letters", flight_airport_valid},
	[LD_AIRPLANES] = {"airplane", "a registration without whitespace or |",
		flight_registration_valid},
};

/* Adds a name with its minutes. Returns RT_E_EXISTS if the name already has different minutes. */
static rt_err minima_put(
	struct ld_minima *minima, struct ld_names *names, const char *name, uint32_t minutes)
{
	uint32_t number = ld_names_put(names, name, minima->count);
	if (number == minima->count) {
		if (number == NAMES_MAX ||
			!RT_ARRAY_RESERVE(minima->list, minima->cap, number + 1)) {
			return RT_E_NOMEM;
		}
		minima->list[minima->count++] = (struct minimum){RT_MUST(strdup(name)), minutes};
	}
	RT_ASSERT(number < minima->count && minima->list != NULL);
	return minima->list[number].minutes == minutes ? RT_OK : RT_E_EXISTS;
}

/* Adds one row. A registration is case-insensitive, but is stored as it was written, so its minutes
 * are added under both spellings. Returns RT_E_INVAL, and completes *fault, for an invalid row. */
static rt_err minima_take_row(struct ld_minima *minima, struct ld_names *names,
	const char *const *cells, struct flight_diagnostic *fault)
{
	char capitals[FLIGHT_LABEL_MAX + 1];
	uint32_t minutes = 0;
	bool other = flight_registration_capitals(cells[0], capitals);
	const char *name = minima->of == LD_AIRPORTS ? capitals : cells[0];
	const char *column = name_rules[minima->of].column;
	if (!name_rules[minima->of].valid(name)) {
		ld_fault_set(fault, column, name_rules[minima->of].expected, cells[0]);
		return RT_E_INVAL;
	}
	if (!cmd_cell_whole(cells[1], &minutes) || minutes > FLIGHT_MINUTES_MAX) {
		ld_fault_set(fault, "min_ground_minutes", "whole minutes up to 525600", cells[1]);
		return RT_E_INVAL;
	}
	uint32_t before = minima->count;
	rt_err err = minima_put(minima, names, name, minutes);
	minima->names += minima->count - before;
	if (err == RT_OK && other && name != capitals) {
		err = minima_put(minima, names, capitals, minutes);
	}
	if (err == RT_E_EXISTS) {
		ld_fault_set(fault, column,
			"a name that no earlier row lists with different minutes", cells[0]);
		return RT_E_INVAL;
	}
	return err;
}

/* Describes the first KINDS_TOLD kinds of errors in `info`, and returns RT_E_INVAL. */
static rt_err tell_faults(const struct ld_kinds *kinds, struct rt_errinfo *info)
{
	struct pr_buffer text = {0};
	for (uint32_t i = 0; i < kinds->count && i < KINDS_TOLD; i++) {
		pr_buffer_printf(
			&text, "%sline %u, ", i > 0 ? "; " : "", kinds->list[i].first.line);
		ld_kind_print(&text, &kinds->list[i]);
	}
	if (kinds->count > KINDS_TOLD) {
		pr_buffer_str(&text, "; and more");
	}
	rt_err err = rt_errinfo_set(info, RT_E_INVAL, "%.*s", (int)text.size, text.data);
	pr_buffer_clear(&text);
	return err;
}

static rt_err minima_read_rows(
	struct ld_minima *minima, struct ld_csv *table, struct rt_errinfo *info)
{
	struct ld_names names = {0};
	struct ld_kinds wrong = {0};
	const char *cells[LD_COLUMNS_MAX];
	struct flight_diagnostic fault;
	enum ld_got got;
	rt_err err = RT_OK;
	while (err != RT_E_NOMEM && (got = ld_csv_next(table, cells, &fault)) != LD_END) {
		err = got == LD_ROW ? minima_take_row(minima, &names, cells, &fault) : RT_E_INVAL;
		if (err == RT_E_INVAL) {
			ld_kinds_add(&wrong, &fault);
		}
	}
	ld_names_done(&names);
	if (err == RT_E_NOMEM) {
		return rt_errinfo_set(info, err, "out of memory");
	}
	return wrong.count > 0 ? tell_faults(&wrong, info) : ld_csv_check(table, info);
}

rt_err ld_minima_read(
	enum ld_minima_of of, const char *path, struct ld_minima **out, struct rt_errinfo *info)
{
	const char *const columns[] = {name_rules[of].column, "min_ground_minutes", NULL};
	struct ld_csv *table = NULL;
	struct flight_diagnostic fault;
	RT_TRY(ld_csv_open(path, columns, &table, &fault, info));
	struct ld_minima *minima = RT_MUST(calloc(1, sizeof(*minima)));
	minima->of = of;
	rt_err err = minima_read_rows(minima, table, info);
	ld_csv_close(table);
	if (err != RT_OK) {
		ld_minima_free(minima);
		return err;
	}
	*out = minima;
	return RT_OK;
}

uint32_t ld_minima_count(const struct ld_minima *minima)
{
	return minima->names;
}

static bool minima_has(const struct ld_minima *minima, const char *name)
{
	uint32_t at = 0;
	while (at < minima->count && strcmp(minima->list[at].name, name) != 0) {
		at++;
	}
	return at < minima->count;
}

bool ld_minima_fit(const struct ld_minima *minima, const struct ld_plan *plan)
{
	char capitals[FLIGHT_LABEL_MAX + 1];
	bool found = false;
	for (uint32_t i = 0; minima->of == LD_AIRPORTS && i < plan->leg_count && !found; i++) {
		found = minima_has(minima, plan->legs[i].arrival_airport);
	}
	for (uint32_t i = 0; minima->of == LD_AIRPLANES && i < plan->airplane_count && !found;
		i++) {
		(void)flight_registration_capitals(plan->airplanes[i].registration, capitals);
		found = minima_has(minima, capitals);
	}
	return found;
}

void ld_minima_free(struct ld_minima *minima)
{
	for (uint32_t i = 0; i < minima->count; i++) {
		free(minima->list[i].name);
	}
	free(minima->list);
	free(minima);
}

/* ---- commands ------------------------------------------------------------------------------- */

/* One sequence of commands (lanes.h), which sets one minimum ground time after another. After it
 * has set the time of an aircraft registration, it sends that time to each airplane with that
 * registration. */
struct lane {
	uint32_t item;
	size_t told;                 /* number of airplanes that have responded */
	Flight__Registration *fleet; /* lists the airplanes to update; NULL if there are none */
};

struct setting {
	const struct ld_minima *minima;
	struct lane *lanes;
	uint32_t next;
	char refusal[LD_TEXT_BYTES]; /* the last refusal; "" if there was none */
};

static void minima_make_message(
	const struct setting *setting, const struct lane *lane, struct ld_message *out)
{
	const struct minimum *minimum = &setting->minima->list[lane->item];
	/* All three commands have only the field `minutes`, so one message type packs them all. */
	Flight__SetAirportMinimalGroundTime command = FLIGHT__SET_AIRPORT_MINIMAL_GROUND_TIME__INIT;
	command.minutes = minimum->minutes;
	out->call = (struct troupe_call){.kind = TROUPE_COMMAND,
		.type = "airport",
		.id = minimum->name,
		.name = "SetAirportMinimalGroundTime",
		.payload = out->payload,
		.payload_size =
			flight__set_airport_minimal_ground_time__pack(&command, out->payload),
		.expected = -1};
	if (lane->fleet != NULL) {
		out->call.type = "airplane";
		out->call.id = lane->fleet->airplane_ids[lane->told];
		out->call.name = "SetAirplaneMinimalGroundTime";
	} else if (setting->minima->of == LD_AIRPLANES) {
		out->call.type = "registration";
		out->call.name = "SetRegistrationMinimalGroundTime";
	}
}

static void forget_fleet(struct lane *lane)
{
	flight__registration__free_unpacked(lane->fleet, NULL);
	lane->fleet = NULL;
}

/* Handles a response, and returns true if another airplane must be updated. An airplane that was
 * removed or does not exist yet refuses the command; that refusal is ignored. */
static bool tell_next(
	struct setting *setting, struct lane *lane, const struct troupe_answer *answer)
{
	if (lane->fleet != NULL) {
		lane->told++;
	} else if (answer->code != TROUPE_OK) {
		snprintf(setting->refusal, sizeof(setting->refusal), "%.40s: %.100s",
			setting->minima->list[lane->item].name, answer->error);
	} else if (setting->minima->of == LD_AIRPLANES) {
		lane->told = 0;
		lane->fleet = ld_answer_unpack(answer, &flight__registration__descriptor);
	}
	if (lane->fleet != NULL && lane->told < lane->fleet->n_airplane_ids) {
		return true;
	}
	forget_fleet(lane);
	return false;
}

static bool minima_next(
	void *arg, uint32_t index, const struct troupe_answer *answer, struct ld_message *out)
{
	struct setting *setting = arg;
	struct lane *lane = &setting->lanes[index];
	if (answer == NULL || !tell_next(setting, lane, answer)) {
		if (setting->next == setting->minima->count) {
			return false;
		}
		lane->item = setting->next++;
	}
	minima_make_message(setting, lane, out);
	return true;
}

int ld_minima_set(const struct ld_minima *minima, struct troupe_client *client,
	const atomic_bool *stop, char error[LD_TEXT_BYTES])
{
	uint32_t count = minima->count < LD_LANES_MAX ? minima->count : LD_LANES_MAX;
	struct setting setting = {
		.minima = minima, .lanes = RT_MUST(calloc(count + 1, sizeof(*setting.lanes)))};
	const struct ld_lanes lanes = {.client = client,
		.count = count,
		.next = minima_next,
		.arg = &setting,
		.stop = stop};
	int code = ld_lanes_run(&lanes, error);
	for (uint32_t i = 0; i < count; i++) {
		/* A lane (one of the parallel sequences of calls) that was interrupted may still
		 * hold the list of the airplanes with one registration (tail number). */
		forget_fleet(&setting.lanes[i]);
	}
	free(setting.lanes);
	if (code == TROUPE_OK && setting.refusal[0] != '\0') {
		memcpy(error, setting.refusal, LD_TEXT_BYTES);
		return TROUPE_REFUSED;
	}
	return code;
}
