/* counters.c - counts calls and HTTP responses for each thread without locks, and sums them up as
 * metrics. */
#include "cmd/trouped/metrics/counters.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "actors/call/timer_calls.h"
#include "actors/catalog/declared.h"
#include "actors/system/consumer_table.h"
#include "cmd/trouped/metrics/metrics_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/annot.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

/* The number of kinds of call, and one more for all unknown kinds. */
#define KINDS        (TROUPE__KIND__KIND_ENTITIES + 2u)
#define TYPED_KINDS  (TROUPE__KIND__KIND_STATE + 1u) /* kinds of call that name an entity */
#define TYPES        (AC_TYPES_MAX + AC_PUBLISHED_MAX)
#define CODES        32u
/* The pseudo-code under which BUSY is counted if a token's limit caused it, and not the node. */
#define LIMITED      (CODES - 1)
#define STATUS_FIRST 200
#define STATUSES     800u

/* The layout of `cells`: first one cell for each kind of call, without a type; then TYPED_KINDS
 * cells for each aggregate type; then one cell for each view. */
#define FIRST_TYPED KINDS
#define FIRST_VIEW  (FIRST_TYPED + (size_t)TYPES * TYPED_KINDS)
#define VIEWS       256u
#define CELLS       (FIRST_VIEW + VIEWS)

struct cell {
	_Alignas(RT_CACHELINE) struct rt_latency times;
	_Atomic uint64_t errors[CODES];
};

struct td_thread_counters {
	struct td_thread_counters *next;
	const struct td_counters *counters;
	/* Caches the last type that was found, since consecutive calls often have the same type. */
	struct rt_bytes type;
	size_t first_of_type;
	_Atomic(struct cell *) cells[CELLS]; /* allocated on first use; release store */
	/* one for each HTTP route; allocated on first use, and published with a release store */
	_Atomic(struct responses *) responses[];
};

struct responses {
	struct rt_latency times;
	_Atomic uint64_t statuses[STATUSES];
};

struct route {
	const char *method, *pattern;
};

struct td_counters {
	const char *protocol;
	const struct ac_registry *registry;
	_Atomic(struct td_thread_counters *) threads;
	const char *views[VIEWS]; /* the names of the projections and read models */
	uint32_t view_count;
	struct route *routes;
	uint32_t route_count, route_cap;
};

/* ---- life cycle ---- */
static void counters_add_view(struct td_counters *counters, const char *name)
{
	if (counters->view_count < VIEWS) {
		counters->views[counters->view_count++] = name;
	}
}

struct td_counters *td_counters_new(const char *protocol, const struct ac_registry *registry)
{
	struct td_counters *counters = RT_MUST(calloc(1, sizeof(*counters)));
	counters->protocol = protocol;
	counters->registry = registry;
	for (uint32_t i = 0; registry != NULL && i < ac_registry_projection_count(registry); i++) {
		counters_add_view(counters, ac_registry_projection_at(registry, i)->name);
	}
	for (uint32_t i = 0; registry != NULL && i < ac_registry_application_count(registry); i++) {
		const struct troupe_model *const *model =
			ac_registry_application_at(registry, i)->models;
		for (; model != NULL && *model != NULL; model++) {
			counters_add_view(counters, (*model)->name);
		}
	}
	return counters;
}

void td_counters_free(struct td_counters *counters)
{
	if (counters == NULL) {
		return;
	}
	for (struct td_thread_counters *thread_counters = counters->threads, *next;
		thread_counters != NULL; thread_counters = next) {
		next = thread_counters->next;
		for (size_t i = 0; i < CELLS; i++) {
			free(thread_counters->cells[i]);
		}
		for (uint32_t i = 0; i < counters->route_count; i++) {
			free(thread_counters->responses[i]);
		}
		free(thread_counters);
	}
	free(counters->routes);
	free(counters);
}

struct td_thread_counters *td_counters_add_thread(struct td_counters *counters)
{
	size_t responses_size = counters->route_count * sizeof(_Atomic(struct responses *));
	struct td_thread_counters *thread_counters =
		RT_MUST(calloc(1, sizeof(*thread_counters) + responses_size));
	thread_counters->counters = counters;
	thread_counters->next = atomic_load(&counters->threads);
	while (!atomic_compare_exchange_weak(
		&counters->threads, &thread_counters->next, thread_counters)) {
	}
	return thread_counters;
}

void td_counters_add_route(struct td_counters *counters, const char *method, const char *pattern)
{
	RT_ARRAY_GROW(counters->routes, counters->route_cap, counters->route_count + 1);
	counters->routes[counters->route_count++] =
		(struct route){.method = method, .pattern = pattern};
}

/* ---- counting ---- */

/* Returns the index of the first of the aggregate type's counters, which has one for each kind of
 * call, or 0 if the type is unknown. The index is stable, because a type keeps its index in
 * ac_registry_known_at. */
static size_t counters_find_type(struct td_thread_counters *thread_counters, struct rt_bytes name)
{
	const struct ac_registry *registry = thread_counters->counters->registry;
	const struct ac_type *type;
	for (uint32_t i = 0;
		registry != NULL && i < TYPES && (type = ac_registry_known_at(registry, i)) != NULL;
		i++) {
		struct rt_bytes known = rt_bytes_str(ac_type_aggregate(type)->name);
		if (rt_bytes_equal(known, name)) {
			thread_counters->type = known;
			thread_counters->first_of_type = FIRST_TYPED + (size_t)i * TYPED_KINDS;
			return thread_counters->first_of_type;
		}
	}
	return 0;
}

static size_t counters_place_of(
	struct td_thread_counters *thread_counters, const struct pr_call *in)
{
	const struct td_counters *counters = thread_counters->counters;
	if (in->kind < TYPED_KINDS) {
		return in->kind + (rt_bytes_equal(thread_counters->type, in->type)
						  ? thread_counters->first_of_type
						  : counters_find_type(thread_counters, in->type));
	}
	for (uint32_t i = 0; in->kind == TROUPE__KIND__KIND_VIEW && i < counters->view_count; i++) {
		if (rt_bytes_equal(rt_bytes_str(counters->views[i]), in->type)) {
			return FIRST_VIEW + i;
		}
	}
	return in->kind < KINDS ? in->kind : KINDS - 1;
}

static struct cell *counters_cell(struct td_thread_counters *thread_counters, size_t place)
{
	struct cell *cell =
		atomic_load_explicit(&thread_counters->cells[place], memory_order_relaxed);
	if (cell == NULL) {
		cell = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*cell)));
		memset(cell, 0, sizeof(*cell));
		atomic_store_explicit(&thread_counters->cells[place], cell, memory_order_release);
	}
	return cell;
}

static void counters_error(struct cell *cell, uint32_t code, bool limited)
{
	code = code < LIMITED ? code : TROUPE__CODE__CODE_INTERNAL;
	rt_count(&cell->errors[limited ? LIMITED : code], 1);
}

void td_thread_counters_refusal(
	struct td_thread_counters *thread_counters, const struct pr_call *in, uint32_t code)
{
	struct cell *cell = counters_cell(thread_counters, counters_place_of(thread_counters, in));
	rt_latency_add(&cell->times, 0, 1);
	counters_error(cell, code, false);
}

/* Long polls for effects and for consumers' events are not counted: they wait by design, and would
 * look like slow queries. */
static bool counters_is_uncounted(const struct ac_call *call)
{
	return ac_call_server(call) == AC_BY_CONSUMERS ||
	       (ac_call_server(call) == AC_BY_TIMERS && !ac_call_is_to_all(call));
}

void td_thread_counters_calls(struct td_thread_counters *thread_counters,
	const struct ac_call *calls, uint32_t count, uint64_t ns)
{
	for (uint32_t first = 0, end = 0; first < count; first = end) {
		const struct pr_call *in = &calls[first].in;
		if (counters_is_uncounted(&calls[first])) {
			end++;
			continue;
		}
		struct cell *cell =
			counters_cell(thread_counters, counters_place_of(thread_counters, in));
		do {
			const struct ac_call *call = &calls[end++];
			if (call->out.code != TROUPE__CODE__CODE_OK) {
				counters_error(cell, call->out.code, call->auth.limited);
			}
		} while (end < count && calls[end].in.kind == in->kind &&
			 rt_bytes_equal(calls[end].in.type, in->type));
		rt_latency_add(&cell->times, ns, end - first);
	}
}

void td_thread_counters_response(
	struct td_thread_counters *thread_counters, uint32_t route, int status, uint64_t ns)
{
	RT_ASSERT(route < thread_counters->counters->route_count &&
		  (unsigned)(status - STATUS_FIRST) < STATUSES);
	_Atomic(struct responses *) *place = &thread_counters->responses[route];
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

/* Sums one cell over all threads. Returns false if no such call has been counted. */
static bool counters_read(const struct td_counters *counters, size_t place, struct cell_read *out)
{
	bool some = false;
	for (const struct td_thread_counters *thread_counters = counters->threads;
		thread_counters != NULL; thread_counters = thread_counters->next) {
		const struct cell *cell =
			atomic_load_explicit(&thread_counters->cells[place], memory_order_acquire);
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

static uint32_t counters_kind_at(size_t place)
{
	return place < FIRST_TYPED  ? (uint32_t)place
	       : place < FIRST_VIEW ? (uint32_t)(place - FIRST_TYPED) % TYPED_KINDS
				    : TROUPE__KIND__KIND_VIEW;
}

/* Returns the number of calls that failed through the node's fault, not the caller's. */
static uint64_t counters_failures(const struct cell_read *cell)
{
	const uint64_t *errors = cell->errors;
	return errors[TROUPE__CODE__CODE_BUSY] + errors[TROUPE__CODE__CODE_UNAVAILABLE] +
	       errors[TROUPE__CODE__CODE_UNKNOWN] + errors[TROUPE__CODE__CODE_QUARANTINED] +
	       errors[TROUPE__CODE__CODE_TIMEOUT] + errors[TROUPE__CODE__CODE_INTERNAL];
}

uint64_t td_counters_busy(const struct td_counters *counters)
{
	struct cell_read cell;
	uint64_t busy = 0;
	for (size_t place = 0; place < CELLS; place++) {
		busy += counters_read(counters, place, &cell) ? cell.errors[TROUPE__CODE__CODE_BUSY]
							      : 0;
	}
	return busy;
}

void td_counters_total(const struct td_counters *counters, struct td_totals *totals)
{
	struct cell_read cell;
	for (size_t place = 0; place < CELLS; place++) {
		if (!counters_read(counters, place, &cell)) {
			continue;
		}
		uint32_t kind = counters_kind_at(place);
		totals->failures += counters_failures(&cell);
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

/* Adds a label with the enum value's name in lower case, without prefix: KIND_COMMAND is
 * "command". */
static void counters_label_enum(struct td_exposition *out, const char *label,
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

static void counters_label_cell(
	const struct td_counters *counters, size_t place, struct td_exposition *out)
{
	const char *type = place >= FIRST_VIEW ? counters->views[place - FIRST_VIEW] : "";
	if (place >= FIRST_TYPED && place < FIRST_VIEW) {
		uint32_t index = (uint32_t)(place - FIRST_TYPED) / TYPED_KINDS;
		const struct ac_type *known = ac_registry_known_at(counters->registry, index);
		type = ac_type_aggregate(known)->name;
	}
	td_exposition_label(out, "door", counters->protocol);
	counters_label_enum(
		out, "kind", &troupe__kind__descriptor, counters_kind_at(place), "other");
	td_exposition_label(out, "type", type);
}

enum part {
	COUNTS,
	ERRORS,
	TIMES
};

static void counters_expose_calls(
	const struct td_counters *counters, enum part part, struct td_exposition *out)
{
	struct cell_read cell;
	for (size_t place = 0; place < CELLS; place++) {
		if (!counters_read(counters, place, &cell)) {
			continue;
		}
		for (uint32_t code = 0; part == ERRORS && code < CODES; code++) {
			if (cell.errors[code] > 0) {
				counters_label_cell(counters, place, out);
				counters_label_enum(out, "code", &troupe__code__descriptor, code,
					code == LIMITED ? "limited" : "other");
				td_exposition_value(out, (double)cell.errors[code]);
			}
		}
		if (part == COUNTS) {
			counters_label_cell(counters, place, out);
			td_exposition_value(out, (double)cell.times.count);
		} else if (part == TIMES) {
			counters_label_cell(counters, place, out);
			td_exposition_histogram(out, &cell.times);
		}
	}
}

static void counters_label_route(const struct route *route, struct td_exposition *out)
{
	td_exposition_label(out, "method", route->method);
	td_exposition_label(out, "route", route->pattern);
}

struct route_read {
	struct rt_latency_snapshot times;
	uint64_t statuses[STATUSES];
};

/* Sums one route's responses over all threads. Returns false if the route has had none. */
static bool counters_read_route(
	const struct td_counters *counters, uint32_t route, struct route_read *out)
{
	bool some = false;
	*out = (struct route_read){0};
	for (const struct td_thread_counters *thread_counters = counters->threads;
		thread_counters != NULL; thread_counters = thread_counters->next) {
		const struct responses *responses = thread_counters->responses[route];
		if (responses == NULL) {
			continue;
		}
		some = true;
		rt_latency_snapshot(&responses->times, &out->times);
		for (uint32_t i = 0; i < STATUSES; i++) {
			out->statuses[i] +=
				atomic_load_explicit(&responses->statuses[i], memory_order_relaxed);
		}
	}
	return some;
}

static void counters_expose_routes(
	const struct td_counters *counters, enum part part, struct td_exposition *out)
{
	for (uint32_t i = 0; i < counters->route_count; i++) {
		const struct route *route = &counters->routes[i];
		struct route_read sum;
		if (!counters_read_route(counters, i, &sum)) {
			continue;
		}
		if (part == TIMES) {
			counters_label_route(route, out);
			td_exposition_histogram(out, &sum.times);
		}
		for (uint32_t j = 0; part == COUNTS && j < STATUSES; j++) {
			if (sum.statuses[j] > 0) {
				char status[8];
				snprintf(status, sizeof(status), "%u", j + STATUS_FIRST);
				counters_label_route(route, out);
				td_exposition_label(out, "code", status);
				td_exposition_value(out, (double)sum.statuses[j]);
			}
		}
	}
}

/* Writes the failure counter even while it is 0, so that rate() shows the first failure too. */
static void counters_expose_failures(
	const struct td_counters *counters, enum part part, struct td_exposition *out)
{
	struct td_totals totals = {0};
	(void)part;
	td_counters_total(counters, &totals);
	td_exposition_label(out, "door", counters->protocol);
	td_exposition_value(out, (double)totals.failures);
}

void td_counters_expose(
	const struct td_counters *const *all_counters, size_t count, struct td_exposition *out)
{
	static const struct {
		const char *name, *help;
		void (*expose)(const struct td_counters *, enum part, struct td_exposition *);
		enum part part;
	} families[] = {
		{"troupe_requests_total", "Calls from clients that this node has completed.",
			counters_expose_calls, COUNTS},
		{"troupe_request_errors_total", "Calls that ended with a code other than OK.",
			counters_expose_calls, ERRORS},
		{"troupe_request_failures_total",
			"Calls that failed through no fault of the caller.",
			counters_expose_failures, COUNTS},
		{"troupe_request_duration_seconds",
			"Time from the arrival of a call to its response.", counters_expose_calls,
			TIMES},
		{"troupe_http_requests_total", "HTTP requests that received a response.",
			counters_expose_routes, COUNTS},
		{"troupe_http_request_duration_seconds",
			"Time from the headers of an HTTP request to the headers of its response.",
			counters_expose_routes, TIMES},
	};
	for (size_t i = 0; i < sizeof(families) / sizeof(families[0]); i++) {
		td_exposition_family(out, families[i].part == TIMES ? TD_HISTOGRAM : TD_COUNTER,
			families[i].name, families[i].help);
		for (size_t j = 0; j < count; j++) {
			families[i].expose(all_counters[j], families[i].part, out);
		}
	}
}
