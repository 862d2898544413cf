/*
 * marks.h - the markers that declare event fields as personal data, as a sweep sees them.
 *
 * Stored events remain when a new release drops a marker, so a release's markers count until an
 * operator drops that release. For a module, the request supplies the markers of earlier builds.
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_SWEEP_MARKS_H
#define ACTORS_SWEEP_MARKS_H

#include "actors/call/sweep_calls.h"
#include "actors/catalog/personal.h"
#include "persistence/pid_table.h"

struct ac_marks {
	const struct ac_registry *registry;
	bool only_with_entity;
	struct ps_pid_table types;
	Troupe__Work__Type **earlier;
	size_t earlier_count;
};

struct ac_marked_type {
	struct rt_bytes name;
	const struct ac_type *type; /* NULL if the node does not know the type */
	struct ac_personal personal;
};

void ac_marks_init(struct ac_marks *marks, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request);
void ac_marks_done(struct ac_marks *marks);
/* Returns the aggregate type together with the fields that any of its releases marks as personal.
 * The result is valid until ac_marks_done. */
struct ac_marked_type ac_marks_of(struct ac_marks *marks, struct rt_bytes type);
/* Returns true if other entities hold personal fields that belong to entities of this type, and so
 * are erased when such an entity is deleted. */
bool ac_marks_follow_deletion(struct ac_marks *marks, struct rt_bytes type);

static inline bool ac_mark_is_of(const Troupe__Work__Personal *mark, const struct ps_event *event)
{
	return mark->version == event->version && rt_bytes_is(event->manifest, mark->event);
}
/* Returns true if the event's type has personal fields, but none are declared for its version. */
bool ac_marks_lack_version(struct ac_personal personal, const struct ps_event *event);

#endif
