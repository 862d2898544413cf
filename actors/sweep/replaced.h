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
	} *at;
	size_t count, cap;
};

struct ac_replaced {
	struct ac_old_sweep {
		uint64_t offset;
		/* If this record is the SweepEnd that completes a sweep: the offset of that sweep's
		 * first record. 0 if it is a SweepRange, which lists what to remove. */
		uint64_t first;
		/* An interval around the log offsets that this sweep record describes and that no
		 * later sweep describes again; from > upto if there are none. */
		struct ac_interval needed;
	} *records; /* in offset order */
	size_t count;
	struct ac_intervals described; /* offsets that the new sweep's ranges cover so far */
	/* `kept` is the offset of the last earlier SweepRange record that the new sweep cannot
	 * remove. `kept_unless_written` is that of the last one that it can remove only if it
	 * writes the range that it is building (the "open" range). */
	uint64_t kept, kept_unless_written;
};

/* Reads the records of sweeps up to the offset `upto`, which must be indexed. */
rt_err ac_replaced_load(struct ac_replaced *replaced, struct ps_store *store, uint32_t shard,
	uint64_t upto, struct rt_errinfo *info);
void ac_replaced_done(struct ac_replaced *replaced);

enum ac_replaced_verdict {
	AC_REPLACED_NOT,
	/* The earlier sweep's record is superseded only if the new sweep writes the range of
	 * offsets that it is building. Superseding the record is not by itself a reason to write
	 * that range. */
	AC_REPLACED_IF_WRITTEN,
	AC_REPLACED_ALREADY
};
/* Returns whether the new sweep supersedes the record at `offset`, which an earlier sweep wrote.
 * Call it in offset order. `open_from` is the first offset of the range that the new sweep is
 * building, which contains that record. */
enum ac_replaced_verdict ac_replaced_judge(
	struct ac_replaced *replaced, uint64_t offset, uint64_t open_from);
/* Ends the range of offsets that the new sweep is building. `written` says whether the range goes
 * into the log or is dropped. */
void ac_replaced_end_range(
	struct ac_replaced *replaced, const struct ps_sweep_range *range, bool written);

#endif
