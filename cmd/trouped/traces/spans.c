/* spans.c - decides which requests and calls get a span, and sets each span's name and
 * attributes. */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <troupe/client.h>

#include "actors/call/operations.h"
#include "cmd/trouped/traces/export.h"
#include "cmd/trouped/traces/otlp_encode.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/random.h"

/* The span of a call in flight, and the call's fields to restore when it completes. */
struct followed {
	struct td_span span;
	struct td_traces *traces;
	struct pr_trace trace; /* the call's original trace context */
	void (*done)(struct ac_call *call);
};

/* Returns a random number that is never 0. */
static uint64_t spans_random(void)
{
	static _Thread_local struct rt_random random;
	static _Thread_local bool seeded;
	if (!seeded) {
		uint64_t seed = rt_clock_now_ns();
		(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
		rt_random_seed(&random, seed);
		seeded = true;
	}
	uint64_t number = rt_random_next(&random);
	return number != 0 ? number : 1;
}

bool td_traces_begin(struct td_traces *traces, struct pr_trace *trace, struct td_span *out)
{
	if (!trace->given && traces->sample != 0 && spans_random() % traces->sample == 0) {
		*trace = (struct pr_trace){
			.flags = PR_TRACE_SAMPLED, .given = true, .maker = trace->maker};
		rt_put_le(rt_put_le(trace->id, spans_random(), 8), spans_random(), 8);
	}
	if ((trace->flags & PR_TRACE_SAMPLED) == 0) {
		return false;
	}
	struct timespec now;
	clock_gettime(CLOCK_REALTIME, &now);
	*out = (struct td_span){.trace = *trace,
		.unix_ns = (uint64_t)now.tv_sec * 1000 * RT_NS_PER_MS + (uint64_t)now.tv_nsec,
		.began_ns = rt_clock_now_ns()};
	rt_put_le(out->id, spans_random(), sizeof(out->id));
	memcpy(trace->parent, out->id, sizeof(out->id));
	return true;
}

static void spans_end(struct td_traces *traces, const struct td_otlp_span *span)
{
	uint8_t buffer[TD_OTLP_SPAN];
	td_export_add(traces, td_otlp_span(span, buffer));
}

/* The span's name and attributes follow OpenTelemetry's semantic conventions for HTTP. */
void td_traces_served(
	struct td_traces *traces, const struct td_span *span, const struct td_http_span *served)
{
	char name[TD_OTLP_TEXT];
	const char *route = served->route != NULL ? served->route : "";
	snprintf(name, sizeof(name), "%s%s%s", served->method, route[0] != '\0' ? " " : "", route);
	const struct td_otlp_span said = {.span = span,
		.kind = TD_OTLP_SERVER,
		.name = rt_bytes_str(name),
		.failed = served->status >= 500,
		.attributes = {{.key = "http.request.method", .text = rt_bytes_str(served->method)},
			{.key = "http.route", .text = rt_bytes_str(route)},
			{.key = "url.scheme", .text = rt_bytes_str(served->scheme)},
			{.key = "url.path",
				.text = rt_bytes_of(served->path, strcspn(served->path, "?#;"))},
			{.key = "http.response.status_code", .number = (uint64_t)served->status}}};
	spans_end(traces, &said);
}

/* Returns the name of a kind of call, or NULL if such calls get no span. */
static const char *spans_kind(uint32_t kind)
{
	static const char *const names[] = {[TROUPE__KIND__KIND_COMMAND] = "command",
		[TROUPE__KIND__KIND_QUERY] = "query",
		[TROUPE__KIND__KIND_EVENTS] = "events",
		[TROUPE__KIND__KIND_STATE] = "state",
		[TROUPE__KIND__KIND_VIEW] = "view"};
	return kind < sizeof(names) / sizeof(names[0]) ? names[kind] : NULL;
}

/* Returns true if the code means the node's fault, like HTTP 5xx. A refusal is not a failure. */
static bool spans_failed(uint32_t code)
{
	return code == TROUPE__CODE__CODE_BUSY || code == TROUPE__CODE__CODE_UNAVAILABLE ||
	       code == TROUPE__CODE__CODE_UNKNOWN || code == TROUPE__CODE__CODE_QUARANTINED ||
	       code == TROUPE__CODE__CODE_TIMEOUT || code == TROUPE__CODE__CODE_INTERNAL;
}

static void spans_name(const struct pr_call *in, char name[TD_OTLP_TEXT])
{
	struct rt_bytes what = in->name.size > 0 ? in->name : rt_bytes_str(spans_kind(in->kind));
	snprintf(name, TD_OTLP_TEXT, "%.*s %.*s", RT_BYTES_ARG(in->type), RT_BYTES_ARG(what));
}

static void spans_call_done(struct ac_call *call)
{
	static const enum td_otlp_kind kinds[] = {[PR_TRACE_CLIENT] = TD_OTLP_SERVER,
		[PR_TRACE_REQUEST] = TD_OTLP_INTERNAL,
		[PR_TRACE_PROCESS] = TD_OTLP_CONSUMER,
		[PR_TRACE_NODE] = TD_OTLP_INTERNAL};
	struct followed *followed = call->span;
	const struct pr_call *in = &call->in;
	const struct pr_answer *out = &call->out;
	char name[TD_OTLP_TEXT];
	spans_name(in, name);
	const struct td_otlp_span said = {.span = &followed->span,
		.kind = kinds[followed->trace.maker],
		.name = rt_bytes_str(name),
		.failed = spans_failed(out->code),
		.why = troupe_code_name((int)out->code),
		.attributes = {{.key = "troupe.kind", .text = rt_bytes_str(spans_kind(in->kind))},
			{.key = "troupe.type", .text = in->type},
			{.key = "troupe.id", .text = in->id},
			{.key = "troupe.code",
				.text = rt_bytes_str(troupe_code_name((int)out->code))},
			{.key = "troupe.seq", .number = out->seq},
			{.key = "troupe.events", .number = out->events},
			{.key = "troupe.shard", .number = out->shard, .always = out->offset != 0},
			{.key = "troupe.offset", .number = out->offset},
			{.key = "troupe.node", .number = out->node},
			{.key = "troupe.repeated", .number = out->repeated},
			{.key = "troupe.depends_on", .text = in->depends_on}}};
	spans_end(followed->traces, &said);
	call->in.trace = followed->trace;
	call->done = followed->done;
	free(followed);
	call->done(call);
}

/* Returns true if a call without a trace may start one. These calls may not: those of an HTTP
 * request (sampled already), a process manager's commands (they follow the event's trace), reads of
 * events (mostly polls), and calls to Troupe's own types (not users' requests). */
static bool spans_may_begin(const struct pr_call *in)
{
	return in->trace.maker == PR_TRACE_CLIENT && in->kind != TROUPE__KIND__KIND_EVENTS &&
	       in->type.size > 0 && !ac_type_is_internal(in->type);
}

void td_traces_follow(struct td_traces *traces, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	if ((!in->trace.given && (traces->sample == 0 || !spans_may_begin(in))) ||
		spans_kind(in->kind) == NULL) {
		return;
	}
	struct followed followed = {.traces = traces, .trace = in->trace, .done = call->done};
	if (td_traces_begin(traces, &in->trace, &followed.span)) {
		call->span = memcpy(RT_MUST(malloc(sizeof(followed))), &followed, sizeof(followed));
		call->done = spans_call_done;
	}
}
