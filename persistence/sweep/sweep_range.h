/*
 * sweep_range.h - builds and reads the ranges that a sweep's records contain (sweep.proto), and
 * computes how a range changes a record.
 *
 * Threads: a struct belongs to one thread at a time.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_RANGE_H
#define PERSISTENCE_SWEEP_SWEEP_RANGE_H

#include "persistence/sweep/sweep.h"
#include "proto/json.h"

struct ps_numbers {
	uint64_t *at;
	size_t count, cap;
};

/* A searchable form of the message SweepRange. For an empty range, zero it and set `from`. */
struct ps_sweep_range {
	uint64_t from, upto;
	/* Ascending pairs of offsets: the start and the exclusive end of each removed interval. */
	struct ps_numbers removed;
	/* The tickets (ps_ticket) of the timers that stay set, ascending. */
	struct ps_numbers pending;
	/* The offsets of the records to strip, ascending. These records lose their reply, the text
	 * of their refusal and the hashes of their command. */
	struct ps_numbers stripped;
};
void ps_sweep_range_done(struct ps_sweep_range *range);

/* These add to the range, respectively: an interval of offsets to remove, a timer that stays set,
 * and a record to strip (see `stripped`). Call each with ascending values. */
void ps_sweep_range_remove(struct ps_sweep_range *range, uint64_t from, uint64_t upto);
void ps_sweep_range_keep_timer(struct ps_sweep_range *range, uint64_t ticket);
void ps_sweep_range_strip(struct ps_sweep_range *range, uint64_t offset);

/* Return a packed SweepRange or SweepEnd (sweep.proto), malloc'd. It goes into the field `answer`
 * of a record of the kind PS_KIND_SWEEP_RANGE or PS_KIND_SWEEP_END. */
struct rt_bytes ps_sweep_range_pack(const struct ps_sweep_range *range);
struct rt_bytes ps_sweep_end_pack(uint64_t first);

/* A log record that describes a sweep (a range to remove, or the sweep's end), as read from the
 * log. */
struct ps_sweep_record {
	uint64_t offset;
	uint32_t kind;               /* PS_KIND_REMOVED if a later sweep has removed this record */
	struct ps_sweep_range range; /* for PS_KIND_SWEEP_RANGE; the caller frees it */
	uint64_t first;              /* for PS_KIND_SWEEP_END: the sweep's first offset */
};
/* Unpacks the record at out->offset. Returns false if it is malformed. */
bool ps_sweep_record_unpack(struct rt_bytes bytes, struct ps_sweep_record *out);
/* Reads the sweep record at out->offset. Returns RT_E_CORRUPT if it is malformed, or refers to
 * records that do not precede it. Blocks on the disk. */
rt_err ps_sweep_record_read(struct ps_store *store, uint32_t shard, struct ps_sweep_record *out,
	struct rt_errinfo *info);

enum ps_sweep_effect {
	PS_SWEEP_KEEPS,
	/* The record is rewritten but keeps its events: it loses its timers that are no longer
	 * pending, or its command's reply, or a patch edits it. */
	PS_SWEEP_CLEARS,
	PS_SWEEP_REDUCES, /* the record loses everything but its timers */
	PS_SWEEP_REMOVES
};
/* Returns the range's effect on the record at `offset`. Raft's own records are always kept. */
enum ps_sweep_effect ps_sweep_range_effect(
	const struct ps_sweep_range *range, uint64_t offset, const struct ps_record *record);
bool ps_sweep_range_has_timer(const struct ps_sweep_range *range, uint64_t ticket);

/* A record that a sweep changes or removes. */
struct ps_sweep_edit {
	uint64_t offset;
	struct rt_bytes bytes;   /* the encoded record, after patches have edited it */
	struct ps_record record; /* the record as stored, before any patch has edited it */
	/* The sweep's range of offsets that includes the record. If NULL, the sweep leaves the
	 * record's timers unchanged. */
	const struct ps_sweep_range *range;
	enum ps_sweep_effect effect;
	bool patched; /* `bytes` differ from what is stored */
	bool strips;
};
/* Decides what the sweep does to the record: sets edit->effect, and edit->strips if the record
 * loses its reply. edit->range may be NULL. A record that a patch has edited never gets
 * PS_SWEEP_KEEPS, because it must be rewritten. */
void ps_sweep_edit_judge(struct ps_sweep_edit *edit);
/* Replaces the content of `out` with the record as edit->effect (PS_SWEEP_CLEARS or
 * PS_SWEEP_REDUCES) rewrites it. Sets the record's needs_sweep to `sweep`, so that a node that
 * copies the log knows which sweep it must apply. */
void ps_sweep_rewrite(const struct ps_sweep_edit *edit, uint64_t sweep, struct pr_buffer *out);
/* Returns a hash of a record that ignores which sweep changed it. Returns 0 for the placeholder
 * that stands for a removed record. */
uint64_t ps_sweep_hash(struct rt_bytes bytes);

#endif
