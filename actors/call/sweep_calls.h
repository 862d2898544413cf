/* sweep_calls.h - the names used in calls that remove data (proto/sweeps.proto). */
#ifndef ACTORS_CALL_SWEEP_CALLS_H
#define ACTORS_CALL_SWEEP_CALLS_H

#include "persistence/record.h"
#include "proto/sweeps.pb-c.h"
#include "proto/wire.h"

#define AC_SWEEPS_TYPE     "$sweeps"
/* The id that addresses all shards, which operators' calls use. Any other id is a shard number. */
#define AC_SWEEPS_ALL      "all"
/* A built-in command of every entity, which deletes it. Its payload is a Delete. */
#define AC_DELETE_COMMAND  "$Delete"
/* The sender's name (`by`, normally a token's name) in the commands that a retention rule sends. No
 * token can have this name. */
#define AC_RETENTION_BY    "$retention"
/* The caller name (`by`) of the read with which a sweep tests that an entity's events still replay
 * after a patch. */
#define AC_TRIAL_BY        "$trial"
/* The id of the table of retention rules. A row's key is the aggregate type that the rule applies
 * to. */
#define AC_RULES_ID        "keep"
/* The table in which shard leaders record when they last removed data. A row's key is a letter, 'd'
 * if data was deleted or 'c' if events were changed, followed by the aggregate type. Its value is
 * the time as eight bytes, little-endian. */
#define AC_REMOVALS_ID     "removals"
#define AC_REMOVAL_DELETED 'd'
#define AC_REMOVAL_CHANGED 'c'
/* The table, keyed by type, of the declarations of C aggregates that ever had personal fields. */
#define AC_MARKS_ID        "marks"
/* The table of deleted entities whose personal fields in other entities are still to be erased. A
 * row's value is a Subjects message. */
#define AC_OWNERS_ID       "owners"
/* The most deleted entities that one sweep over all shards may add to the table AC_OWNERS_ID, so
 * that they fit into that table. */
#define AC_OWNERS_MAX      60000u
/* The command that makes an entity of the meta group restate its state in new events (a "carry"),
 * so that older events can expire; and the retention time of those events. */
#define AC_META_CARRY      "Carry"
#define AC_META_KEEP_MS    (7 * AC_DAY_MS)
/* In Outcome.left (sweeps.proto): entities may still have the values that were to be erased. */
#define AC_LEFT_ENTITIES   "entities"
#define AC_COPIES_MAX      100u
#define AC_SUBJECTS_MAX    4000u /* most subjects in one erasure */
#define AC_WHY_MAX         200u  /* most bytes in a reason, so that the audit log keeps all of it */
#define AC_DAY_MS          (UINT64_C(24) * 60 * 60 * 1000)
/* How long a tombstone blocks a deleted entity's id before a sweep frees the id. */
#define AC_TOMBSTONE_MS    (35 * AC_DAY_MS)
#define AC_SWEEPS_ARE_OFF                                                                        \
	"nothing can be deleted or swept yet; run `troupe cluster upgrade` once every node has " \
	"version 0.12.0 or later"

#define AC_REMOVALS_ARE_OFF \
	"needs `troupe cluster upgrade`, once every node has version 0.16.0 or later"

static inline bool ac_delete_is_command(struct rt_bytes name)
{
	return rt_bytes_is(name, AC_DELETE_COMMAND);
}

/* Returns true for the last event of a tombstone, which is never passed to an aggregate. */
static inline bool ac_event_is_deleted(struct rt_bytes manifest)
{
	return manifest.size > 0 && manifest.data[0] == '$' &&
	       rt_bytes_is(manifest, PS_DELETED_EVENT);
}

/* Returns true for the events that announce that an entity was deleted, or that its events were
 * erased or redacted. Only projections that ask for these notices get them. */
static inline bool ac_event_is_notice(struct rt_bytes manifest)
{
	return ac_event_is_deleted(manifest) || rt_bytes_is(manifest, PS_CHANGED_EVENT);
}

/* Returns true if the sweep erases people or redacts an event. */
static inline bool ac_sweep_rewrites(const Troupe__Sweeps__Start *start)
{
	return start->n_subjects > 0 || start->redaction != NULL || start->n_owners > 0;
}

/* Splits a subject such as "customer/42". Returns false if a part is missing. */
static inline bool ac_subject_split(const char *subject, struct rt_bytes *kind, struct rt_bytes *id)
{
	*kind = rt_bytes_of(subject, strcspn(subject, "/"));
	*id = rt_bytes_str(subject + kind->size + (subject[kind->size] != '\0'));
	return kind->size > 0 && id->size > 0;
}

/* Returns true if the sweep applies an erasure or a redaction to the stored operations of runs. */
static inline bool ac_sweep_is_for_sagas(const Troupe__Sweeps__Start *start)
{
	return start->n_changed > 0;
}

/* Returns true if the shard has finished planning the sweep with this id, or has failed. */
static inline bool ac_sweep_has_ended(const Troupe__Sweeps__Shard *shard, uint64_t id)
{
	return shard->id == id &&
	       (strcmp(shard->state, "done") == 0 || strcmp(shard->state, "failed") == 0);
}

#endif
