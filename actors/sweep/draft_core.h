/* draft_core.h - private declarations of the files that implement draft.h. */
#ifndef ACTORS_SWEEP_DRAFT_CORE_H
#define ACTORS_SWEEP_DRAFT_CORE_H

#include "actors/sweep/draft.h"
#include "actors/sweep/splices.h"
#include "proto/metadata.h"

struct draft_text {
	struct rt_bytes key; /* a hash of the personal value that is being erased */
	uint64_t numbers[2]; /* N and M in the text's pseudonym, "erased-N-M" */
};

struct draft_name {
	struct rt_bytes key;
	/* the person that `key` names; NULL if `key` names a field */
	const struct ac_subject *subject;
	bool is_shown;
	bool is_only_sender; /* no marked field of the person has been found yet */
};

struct ac_draft {
	struct ac_plan *plan;
	const struct ac_type *type;
	struct ac_personal personal;
	struct rt_bytes pid;
	/* The hashes of the entity's id and, if it is a copy, of the original entity's id. */
	uint64_t id_hash, original_hash;
	uint64_t number, seq;
	uint64_t first_offset;       /* offset of the entity's first record with events */
	bool has_expired;            /* the events before first_offset have been removed */
	struct pr_metadata metadata; /* metadata of the current record */
	/* For each personal field: the first and the last person whom the entity's events name as
	 * the field's owner. */
	struct draft_owner {
		const struct ac_subject *first, *last;
		/* `missed`: the field had a value before any event named the person that it belongs
		 * to */
		bool known, missed;
		/* Such a value had an id in an object around it, which the first person named may
		 * contradict. */
		bool is_unconfirmed;
	} *owners;
	struct ps_pid_table texts, names;
	struct ac_splices splices;
	struct pr_buffer old, insert;
	struct draft_record {
		struct rt_bytes packed;
		struct pr_buffer seqs; /* sequence numbers of the changed events, as ",1,2" */
		uint32_t events;
	} *records;
	/* The patch omits the items of `records` before index `first`, so that it fits into one log
	 * record. */
	size_t first, count, cap, bytes;
	bool redacted;
};

/* A visit to the values of one personal or redacted field in one event. */
struct draft_visit {
	struct ac_draft *draft;
	const struct ps_event *event;
	/* `json` is the field's new value. If it is empty, a string is replaced by a pseudonym of
	 * the form "erased-N-M". */
	const char *field, *json;
	const Troupe__Work__Personal *mark;
	size_t mark_index;
	bool found;
	rt_err err;
	struct rt_errinfo *info;
};

void ac_draft_forget_records(struct ac_draft *draft);

/* ---- draft_values.c ---- */
/* Replaces the event's personal values that belong to a subject. Returns RT_E_AGAIN if the draft
 * must start over from the entity's first record. */
rt_err ac_draft_erase(struct draft_visit visit, struct ac_fields message);
void ac_draft_erase_metadata(struct ac_draft *draft, const struct ps_record *record);
/* Replaces the fields that the redaction names. */
rt_err ac_draft_redact(struct draft_visit visit, struct ac_fields message);
/* Collects the metadata keys whose values the erasure leaves unchanged. They are reported to the
 * operator, because those values might be personal. */
void ac_draft_note_kept_keys(struct ac_draft *draft);
/* Loads the owners (hashes of the people's ids, see owners.h) that the entity's removed events had
 * named. They are stored in its first remaining record or, for a tombstone, in the log of
 * removals. */
void ac_draft_take_owners(struct ac_draft *draft, const struct ps_record *first);
/* Projections may still hold values of events that retention has removed. So this makes the patch
 * notify projections of the erasure even if it changes no record, unless an earlier patch has
 * notified them since those events were removed. */
void ac_draft_note_expired(struct ac_draft *draft);
/* From an event that an earlier patch has changed, learns whose data it holds, and which
 * replacement values (stand-ins) that patch chose. */
void ac_draft_learn_event(struct ac_draft *draft, const struct ps_event *event,
	struct ac_fields before, struct ac_fields after);

#endif
