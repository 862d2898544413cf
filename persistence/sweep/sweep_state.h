/*
 * sweep_state.h - the store's state of one shard's sweeps (sweep.h). Private to this module.
 *
 * The state is one row in the index's column family. So on disk it reflects at least the records
 * that are indexed, and wiping the shard's log erases it.
 *
 * Threads: the shard's thread raises `newest`, `needed` and `patched` as it hands committed records
 *          to the store. The other fields change under the lock `indexing`. Any thread may read.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_STATE_H
#define PERSISTENCE_SWEEP_SWEEP_STATE_H

#include <stdatomic.h>

#include "persistence/record.h"

enum ps_residue {
	/* removed data remains in the journal, and in the RocksDB files that store timers */
	PS_RESIDUE_TIMERS = 1,
	/* removed data also remains in the files of the index, the tags and the snapshots */
	PS_RESIDUE_EVENTS = 2
};

struct ps_sweep_state {
	/* Log offsets: of the newest committed sweep, of the last applied sweep, of a sweep without
	 * which this log is inconsistent, and of the newest patch. See struct ps_sweep_status. */
	_Atomic uint64_t newest, applied, needed, patched;
	/* the newest sweep that this replica has begun to apply, as the offset of the sweep's last
	 * record */
	_Atomic uint64_t begun;
	/* Up to this offset, a gap in the log means that a sweep has removed the record. */
	_Atomic uint64_t reach;
	/* Nonzero if an index rebuild could not read the log, and so had to guess `begun` and
	 * `needed`: the guessed offset. Both are corrected once the log is indexed that far. */
	_Atomic uint64_t guessed;
	_Atomic uint64_t residue; /* bits of enum ps_residue: where removed data remains */
	_Atomic bool is_current;  /* see ps_sweep_set_current */
	_Atomic bool unsaved;     /* `newest`, `needed` or `patched` changed since the last save */
	/* Counts the command ids that sweeps have removed since the node started, but that the
	 * packed lists of id_list.h still hold. */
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

/* Returns the sweep that a replica which copies this log must apply to be consistent. That replica
 * gets placeholders instead of removed records, and their field needs_sweep names this sweep. */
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
