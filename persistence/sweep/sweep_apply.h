/*
 * sweep_apply.h - applies a shard's sweeps to the store, one window of offsets at a time. Private to
 * this module.
 *
 * The windows go from the newest records to the oldest. A reader that the sweep overtakes therefore
 * sees the beginning of a deleted entity's history, and never only its middle.
 *
 * Threads: one thread that may block.
 * Failure: applying a sweep twice does no harm, so after an error or a crash it starts again.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_APPLY_H
#define PERSISTENCE_SWEEP_SWEEP_APPLY_H

#include "persistence/db.h"
#include "persistence/sweep/patch.h"
#include "persistence/sweep/sweep_range.h"

/* One sweep that is being applied. Zeroed with `store` and `shard` set, it has not begun. */
struct ps_sweep_run {
	struct ps_store *store;
	uint32_t shard, wipes, replacements;
	uint64_t sweep; /* 0 before the first step */
	struct ps_sweep_part {
		uint64_t offset, from, upto;
	} * parts; /* the ranges that are left, ascending */
	size_t count, cap;
	struct ps_patches patches;  /* those since the sweep before */
	uint64_t below;             /* the records from this offset on are done */
	uint64_t reach;             /* the highest offset that the sweep describes */
	uint64_t examined, removed; /* records so far */
	struct rt_errinfo info;
};

/* Returns true if the shard has a sweep to apply, and has indexed all of it. */
bool ps_sweep_is_due(const struct ps_store *store, uint32_t shard);
/* Does the next piece of work for a shard that is due. Returns RT_E_AGAIN while the sweep has more,
 * and RT_E_FENCED if the log was wiped or repaired. After any other result than RT_E_AGAIN the run is freed. */
RT_NODISCARD rt_err ps_sweep_step(struct ps_sweep_run *run);
void ps_sweep_run_done(struct ps_sweep_run *run);

/* ---- the store's side (sweep_rows.c) ---- */
/* Durably raises the shard's `begun` and `reach` to those of the run. */
RT_NODISCARD rt_err ps_sweep_rows_begin(struct ps_sweep_run *run);
/* Raises the shard's `applied` to the run's sweep. */
RT_NODISCARD rt_err ps_sweep_rows_end(struct ps_sweep_run *run);

struct ps_sweep_window;
/* Opens a window that ends at `upto`, and sets *out_from to its first offset. */
RT_NODISCARD rt_err ps_sweep_window_open(
	struct ps_sweep_run *run, uint64_t upto, uint64_t *out_from, struct ps_sweep_window **out);
/* Takes the window's edits in the order of their offsets. `replacement` is empty for
 * PS_SWEEP_REMOVES. */
RT_NODISCARD rt_err ps_sweep_window_edit(struct ps_sweep_window *window,
	const struct ps_sweep_edit *edit, struct rt_bytes replacement);
/* Frees the window. If err is RT_OK it first changes the log, atomically. Returns the first error. */
RT_NODISCARD rt_err ps_sweep_window_close(struct ps_sweep_window *window, rt_err err);

#endif
