#include "cmd/trouped/metrics/counters.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/contract/consumer_table.h"
#include "actors/contract/declared.h"
#include "actors/contract/timer_calls.h"
#include "cmd/trouped/metrics/metrics_core.h"
#include "proto/call_kinds.h"
#include "runtime/base/annot.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

#define KINDS        (sizeof(pr_kinds) / sizeof(pr_kinds[0])) /* the last: no kind at all */
#define TYPED_KINDS  (TROUPE__KIND__KIND_STATE + 1u)          /* those of entities come first */
#define TYPES        (AC_TYPES_MAX + AC_PUBLISHED_MAX)
#define CODES        32u
#define LIMITED      (CODES - 1) /* BUSY for the limit of a token, which is no want of the node */
#define STATUS_FIRST 200
#define STATUSES     800u

/* Cells: one for each kind, without a type; for each type those of TYPED_KINDS; one for each view. */
#define FIRST_TYPED KINDS
#define FIRST_VIEW  (FIRST_TYPED + (size_t)TYPES * TYPED_KINDS)
#define VIEWS       256u
#define CELLS       (FIRST_VIEW + VIEWS)

struct cell {
	_Alignas(RT_CACHELINE) struct rt_latency times;
	_Atomic uint64_t errors[CODES];
};

struct td_sheet {
	struct td_sheet *next;
	const struct td_tally *tally;
	/* The last type that was found, since a thread's calls are often for the same one. */
	struct rt_bytes type;
	size_t first_of_type;
	_Atomic(struct cell *) cells[CELLS]; /* stored with release, when they are made */
};

struct responses {
	struct rt_latency times;
	_Atomic uint64_t statuses[STATUSES];
};

struct route {
	const char *method, *pattern;
	_Atomic(struct responses *) responses; /* as a cell */
};

struct td_tally {
	const char *door;
	const struct ac_registry *registry;
	_Atomic(struct td_sheet *) sheets;
	const char *views[VIEWS]; /* projections and read models */
	uint32_t view_count;
	struct route *routes;
	uint32_t route_count, route_cap;
};

/* ---- life ---- */
static void tally_add_view(struct td_tally *tally, const char *name)
{
	if (tally->view_count < VIEWS) {
		tally->views[tally->view_count++] = name;
	}
}

struct td_tally *td_tally_new(const char *door, const struct ac_registry *registry)
{
	struct td_tally *tally = RT_MUST(calloc(1, sizeof(*tally)));
	tally->door = door;
	tally->registry = registry;
	for (uint32_t i = 0; registry != NULL && i < ac_registry_projection_count(registry); i++) {
		tally_add_view(tally, ac_registry_projection_at(registry, i)->name);
	}
	for (uint32_t i = 0; registry != NULL && i < ac_registry_application_count(registry); i++) {
		const struct troupe_model *const *model =
			ac_registry_application_at(registry, i)->models;
		for (; model != NULL && *model != NULL; model++) {
			tally_add_view(tally, (*model)->name);
		}
	}
	return tally;
}

void td_tally_free(struct td_tally *tally)
{
	if (tally == NULL) {
		return;
	}
	for (struct td_sheet *sheet = tally->sheets, *next; sheet != NULL; sheet = next) {
		next = sheet->next;
		for (size_t i = 0; i < CELLS; i++) {
			free(sheet->cells[i]);
		}
		free(sheet);
	}
	for (uint32_t i = 0; i < tally->route_count; i++) {
		free(tally->routes[i].responses);
	}
	free(tally->routes);
	free(tally);
}

struct td_sheet *td_tally_sheet(struct td_tally *tally)
{
	struct td_sheet *sheet = RT_MUST(calloc(1, sizeof(*sheet)));
	sheet->tally = tally;
	sheet->next = atomic_load(&tally->sheets);
	while (!atomic_compare_exchange_weak(&tally->sheets, &sheet->next, sheet)) {
	}
	return sheet;
}

void td_tally_add_route(struct td_tally *tally, const char *method, const char *pattern)
{
	bool room = RT_ARRAY_RESERVE(tally->routes, tally->route_cap, tally->route_count + 1);
	RT_ASSERT(room);
	tally->routes[tally->route_count++] = (struct route){.method = method, .pattern = pattern};
}

/* ---- counting ---- */

/* Types keep their place in ac_registry_known_at. 0: it is none of them. */
static size_t tally_find_type(struct td_sheet *sheet, struct rt_bytes name)
{
	const struct ac_registry *registry = sheet->tally->registry;
	const struct ac_type *type;
	for (uint32_t i = 0;
		registry != NULL && i < TYPES && (type = ac_registry_known_at(registry, i)) != NULL;
		i++) {
		struct rt_bytes known = rt_bytes_str(ac_type_aggregate(type)->name);
		if (rt_bytes_equal(known, name)) {
			sheet->type = known;
			sheet->first_of_type = FIRST_TYPED + (size_t)i * TYPED_KINDS;
			return sheet->first_of_type;
		}
	}
	return 0;
}

static size_t tally_place_of(struct td_sheet *sheet, const struct pr_call *in)
{
	const struct td_tally *tally = sheet->tally;
	if (in->kind < TYPED_KINDS) {
		return in->kind + (rt_bytes_equal(sheet->type, in->type)
						  ? sheet->first_of_type
						  : tally_find_type(sheet, in->type));
	}
	for (uint32_t i = 0; in->kind == TROUPE__KIND__KIND_VIEW && i < tally->view_count; i++) {
		if (rt_bytes_equal(rt_bytes_str(tally->views[i]), in->type)) {
			return FIRST_VIEW + i;
		}
	}
	return in->kind < KINDS ? in->kind : KINDS - 1;
}

static struct cell *tally_cell(struct td_sheet *sheet, size_t place)
{
	struct cell *cell = atomic_load_explicit(&sheet->cells[place], memory_order_relaxed);
	if (cell == NULL) {
		cell = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*cell)));
		memset(cell, 0, sizeof(*cell));
		atomic_store_explicit(&sheet->cells[place], cell, memory_order_release);
	}
	return cell;
}

static void tally_error(struct cell *cell, uint32_t code, bool limited)
{
	code = code < LIMITED ? code : TROUPE__CODE__CODE_INTERNAL;
	rt_count(&cell->errors[limited ? LIMITED : code], 1);
}

void td_sheet_refusal(struct td_sheet *sheet, const struct pr_call *in, uint32_t code)
{
	struct cell *cell = tally_cell(sheet, tally_place_of(sheet, in));
	rt_latency_add(&cell->times, 0, 1);
	tally_error(cell, code, false);
}

/* The polls for effects and for consumers' events wait long by design, and would pass for slow
 * queries. */
static bool tally_is_uncounted(const struct pr_call *in)
{
	return in->type.size > 0 && in->type.data[0] == '$' &&
	       ((ac_timers_is_call(in) && !rt_bytes_equal(in->id, rt_bytes_str(AC_TIMERS_ALL))) ||
		       rt_bytes_equal(in->type, rt_bytes_str(AC_CONSUMERS_TYPE)));
}

void td_sheet_calls(
	struct td_sheet *sheet, const struct ac_call *calls, uint32_t count, uint64_t ns)
{
	for (uint32_t first = 0, end = 0; first < count; first = end) {
		const struct pr_call *in = &calls[first].in;
		if (tally_is_uncounted(in)) {
			end++;
			continue;
		}
		struct cell *cell = tally_cell(sheet, tally_place_of(sheet, in));
		do {
			const struct ac_call *call = &calls[end++];
			if (call->out.code != TROUPE__CODE__CODE_OK) {
				tally_error(cell, call->out.code, call->guarded.limited);
			}
		} while (end < count && calls[end].in.kind == in->kind &&
			 rt_bytes_equal(calls[end].in.type, in->type));
		rt_latency_add(&cell->times, ns, end - first);
	}
}

void td_tally_response(struct td_tally *tally, uint32_t route, int status, uint64_t ns)
{
	RT_ASSERT(route < tally->route_count && (unsigned)(status - STATUS_FIRST) < STATUSES);
	_Atomic(struct responses *) *place = &tally->routes[route].responses;
	struct responses *responses = atomic_load_explicit(place, memory_order_relaxed);
	if (responses == NULL) {
		responses = RT_MUST(calloc(1, sizeof(*responses)));
		atomic_store_explicit(place, responses, memory_order_release);
	}
	rt_latency_add(&responses->times, ns, 1);
	rt_count(&responses->statuses[status - STATUS_FIRST], 1);
}

/* ---- reading ---- */
struct cell_read {
	struct rt_latency_snapshot times;
	uint64_t errors[CODES];
};

/* Over all sheets. False: no such call has come. */
static bool tally_read(const struct td_tally *tally, size_t place, struct cell_read *out)
{
	bool some = false;
	for (const struct td_sheet *sheet = tally->sheets; sheet != NULL; sheet = sheet->next) {
		const struct cell *cell =
			atomic_load_explicit(&sheet->cells[place], memory_order_acquire);
		if (cell == NULL) {
			continue;
		}
		if (!some) {
			*out = (struct cell_read){0};
			some = true;
		}
		for (uint32_t i = 0; i < CODES; i++) {
			out->errors[i] +=
				atomic_load_explicit(&cell->errors[i], memory_order_relaxed);
		}
		rt_latency_snapshot(&cell->times, &out->times);
	}
	return some;
}

static uint32_t tally_kind_at(size_t place)
{
	return place < FIRST_TYPED  ? (uint32_t)place
	       : place < FIRST_VIEW ? (uint32_t)(place - FIRST_TYPED) % TYPED_KINDS
				    : TROUPE__KIND__KIND_VIEW;
}

/* The node has not done what was rightly asked of it. */
static uint64_t tally_failures(const struct cell_read *cell)
{
	const uint64_t *errors = cell->errors;
	return errors[TROUPE__CODE__CODE_BUSY] + errors[TROUPE__CODE__CODE_UNAVAILABLE] +
	       errors[TROUPE__CODE__CODE_UNKNOWN] + errors[TROUPE__CODE__CODE_QUARANTINED] +
	       errors[TROUPE__CODE__CODE_TIMEOUT] + errors[TROUPE__CODE__CODE_INTERNAL];
}

uint64_t td_tally_busy(const struct td_tally *tally)
{
	struct cell_read cell;
	uint64_t busy = 0;
	for (size_t place = 0; place < CELLS; place++) {
		busy += tally_read(tally, place, &cell) ? cell.errors[TROUPE__CODE__CODE_BUSY] : 0;
	}
	return busy;
}

void td_tally_total(const struct td_tally *tally, struct td_totals *totals)
{
	struct cell_read cell;
	for (size_t place = 0; place < CELLS; place++) {
		if (!tally_read(tally, place, &cell)) {
			continue;
		}
		uint32_t kind = tally_kind_at(place);
		totals->failures += tally_failures(&cell);
		if (kind == TROUPE__KIND__KIND_QUERY || kind == TROUPE__KIND__KIND_VIEW) {
			totals->queries += cell.times.count;
		} else if (kind == TROUPE__KIND__KIND_COMMAND) {
			totals->commands.count += cell.times.count;
			for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
				totals->commands.steps[i] += cell.times.steps[i];
			}
		}
	}
}

/* ---- as metrics ---- */

/* KIND_COMMAND is "command". */
static void tally_label_enum(struct td_exposition *out, const char *label,
	const ProtobufCEnumDescriptor *descriptor, uint32_t number, const char *otherwise)
{
	const ProtobufCEnumValue *value =
		protobuf_c_enum_descriptor_get_value(descriptor, (int)number);
	char word[32];
	snprintf(
		word, sizeof(word), "%s", value != NULL ? strchr(value->name, '_') + 1 : otherwise);
	for (char *at = word; *at != '\0'; at++) {
		*at = (char)tolower((unsigned char)*at);
	}
	td_exposition_label(out, label, word);
}

static void tally_label_cell(const struct td_tally *tally, size_t place, struct td_exposition *out)
{
	const char *type = place >= FIRST_VIEW ? tally->views[place - FIRST_VIEW] : "";
	if (place >= FIRST_TYPED && place < FIRST_VIEW) {
		uint32_t index = (uint32_t)(place - FIRST_TYPED) / TYPED_KINDS;
		const struct ac_type *known = ac_registry_known_at(tally->registry, index);
		type = ac_type_aggregate(known)->name;
	}
	td_exposition_label(out, "door", tally->door);
	tally_label_enum(out, "kind", &troupe__kind__descriptor, tally_kind_at(place), "other");
	td_exposition_label(out, "type", type);
}

enum part {
	COUNTS,
	ERRORS,
	TIMES
};

static void tally_expose_calls(
	const struct td_tally *tally, enum part part, struct td_exposition *out)
{
	struct cell_read cell;
	for (size_t place = 0; place < CELLS; place++) {
		if (!tally_read(tally, place, &cell)) {
			continue;
		}
		for (uint32_t code = 0; part == ERRORS && code < CODES; code++) {
			if (cell.errors[code] > 0) {
				tally_label_cell(tally, place, out);
				tally_label_enum(out, "code", &troupe__code__descriptor, code,
					code == LIMITED ? "limited" : "other");
				td_exposition_value(out, (double)cell.errors[code]);
			}
		}
		if (part == COUNTS) {
			tally_label_cell(tally, place, out);
			td_exposition_value(out, (double)cell.times.count);
		} else if (part == TIMES) {
			tally_label_cell(tally, place, out);
			td_exposition_histogram(out, &cell.times);
		}
	}
}

static void tally_label_route(const struct route *route, struct td_exposition *out)
{
	td_exposition_label(out, "method", route->method);
	td_exposition_label(out, "route", route->pattern);
}

static void tally_expose_routes(
	const struct td_tally *tally, enum part part, struct td_exposition *out)
{
	for (uint32_t i = 0; i < tally->route_count; i++) {
		const struct route *route = &tally->routes[i];
		const struct responses *responses =
			atomic_load_explicit(&route->responses, memory_order_acquire);
		if (responses != NULL && part == TIMES) {
			struct rt_latency_snapshot times = {0};
			rt_latency_snapshot(&responses->times, &times);
			tally_label_route(route, out);
			td_exposition_histogram(out, &times);
		}
		for (uint32_t j = 0; responses != NULL && part == COUNTS && j < STATUSES; j++) {
			uint64_t count =
				atomic_load_explicit(&responses->statuses[j], memory_order_relaxed);
			if (count > 0) {
				char status[8];
				snprintf(status, sizeof(status), "%u", j + STATUS_FIRST);
				tally_label_route(route, out);
				td_exposition_label(out, "code", status);
				td_exposition_value(out, (double)count);
			}
		}
	}
}

/* It is there from the start, so that a rate shows the first failure too. */
static void tally_expose_failures(
	const struct td_tally *tally, enum part part, struct td_exposition *out)
{
	struct td_totals totals = {0};
	(void)part;
	td_tally_total(tally, &totals);
	td_exposition_label(out, "door", tally->door);
	td_exposition_value(out, (double)totals.failures);
}

void td_tallies_expose(
	const struct td_tally *const *tallies, size_t count, struct td_exposition *out)
{
	static const struct {
		const char *name, *help;
		void (*expose)(const struct td_tally *, enum part, struct td_exposition *);
		enum part part;
	} families[] = {
		{"troupe_requests_total", "Calls that this node has answered to its clients.",
			tally_expose_calls, COUNTS},
		{"troupe_request_errors_total",
			"Calls that were answered with another code than OK.", tally_expose_calls,
			ERRORS},
		{"troupe_request_failures_total", "Errors that are not the fault of the caller.",
			tally_expose_failures, COUNTS},
		{"troupe_request_duration_seconds", "From the arrival of a call to its answer.",
			tally_expose_calls, TIMES},
		{"troupe_http_requests_total", "HTTP requests that have got a response.",
			tally_expose_routes, COUNTS},
		{"troupe_http_request_duration_seconds",
			"From the header of a request to that of its response.",
			tally_expose_routes, TIMES},
	};
	for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++) {
		td_exposition_family(out, families[i].part == TIMES ? TD_HISTOGRAM : TD_COUNTER,
			families[i].name, families[i].help);
		for (size_t j = 0; j < count; j++) {
			families[i].expose(tallies[j], families[i].part, out);
		}
	}
}
