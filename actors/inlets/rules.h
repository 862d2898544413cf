/*
 * rules.h - checks an inlet's settings, and makes a command of a message by its rules
 * (docs/inlets.md).
 *
 * Threads: any thread.
 */
#ifndef ACTORS_INLETS_RULES_H
#define ACTORS_INLETS_RULES_H

#include "actors/call/inlet_calls.h"
#include "proto/inlets.pb-c.h"
#include "proto/json_spans.h"
#include "proto/wire.h"

static inline bool ac_inlet_is_webhook(const Troupe__Inlets__Inlet *inlet)
{
	return rt_bytes_has_prefix(rt_bytes_str(inlet->from), AC_INLET_WEBHOOK);
}

/* Returns what tells the inlet's source from others: the topic without the brokers, or the kind of
 * webhook. */
static inline const char *ac_inlet_topic(const Troupe__Inlets__Inlet *inlet)
{
	const char *slash = strrchr(inlet->from, '/');
	return slash != NULL ? slash + 1 : inlet->from;
}

/* Returns RT_E_INVAL or RT_E_TOOLARGE if a setting is invalid. */
rt_err ac_inlet_check(const Troupe__Inlets__Inlet *inlet, struct rt_errinfo *info);

/* Returns the last header with this name, in any letter case, or NULL data. */
struct rt_bytes ac_inlet_header(const Troupe__Inlets__Message *message, struct rt_bytes name);
/* Sets *out to the message's value as JSON on one line. Returns RT_E_INVAL if it is none. */
rt_err ac_inlet_value(const Troupe__Inlets__Message *message, struct rt_arena *arena,
	struct rt_bytes *out, struct rt_errinfo *info);
/* Appends the members that describe a message to a mapper, or to an operator. */
void ac_inlet_add_message(
	const Troupe__Inlets__Message *message, struct rt_arena *arena, struct pr_buffer *out);

/* Sets *out to the first rule that matches, filled in, or empties it if the message is ignored. The
 * rules must have passed ac_inlet_check. Returns RT_E_INVAL if none matches, or a value is missing. */
rt_err ac_inlet_apply(struct rt_bytes rules, const Troupe__Inlets__Message *message,
	struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info);
/* Returns true if `others` choose the same entity for each message that fits `rules`. */
bool ac_inlet_same_entities(const char *rules, const char *others);
/* Reads such an object, or a mapper's result, into a call. Returns RT_E_INVAL unless it is a command
 * of an application. */
rt_err ac_inlet_read_command(struct rt_bytes object, struct rt_arena *arena, struct pr_call *out,
	struct rt_errinfo *info);

#endif
