/*
 * subjects.h - the people that a sweep erases, and which events name them.
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_SWEEP_SUBJECTS_H
#define ACTORS_SWEEP_SUBJECTS_H

#include "actors/contract/sweep_calls.h"
#include "actors/sweep/fields.h"
#include "persistence/pid_table.h"
#include "proto/token.h"

struct ac_subject {
	struct rt_bytes name; /* such as "customer/42" */
	size_t index;         /* in the request */
	uint8_t hash[PR_TOKEN_HASH_BYTES];
};

struct ac_subjects {
	const struct ac_registry *registry;
	struct ps_pid_table by_name, hashes;
	struct pr_buffer name, id; /* scratch */
	/* A bit for each subject that a lookup has found. It outlives ac_subjects_done. */
	uint8_t named[AC_SUBJECTS_MAX / 8];
};
void ac_subjects_init(struct ac_subjects *subjects, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request);
void ac_subjects_done(struct ac_subjects *subjects);

bool ac_subjects_have_hash(struct ac_subjects *subjects, struct rt_bytes hash);
/* Returns the subject of the mark's kind with this id, or NULL if it is not erased. */
const struct ac_subject *ac_subjects_find(
	struct ac_subjects *subjects, const Troupe__Work__Personal *mark, struct rt_bytes id);
/* Returns true if the message has the mark's field `by`. *out is then the subject that it names, or
 * NULL for anybody else. */
bool ac_subjects_read_owner(struct ac_subjects *subjects, const Troupe__Work__Personal *mark,
	struct ac_fields message, const struct ac_subject **out);
/* Returns true if the record names one of the subjects, or if this node cannot tell. */
bool ac_subjects_are_named(struct ac_subjects *subjects, const struct ps_record *record);

static inline bool ac_mark_is_of(const Troupe__Work__Personal *mark, const struct ps_event *event)
{
	return mark->version == event->version && rt_bytes_is(event->manifest, mark->event);
}
/* Returns true if the event's type has personal fields, but none are declared for its version. */
bool ac_marks_lack_version(struct ac_personal personal, const struct ps_event *event);

#endif
