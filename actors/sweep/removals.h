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
	struct ps_pid_table horizons;      /* by loss and type */
	bool has_moved;                    /* a horizon is new or higher */
	struct pr_buffer entry;            /* the fields of the next Entry, but for these two */
	struct pr_buffer deleted, offsets; /* their packed items */
	struct rt_byte_list rows;          /* the `timers` of records for the shard's log */
	size_t bytes;                      /* of the entries that have ended */
	uint32_t owner_count;              /* deleted entities that are noted as owners */
	struct ps_pid_table notes;         /* struct ac_removal_note */
};

/* A row for a table of the meta group. */
struct ac_removal_note {
	struct rt_bytes key;
	const char *table;
	struct pr_buffer value; /* empty for the time at which the row is stored */
};

/* Reads the shard's horizons. Blocks on the disk. */
RT_NODISCARD rt_err ac_removals_load(struct ac_plan *plan);
void ac_removals_done(struct ac_removals *removals);

/* Notes that the sweep removes or changes data of the entity's type, by which projections that were not
 * told are found. */
void ac_removals_note_type(struct ac_plan *plan, struct rt_bytes pid, bool changed);
/* Notes a deleted entity whose fields in other entities are to be erased, if there can be any. Pass the
 * tombstones in order. Returns true while the tombstone is needed for that. */
bool ac_removals_note_owner(struct ac_plan *plan, uint64_t offset, struct rt_bytes pid);
/* Notes that the record's events go. `is_history` if the tombstone that follows them stays. */
void ac_removals_add_events(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record, bool is_history);
/* Notes whose the tombstone at this offset is, as its history goes. */
void ac_removals_add_owners(struct ac_plan *plan, uint64_t offset, struct rt_bytes owners);
/* Notes that a patch goes. Returns false if it has to wait for the next sweep. */
bool ac_removals_add_patch(struct ac_plan *plan, uint64_t offset, const struct ps_record *record);
/* Completes plan->removals.rows. */
void ac_removals_conclude(struct ac_plan *plan);

#endif
