/*
 * respell.h - rewrites the values in an event's JSON that other tools spell differently than the
 * packages do: times, decimals, and the nulls of other events' fields. No digit is dropped. A value
 * that cannot be read stays as it is, for the worker to judge.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPE_IMPORT_RESPELL_H
#define CMD_TROUPE_IMPORT_RESPELL_H

#include "actors/catalog/declared.h"
#include "cmd/troupe/import/diagnostics.h"
#include "proto/event_page.h"
#include "runtime/base/arena.h"
#include "runtime/calendar/zone.h"

/* Returns the event's data, which must be well-formed, or a changed copy in the arena. `type` has
 * the fields of the event's version. `zone` is that of times without one, or NULL. */
struct rt_bytes tr_respell(const struct ac_type *type, const struct pr_event *event,
	const struct rt_zone *zone, struct tr_diagnostics *report, struct rt_arena *arena);

#endif
