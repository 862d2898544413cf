/*
 * sweep_range.h - the content of a sweep's records (sweep.proto): builds a range, reads one, and
 * computes what it makes of a record.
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

/* A SweepRange in a form that can be searched. Zeroed with `from` set, it is empty. */
struct ps_sweep_range {
	uint64_t from, upto;
	/* Ascending pairs of offsets: the first of a removed run, and the one after its last. */
	struct ps_numbers removed;
	struct ps_numbers pending;  /* ascending tickets */
	struct ps_numbers stripped; /* ascending offsets */
};
void ps_sweep_range_done(struct ps_sweep_range *range);

/* Add removed offsets, a pending timer, or a stripped record. Each must be above all earlier ones. */
void ps_sweep_range_remove(struct ps_sweep_range *range, uint64_t from, uint64_t upto);
void ps_sweep_range_keep_timer(struct ps_sweep_range *range, uint64_t ticket);
void ps_sweep_range_strip(struct ps_sweep_range *range, uint64_t offset);

/* Return the malloc'd `answer` of a record of the kind PS_KIND_SWEEP_RANGE or PS_KIND_SWEEP_END. */
struct rt_bytes ps_sweep_range_pack(const struct ps_sweep_range *range);
struct rt_bytes ps_sweep_end_pack(uint64_t first);

/* A record of a sweep, as read from the log. */
struct ps_sweep_record {
	uint64_t offset;
	uint32_t kind;               /* PS_KIND_REMOVED if a later sweep has replaced it */
	struct ps_sweep_range range; /* of PS_KIND_SWEEP_RANGE; the caller frees it */
	uint64_t first;              /* of PS_KIND_SWEEP_END */
};
/* Unpacks the record at out->offset. Returns false if it is malformed. */
bool ps_sweep_record_unpack(struct rt_bytes bytes, struct ps_sweep_record *out);
/* Reads the record at out->offset. Returns RT_E_CORRUPT if it is malformed, or refers to records that
 * do not precede it. Blocks on the disk. */
RT_NODISCARD rt_err ps_sweep_record_read(struct ps_store *store, uint32_t shard,
	struct ps_sweep_record *out, struct rt_errinfo *info);

enum ps_sweep_effect {
	PS_SWEEP_KEEPS,
	PS_SWEEP_CLEARS,  /* the record stays, but is stripped, or loses timers that have ended */
	PS_SWEEP_REDUCES, /* only the record's timers stay */
	PS_SWEEP_REMOVES
};
/* Returns what the range does to its record at `offset`. It never affects the records of Raft. */
enum ps_sweep_effect ps_sweep_range_effect(
	const struct ps_sweep_range *range, uint64_t offset, const struct ps_record *record);
bool ps_sweep_range_has_timer(const struct ps_sweep_range *range, uint64_t ticket);

/* A record that a sweep changes or removes. */
struct ps_sweep_edit {
	uint64_t offset;
	struct rt_bytes bytes;              /* with its patches applied */
	struct ps_record record;            /* as it is stored */
	const struct ps_sweep_range *range; /* NULL if the timers stay as they are */
	enum ps_sweep_effect effect;
	bool patched; /* `bytes` differ from what is stored */
	bool strips;
};
/* Sets edit->effect and edit->strips by edit->range, which may be NULL. A patched record is
 * rewritten in any case. */
void ps_sweep_edit_judge(struct ps_sweep_edit *edit);
/* Replaces the content of `out` by the record as it is after PS_SWEEP_CLEARS or PS_SWEEP_REDUCES.
 * `sweep` becomes its needs_sweep. */
void ps_sweep_rewrite(const struct ps_sweep_edit *edit, uint64_t sweep, struct pr_buffer *out);
/* Returns a hash of a record that is the same whichever sweep has changed it, or 0 for a
 * placeholder. */
uint64_t ps_sweep_hash(struct rt_bytes bytes);

#endif
