/* crash_blame.c - describes a crash in application code from the signal handler, and computes the
 * hashes that identify the call or entity that caused it, so that the nodes can quarantine it. */
#include "actors/module/crash_blame.h"

#include <string.h>

#include "actors/call/content_hash.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/build_id.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

/* The application code that this thread is running, for the report of a crash. Each witness_*
 * function describes one kind of callback, and reads only the fields that are set for that kind. */
static _Thread_local struct {
	const char *name; /* aggregate or consumer name; its address identifies the module */
	const struct pr_call *call;
	const struct ps_record *record;
	const struct ps_event *stored;
	const struct troupe_view_event *event;
	uint64_t seq;
} context;
static void (*_Atomic reporter)(struct ac_crash *crash);

/* ---- quarantine keys, which are stored and compared between nodes ---- */

static uint64_t blame_key(uint64_t key, struct rt_bytes one, struct rt_bytes other)
{
	key = rt_hash_mix(rt_hash_mix(key) + rt_hash(one.data, one.size));
	return rt_hash_mix(key + rt_hash(other.data, other.size));
}

/* Hashes the call's kind, name and payload. A route may build a different payload each time for the
 * same HTTP request, so the request's hash (`content`), if set, replaces the payload. */
static uint64_t blame_words_key(const struct pr_call *call)
{
	return blame_key((uint64_t)call->kind << 32 | call->content, call->name,
		call->content != 0 ? rt_bytes_str("") : call->payload);
}

static uint64_t blame_call_key(const struct pr_call *call)
{
	return blame_key(blame_words_key(call), call->type, call->id);
}

/* Returns a second key by which a call that crashed the node is recognized. This key omits the
 * entity id, since an HTTP route may generate a new id for each attempt. Returns 0 for an existing
 * entity, and for HTTP requests without body or parameters, which all look alike. */
static uint64_t blame_request_key(const struct pr_call *call, uint64_t seq)
{
	return call->content > AC_CONTENT_GIVEN && seq == 0
		       ? blame_key(blame_words_key(call), call->type, rt_bytes_str(""))
		       : 0;
}

static uint64_t blame_event_key(
	const char *what, const char *reader, const struct troupe_view_event *event)
{
	return blame_key(blame_key(event->seq, rt_bytes_str(what), rt_bytes_str(reader)),
		rt_bytes_str(event->type), rt_bytes_str(event->id));
}

static uint64_t blame_upcast_key(const char *type, const struct ps_event *stored)
{
	return blame_key(blame_key(stored->version, rt_bytes_str(type), stored->manifest),
		stored->payload, rt_bytes_str(""));
}

/* ---- in the signal handler ---- */

static void blame_report(const struct rt_crash_text *text, struct ac_crash *crash)
{
	void (*report)(struct ac_crash *) = reporter;
	if (report != NULL) {
		crash->time_ms = rt_clock_wall_ms();
		crash->build = rt_build_id_at(context.name);
		memcpy(crash->text, text->data, text->size);
		report(crash);
	}
}

static void witness_call(struct rt_crash_text *text)
{
	const struct pr_call *call = context.call;
	rt_crash_add(text, " of ", call->type);
	rt_crash_add(text, "/", call->id);
	rt_crash_add(text, ", ", call->name);
	if (call->kind == TROUPE__KIND__KIND_COMMAND) {
		rt_crash_add_id(text, ", command id ", call->command_id);
	}
	struct ac_crash crash = {
		.keys = {blame_call_key(call), blame_request_key(call, context.seq)},
		.command = rt_hash(call->command_id.data, call->command_id.size)};
	blame_report(text, &crash);
}

static void witness_entity(struct rt_crash_text *text)
{
	struct rt_bytes type, id;
	ac_pid_split(rt_crash_context.entity, &type, &id);
	rt_crash_add(text, " of ", type);
	rt_crash_add(text, "/", id);
	if (context.record != NULL) {
		rt_crash_add_number(text, ", event ", context.seq);
		rt_crash_add(text, " ", context.stored->manifest);
		rt_crash_add_id(text, ", command id ", context.record->command_id);
	}
	blame_report(text, &(struct ac_crash){.keys = {blame_key(0, type, id)}});
}

static void witness_event(struct rt_crash_text *text)
{
	const struct troupe_view_event *event = context.event;
	rt_crash_add(text, " of ", rt_bytes_str(context.name));
	rt_crash_add(text, " for ", rt_bytes_str(event->type));
	rt_crash_add(text, "/", rt_bytes_str(event->id));
	rt_crash_add_number(text, ", event ", event->seq);
	rt_crash_add(text, " ", rt_bytes_str(event->manifest));
	rt_crash_add_id(text, event->command_id_size > 0 ? ", command id " : "",
		rt_bytes_of(event->command_id, event->command_id_size));
	struct ac_crash crash = {
		.keys = {blame_event_key(rt_crash_context.what, context.name, event)}};
	blame_report(text, &crash);
}

static void witness_upcast(struct rt_crash_text *text)
{
	rt_crash_add(text, " of ", rt_bytes_str(context.name));
	rt_crash_add(text, "/", rt_crash_context.entity);
	rt_crash_add(text, ", event ", context.stored->manifest);
	rt_crash_add_number(text, " of version ", context.stored->version);
	struct ac_crash crash = {.keys = {blame_upcast_key(context.name, context.stored)}};
	blame_report(text, &crash);
}

/* ---- before application code runs ---- */

static void blame_begin(const char *what, const char *name, struct rt_bytes whose,
	void (*witness)(struct rt_crash_text *text))
{
	context.name = name;
	rt_crash_enter(what, whose, (struct rt_bytes){0});
	rt_crash_context.describe = witness;
}

void ac_blame_call(const char *what, const struct troupe_aggregate *aggregate,
	const struct pr_call *call, uint64_t seq)
{
	context.call = call;
	context.seq = seq;
	blame_begin(what, aggregate->name, call->id, witness_call);
}

void ac_blame_entity(
	const char *what, const struct troupe_aggregate *aggregate, struct rt_bytes pid)
{
	context.record = NULL;
	blame_begin(what, aggregate->name, pid, witness_entity);
}

void ac_blame_replay(const struct troupe_aggregate *aggregate, const struct ps_record *record,
	const struct ps_event *stored, uint64_t seq)
{
	context.record = record;
	context.stored = stored;
	context.seq = seq;
	blame_begin("evolve", aggregate->name, record->pid, witness_entity);
}

rt_err ac_blame_event(const char *what, const char *reader, const struct troupe_view_event *event,
	struct rt_errinfo *info)
{
	if (ac_crashes_any_quarantined &&
		ac_crashes_is_quarantined(blame_event_key(what, reader, event), 0, info)) {
		return RT_E_INVAL;
	}
	context.event = event;
	blame_begin(what, reader, rt_bytes_str(reader), witness_event);
	rt_crash_context.message = rt_bytes_str(event->id);
	return RT_OK;
}

rt_err ac_blame_upcast(const struct troupe_aggregate *aggregate, struct rt_bytes id,
	const struct ps_event *stored, struct rt_errinfo *info)
{
	if (ac_crashes_any_quarantined &&
		ac_crashes_is_quarantined(blame_upcast_key(aggregate->name, stored), 0, info)) {
		return RT_E_INVAL;
	}
	context.stored = stored;
	blame_begin("an upcaster", aggregate->name, id, witness_upcast);
	return RT_OK;
}

/* ---- refusals ---- */

static bool blame_fail(struct ac_call *call, uint64_t key, uint64_t command)
{
	struct rt_errinfo why;
	if (!ac_crashes_is_quarantined(key, command, &why)) {
		return false;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_QUARANTINED, "%s", why.text);
	return true;
}

bool ac_blame_refuses(struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	if (!ac_crashes_any_quarantined || in->kind == TROUPE__KIND__KIND_EVENTS) {
		return false;
	}
	bool may_repeat = in->kind == TROUPE__KIND__KIND_COMMAND && (!in->made || in->settled);
	return blame_fail(call, blame_key(0, in->type, in->id), 0) ||
	       blame_fail(call, blame_call_key(in),
		       may_repeat ? rt_hash(in->command_id.data, in->command_id.size) : 0);
}

bool ac_blame_refuses_decision(struct ac_call *call, uint64_t seq)
{
	return ac_crashes_any_quarantined &&
	       (blame_fail(call, blame_call_key(&call->in), 0) ||
		       blame_fail(call, blame_request_key(&call->in, seq), 0));
}

void ac_blame_report_to(void (*report)(struct ac_crash *crash))
{
	reporter = report;
}
