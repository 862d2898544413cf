/*
 * sweep_apply.h - applies a shard's sweeps to the store, one window of offsets at a time. Private
 * to this module.
 *
 * The windows go from the newest records to the oldest. A reader that the sweep overtakes therefore
 * sees the beginning of a deleted entity's history, and never only its middle.
 *
 * Threads: one thread that may block.
 * Failure: applying a sweep is idempotent, so it restarts after an error or a crash.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_APPLY_H
#define PERSISTENCE_SWEEP_SWEEP_APPLY_H

#include "persistence/db.h"
#include "persistence/sweep/patch.h"
#include "persistence/sweep/sweep_range.h"

/* The progress of applying one sweep. To initialize it, zero it and set `store` and `shard`. */
struct ps_sweep_run {
	struct ps_store *store;
	uint32_t shard, wipes, replacements;
	uint64_t sweep; /* the sweep's number; 0 before the first step */
	/* The sweep's SweepRange records that are not applied yet, in ascending order. Each lists
	 * what to remove from a range of offsets. */
	struct ps_sweep_part {
		uint64_t offset, from, upto;
	} *parts;
	size_t count, cap;
	struct ps_patches patches; /* edits of events, logged since the previous sweep */
	/* the log is swept from its end backwards; offsets from this one up are finished */
	uint64_t below;
	uint64_t reach;             /* the highest offset that the sweep covers */
	uint64_t examined, removed; /* counts of records so far */
	struct rt_errinfo info;
};

/* Returns true if the shard has a sweep to apply, and all the sweep's records are indexed. */
bool ps_sweep_is_due(const struct ps_store *store, uint32_t shard);
/* Does the next step of a shard's due sweep. Returns RT_E_AGAIN if more steps remain, and
 * RT_E_FENCED if the log was wiped or repaired. Any result but RT_E_AGAIN frees the run. */
rt_err ps_sweep_step(struct ps_sweep_run *run);
void ps_sweep_run_done(struct ps_sweep_run *run);

/* ---- the store's side (sweep_rows.c) ---- */
/* Durably records in the shard's state that the sweep has begun (`begun`), and up to which offset
 * records may from now on be missing from the log (`reach`). */
rt_err ps_sweep_rows_begin(struct ps_sweep_run *run);
/* Records that the sweep is complete, by raising `applied` in the shard's state. */
rt_err ps_sweep_rows_end(struct ps_sweep_run *run);

struct ps_sweep_window;
/* Opens a window: a span of offsets whose records are rewritten in one step. The window ends at
 * `upto`, and *out_from is set to its first offset. */
rt_err ps_sweep_window_open(
	struct ps_sweep_run *run, uint64_t upto, uint64_t *out_from, struct ps_sweep_window **out);
/* Adds an edit to the window. Edits must come in ascending order of offsets. `replacement` is the
 * rewritten record, or empty for PS_SWEEP_REMOVES. */
rt_err ps_sweep_window_edit(struct ps_sweep_window *window, const struct ps_sweep_edit *edit,
	struct rt_bytes replacement);
/* Applies the window's edits atomically if err is RT_OK, and frees the window (see
 * ps_sweep_window_open). Returns the first error. */
rt_err ps_sweep_window_close(struct ps_sweep_window *window, rt_err err);

#endif
