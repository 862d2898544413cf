/*
 * subjects.h - the "subjects" of an erasure, which are the people whose data it erases, and the
 * search for records that name them.
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_SWEEP_SUBJECTS_H
#define ACTORS_SWEEP_SUBJECTS_H

#include "actors/sweep/fields.h"
#include "actors/sweep/marks.h"
#include "proto/token.h"

struct ac_subject {
	struct rt_bytes key;  /* the kind, such as "customer", and the hash of the id */
	struct rt_bytes name; /* such as "customer/42"; empty if only the hash is known */
	size_t index;         /* the person's index in the erasure request; set only if `name` is */
	uint64_t until_ms;
	uint8_t hash[PR_TOKEN_HASH_BYTES]; /* SHA-256 of `name` */
};

struct ac_subjects {
	struct ac_marks marks;
	struct ps_pid_table by_key, hashes;
	/* Unix time at which the record that is being examined was written */
	uint64_t record_ms;
	struct pr_buffer key, id; /* scratch buffers */
	/* A bit for each person to be erased, set once some record has named that person. It
	 * outlives ac_subjects_done. */
	uint8_t named[AC_SUBJECTS_MAX / 8];
};

/* `subjects` borrows the names in the request. */
void ac_subjects_init(struct ac_subjects *subjects, const struct ac_registry *registry,
	const Troupe__Sweeps__Start *request);
void ac_subjects_add(struct ac_subjects *subjects, const Troupe__Sweeps__Subjects *hashed);
void ac_subjects_done(struct ac_subjects *subjects);

bool ac_subjects_have_hash(struct ac_subjects *subjects, struct rt_bytes hash);
/* Returns true if one of the people to be erased (the subjects) is of the kind that mark->subject
 * names, such as "customer". */
bool ac_subjects_have_kind(struct ac_subjects *subjects, const Troupe__Work__Personal *mark);
/* Returns the person to be erased who has this id hash and is of the kind that mark->subject names,
 * such as "customer". Returns NULL if there is none. */
const struct ac_subject *ac_subjects_find(
	struct ac_subjects *subjects, const Troupe__Work__Personal *mark, uint64_t id_hash);
/* Returns true if the message has the field that says whose data the personal field `mark` holds
 * (mark->by). *out is then the person to be erased whom that field names, or NULL if it names
 * anybody else. */
bool ac_subjects_read_owner(struct ac_subjects *subjects, const Troupe__Work__Personal *mark,
	struct ac_fields message, const struct ac_subject **out);
/* What the objects around a personal value say about its owner. */
struct ac_nearby_owner {
	enum {
		AC_NEARBY_NONE, /* the id is at the top of the entity's latest event that has it */
		AC_NEARBY_CERTAIN,
		/* An object between the event and the field's own has the id. The marker may have
		 * been written for an id of the same name at the top. */
		AC_NEARBY_BETWEEN,
		AC_NEARBY_KEY /* likewise, but the id is an entry of the map that holds the value */
	} kind;
	uint32_t level;                 /* as in struct ac_by */
	const struct ac_subject *owner; /* NULL unless that person is to be erased */
};
struct ac_nearby_owner ac_subjects_find_nearby(struct ac_subjects *subjects,
	const Troupe__Work__Personal *mark, const struct ac_value *value);
/* Returns the person to be erased whom the metadata names as a command's sender
 * (PR_METADATA_SUBJECT), or NULL. Sets *out_index, unless it is NULL, to the index of that key. */
const struct ac_subject *ac_subjects_find_sender(
	struct ac_subjects *subjects, struct rt_bytes metadata, uint32_t *out_index);
/* Returns true if the record names one of the subjects, or if this node cannot tell. */
bool ac_subjects_are_named(struct ac_subjects *subjects, const struct ps_record *record);
/* Detects an entity that was copied under a new id, where the original id is that of a person to be
 * erased and the new id is not. Returns that person's kind, such as "customer", and otherwise empty
 * bytes. */
struct rt_bytes ac_subjects_find_original(
	struct ac_subjects *subjects, const struct ps_record *record);
/* Updates `owners`, a malloc'd list of the hashed ids of the people whom an entity's events belong
 * to (actors/call/owners.h), with the ids in the record's events. */
void ac_subjects_note_owners(
	struct ac_subjects *subjects, const struct ps_record *record, struct rt_bytes *owners);

#endif
