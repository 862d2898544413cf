/*
 * removals.h - collects what a plan removes, as rows of the log of removals
 * (actors/system/removal_log.h) and of the meta group's tables. The leader stores them before it
 * completes the sweep, so nothing is removed without its entry.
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
	struct ps_pid_table horizons; /* how far removals have reached, by kind of loss and type */
	bool has_moved;               /* an item of `horizons` is new or higher */
	/* The Entry (removal_log.proto) that is being built: encoded, without the two lists
	 * below. */
	struct pr_buffer entry;
	struct pr_buffer deleted, offsets; /* packed items of Entry.deleted and Entry.offsets */
	/* The finished rows, each encoded as the `timers` field of a record. */
	struct rt_byte_list rows;
	size_t bytes; /* total size of the finished entries */
	/* How many deleted entities are queued for an erasure of their data in other entities. */
	uint32_t owner_count;
	struct ps_pid_table notes; /* struct ac_removal_note */
};

/* A row that the sweep stores in a key-value table of the meta group (consumer_table.h). */
struct ac_removal_note {
	struct rt_bytes key;
	const char *table;
	struct pr_buffer value; /* if empty, the current time is stored as the value */
};

/* Reads the shard's horizons: how far earlier removals have reached. Blocks on the disk. */
RT_NODISCARD rt_err ac_removals_load(struct ac_plan *plan);
void ac_removals_done(struct ac_removals *removals);

/* Notes that the sweep removes or changes data of the entity's type. The sweep status uses this to
 * list the projections that may still hold that data because they were not notified. */
void ac_removals_note_type(struct ac_plan *plan, struct rt_bytes pid, bool changed);
/* Notes a deleted entity whose personal fields in other entities must be erased, if there can be
 * any. Pass tombstones in offset order. Returns true while that erasure needs the tombstone. */
bool ac_removals_note_owner(struct ac_plan *plan, uint64_t offset, struct rt_bytes pid);
/* Logs the removal of the record's events. `is_history` means that they are a deleted entity's. */
void ac_removals_add_events(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record, bool is_history);
/* Stores in the log of removals whose personal data the tombstone at this offset holds, because the
 * history that names these people is removed. */
void ac_removals_add_owners(struct ac_plan *plan, uint64_t offset, struct rt_bytes owners);
/* Adds a patch's removal to the log of removals. Returns false if the patch must stay until the
 * next sweep. */
bool ac_removals_add_patch(struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Completes plan->removals.rows. */
void ac_removals_conclude(struct ac_plan *plan);

#endif
