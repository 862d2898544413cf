/*
 * replaced.h - finds the records of earlier sweeps that a sweep may remove.
 *
 * A replica that was offline needs every SweepRange that no later one has superseded. So a
 * SweepRange is removed only when complete later sweeps describe all its offsets, and a SweepEnd
 * when its ranges are gone. The ranges of a sweep that was never completed are useless.
 *
 * Threads: one thread at a time, which may block.
 */
#ifndef ACTORS_SWEEP_REPLACED_H
#define ACTORS_SWEEP_REPLACED_H

#include "persistence/sweep/sweep_range.h"

/* A set of offsets, as ascending, disjoint intervals. */
struct ac_intervals {
	struct ac_interval {
		uint64_t from, upto;
	} * at;
	size_t count, cap;
};

struct ac_replaced {
	struct ac_old_sweep {
		uint64_t offset;
		uint64_t first; /* for a SweepEnd, its sweep's first offset; 0 for a SweepRange */
		/* Encloses the offsets that this record covers and no later sweep does; from > upto
		 * if there are none. */
		struct ac_interval needed;
	} * records; /* in offset order */
	size_t count;
	struct ac_intervals described; /* offsets that the new sweep's ranges cover so far */
	/* Offsets of the last old SweepRange that stays in any case, and of the last that stays
	 * unless the range being built (the "open" range) is written. */
	uint64_t kept, kept_unless_written;
};

/* Reads the records of sweeps up to the offset `upto`, which must be indexed. */
RT_NODISCARD rt_err ac_replaced_load(struct ac_replaced *replaced, struct ps_store *store,
	uint32_t shard, uint64_t upto, struct rt_errinfo *info);
void ac_replaced_done(struct ac_replaced *replaced);

enum ac_replaced_verdict {
	AC_REPLACED_NOT,
	/* The record is superseded if the range being built is written. That alone is no reason to
	 * write the range. */
	AC_REPLACED_IF_WRITTEN,
	AC_REPLACED_ALREADY
};
/* Returns whether the earlier sweep's record at `offset` is superseded. Call it in offset order.
 * The range that the new sweep is building begins at open_from, and contains the record. */
enum ac_replaced_verdict ac_replaced_judge(
	struct ac_replaced *replaced, uint64_t offset, uint64_t open_from);
/* Closes the open range. `written` says whether it goes into the log or is dropped. */
void ac_replaced_end_range(
	struct ac_replaced *replaced, const struct ps_sweep_range *range, bool written);

#endif
