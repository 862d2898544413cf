/*
 * replaced.h - finds the records of earlier sweeps that a sweep may remove.
 *
 * A replica that was away needs every description of its records that no later one has replaced. So a
 * SweepRange goes only when complete later sweeps describe all its offsets, and a SweepEnd when its
 * ranges have gone. The ranges of a sweep that was never completed are of no use.
 *
 * Threads: one thread at a time, which may block.
 */
#ifndef ACTORS_SWEEP_REPLACED_H
#define ACTORS_SWEEP_REPLACED_H

#include "persistence/sweep/sweep_range.h"

/* Offsets, as ascending and separate intervals. */
struct ac_intervals {
	struct ac_interval {
		uint64_t from, upto;
	} * at;
	size_t count, cap;
};

struct ac_replaced {
	struct ac_old_sweep {
		uint64_t offset;
		uint64_t first; /* of a SweepEnd: its first record; 0 for a SweepRange */
		/* Encloses the offsets that no later sweep describes; from > upto if there are none. */
		struct ac_interval needed;
	} * records; /* ascending */
	size_t count;
	struct ac_intervals described; /* by the ranges of the new sweep so far */
	/* The last SweepRange that stays in any case, and the last that stays unless the open range
	 * is written. */
	uint64_t kept, kept_unless_written;
};

/* Reads the records of sweeps up to the offset `upto`, which must be indexed. */
RT_NODISCARD rt_err ac_replaced_load(struct ac_replaced *replaced, struct ps_store *store,
	uint32_t shard, uint64_t upto, struct rt_errinfo *info);
void ac_replaced_done(struct ac_replaced *replaced);

enum ac_replaced_verdict {
	AC_REPLACED_NOT,
	AC_REPLACED_IF_WRITTEN, /* by the open range, which need not be written for that alone */
	AC_REPLACED_ALREADY
};
/* Judges the sweep record at `offset`. Call it in the order of offsets. The new sweep's open range
 * begins at open_from, and contains the record. */
enum ac_replaced_verdict ac_replaced_judge(
	struct ac_replaced *replaced, uint64_t offset, uint64_t open_from);
/* Closes the open range, which is written or dropped. */
void ac_replaced_end_range(
	struct ac_replaced *replaced, const struct ps_sweep_range *range, bool written);

#endif
