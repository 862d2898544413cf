/*
 * removals.h - collects what a sweep is going to remove from one shard, as rows for the log of
 * removals (actors/system/removal_log.h) and for the key-value tables in the meta group. The
 * shard's leader stores these rows before it completes the sweep, so no removal goes unlogged.
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_SWEEP_REMOVALS_H
#define ACTORS_SWEEP_REMOVALS_H

#include "actors/system/removal_log.h"
#include "persistence/pid_table.h"
#include "persistence/record.h"
#include "proto/json.h"
#include "runtime/base/array.h"

struct ac_plan;

struct ac_removals {
	/* the highest offset that sweeps have removed, for each kind of removal (Loss in
	 * removal_log.proto) and aggregate type */
	struct ps_pid_table horizons;
	/* an item of `horizons` was added or raised, so they must be stored again */
	bool has_moved;
	/* The entry of the log of removals that is being built (Entry in removal_log.proto):
	 * encoded, without the two lists below. */
	struct pr_buffer entry;
	struct pr_buffer deleted, offsets; /* packed items of Entry.deleted and Entry.offsets */
	/* The finished entries of the log of removals. They are stored as timer rows, so each is
	 * encoded as the `timers` field of a record. */
	struct rt_byte_list rows;
	size_t bytes; /* total size of the finished Entry messages in `rows` */
	/* The number of deleted entities whose personal fields in other entities' events are queued
	 * for erasure. */
	uint32_t owner_count;
	struct ps_pid_table notes; /* struct ac_removal_note */
};

/* A row that the sweep stores in a key-value table of the meta group (consumer_table.h). */
struct ac_removal_note {
	struct rt_bytes key;
	const char *table;
	struct pr_buffer value; /* if empty, the current time is stored as the value */
};

/* Reads the shard's horizons: for each aggregate type and kind of removal, the log offset and time
 * that earlier removals have reached. Blocks on the disk. */
rt_err ac_removals_load(struct ac_plan *plan);
void ac_removals_done(struct ac_removals *removals);

/* Notes that the sweep removes or changes data of the entity's type. The sweep status uses this to
 * list the projections that were not notified of the removal, and so may still hold that data. */
void ac_removals_note_type(struct ac_plan *plan, struct rt_bytes pid, bool changed);
/* Notes a deleted entity, such as a customer, if other entities can hold personal fields about it,
 * which must then be erased. Pass tombstones in offset order. Returns true while that erasure needs
 * the tombstone. */
bool ac_removals_note_owner(struct ac_plan *plan, uint64_t offset, struct rt_bytes pid);
/* Logs the removal of the record's events. `is_history` means that they are a deleted entity's. */
void ac_removals_add_events(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record, bool is_history);
/* Records in the log of removals which people (`owners`) have personal data in the tombstone at
 * this offset. This is needed because the sweep removes the history that names these people. */
void ac_removals_add_owners(struct ac_plan *plan, uint64_t offset, struct rt_bytes owners);
/* Records in the log of removals (removal_log.h) that the sweep removes this patch record. Returns
 * false if the patch must stay until the next sweep. */
bool ac_removals_add_patch(struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Completes plan->removals.rows. */
void ac_removals_conclude(struct ac_plan *plan);

#endif
