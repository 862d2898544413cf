/*
 * sweep_state.h - the store's state of one shard's sweeps (sweep.h). Private to this module.
 *
 * The state is one row in the index family. So on disk it is never behind the index watermark, and
 * a wipe erases it.
 *
 * Threads: the shard's thread raises `newest`, `needed` and `patched` as it stages records. The
 *          other fields change under the lock `indexing`. Any thread may read.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_STATE_H
#define PERSISTENCE_SWEEP_SWEEP_STATE_H

#include <stdatomic.h>

#include "persistence/record.h"

enum ps_residue {
	PS_RESIDUE_TIMERS = 1, /* removed data remains in the journal and the timers' family */
	PS_RESIDUE_EVENTS = 2  /* it also remains in the index, the tags and the snapshots */
};

struct ps_sweep_state {
	_Atomic uint64_t newest, applied, needed, patched; /* as in struct ps_sweep_status */
	_Atomic uint64_t begun; /* the newest sweep that has begun to be applied */
	/* Up to this offset a row that is missing from the log is a removed record. */
	_Atomic uint64_t reach;
	/* The value that a rebuild guessed for `begun` and `needed` of an unreadable log, or 0. */
	_Atomic uint64_t guessed;
	_Atomic uint64_t residue; /* a set of enum ps_residue */
	_Atomic bool is_current;  /* see ps_sweep_set_current */
	_Atomic bool unsaved;     /* `newest`, `needed` or `patched` is ahead of the row */
	/* Counts the command ids removed since the start that are still in the lists of
	 * id_list.h. */
	_Atomic uint64_t stale_ids;
};

/* Updates the sweep state for a committed record. */
static inline void ps_sweep_state_note(
	struct ps_sweep_state *state, uint64_t offset, const struct ps_record *record)
{
	if (record->needs_sweep > atomic_load_explicit(&state->needed, memory_order_relaxed)) {
		state->needed = record->needs_sweep;
		state->unsaved = true;
	}
	if (record->kind == PS_KIND_SWEEP_END && offset > state->newest) {
		state->newest = offset;
		state->unsaved = true;
	}
	if (record->kind == PS_KIND_PATCH && offset > state->patched) {
		state->patched = offset;
		state->unsaved = true;
	}
}

/* Returns the sweep that a copy of this log must apply: the needs_sweep of its placeholders. */
static inline uint64_t ps_sweep_state_source(const struct ps_sweep_state *state)
{
	const uint64_t begun = state->begun, needed = state->needed;
	return begun > needed ? begun : needed;
}

static inline void ps_sweep_state_reset(struct ps_sweep_state *state)
{
	state->reach = state->begun = state->needed = state->newest = state->applied = 0;
	state->patched = state->residue = state->guessed = 0;
	state->unsaved = false;
}

#endif
