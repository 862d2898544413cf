/*
 * process_rewind.h - rewinds the progress of process managers in a restore.
 *
 * A struct tr_order is a command that a process manager has sent for an event. A restore may
 * include an event but leave out its commands, which then have to be sent again. So the progress
 * stored in the meta log (actors/system/progress.proto) is rewound: in each shard to before the
 * first such event, and never beyond the end of the cut (cut.h). Such an event also no longer
 * counts as finished ahead of the checkpoint (Finished in actors/system/consumer_table.proto).
 */
#ifndef CMD_TROUPE_BACKUP_PROCESS_REWIND_H
#define CMD_TROUPE_BACKUP_PROCESS_REWIND_H

#include "actors/consumer/process/processes.h"
#include "cmd/troupe/backup/restore_point.h"
#include "runtime/base/arena.h"

struct tr_order {
	/* The event that caused the command, and the process manager that sent the command. */
	struct ac_process_step event;
	/* orders the commands that one event caused, in the order in which they were sent */
	uint32_t number;
	uint32_t shard; /* the shard that holds the command's record */
	uint64_t offset, time_ms;
};

struct tr_orders {
	const uint64_t *ends; /* for each shard, the last offset that the restore keeps; borrowed */
	uint32_t shard_count;
	struct tr_order *at;
	size_t count, cap;
};

/* Fills *out from a record. Returns false unless the record is a process manager's command. */
bool tr_order_of(const struct tr_stored *stored, struct tr_order *out);
void tr_orders_add(struct tr_orders *orders, const struct tr_order *order);
/* Adds each saga run whose triggering event is restored, but whose stored state the record `stored`
 * changes after the restore point. Such a run is treated as if the restore had left out the last
 * command for its event, so that the process manager's stored progress is rewound; that progress
 * may have moved past the event since. */
void tr_orders_add_runs(struct tr_orders *orders, const struct tr_stored *stored);
/* Sorts the commands. Call it before any of the lookups below. */
void tr_orders_sort(struct tr_orders *orders);
void tr_orders_done(struct tr_orders *orders);

/* These iterate over the commands that were sent for the same event before `order`: start at
 * tr_orders_first, and advance the pointer while tr_orders_precedes returns true. */
const struct tr_order *tr_orders_first(
	const struct tr_orders *orders, const struct tr_order *order);
bool tr_orders_precedes(
	const struct tr_orders *orders, const struct tr_order *other, const struct tr_order *order);

/* Returns the bytes to restore for a record of the meta log: the record itself, or a copy in the
 * arena with the process managers' progress rewound. Pass NULL for `orders` if it is unknown which
 * commands the record depends on; the record then advances no process manager at all. */
struct rt_bytes tr_orders_rewind_progress(
	const struct tr_orders *orders, const struct tr_stored *stored, struct rt_arena *arena);

#endif
