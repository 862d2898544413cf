/*
 * held_timers.h - suspends ("holds") the restored timers, effects and schedules of entities that
 * were erased after the restore point. They had ended by the time the erasure completed, but after
 * the restore they would send the erased values.
 *
 * A held timer fails until an operator releases it, an effect is parked, and a schedule is paused.
 */
#ifndef CMD_TROUPE_BACKUP_HELD_TIMERS_H
#define CMD_TROUPE_BACKUP_HELD_TIMERS_H

#include "cmd/troupe/backup/erasures.h"
#include "persistence/together.h"

struct tr_held_timers {
	struct tr_erasures *erasures;
	/* The pending timers of erased entities, and the locks of transactions, which are stored as
	 * timer rows too. */
	struct ps_pid_table pending;
	/* For each shard, the encoded timer rows, marked as suspended, that the restore must append
	 * to the shard's log. */
	struct rt_byte_list *rows;
	uint64_t count;
};

struct tr_open_lock {
	struct ps_timer row;
	/* The record that the entity writes if the transaction commits. Its offset here is that of
	 * the lock. */
	struct tr_stored prepared;
	struct ps_together together;
};

void tr_held_timers_init(struct tr_held_timers *held, struct tr_erasures *erasures);
void tr_held_timers_done(struct tr_held_timers *held);
/* Tracks the timer rows that a record sets or clears. Call it for each restored record. */
void tr_held_timers_take(struct tr_held_timers *held, const struct tr_stored *stored);
/* Collects in held->rows the timers that the restore must suspend, and sets held->count. `ends` has
 * the last restored offset of each shard. */
void tr_held_timers_conclude(struct tr_held_timers *held, const uint64_t *ends);
/* Appends to `out` the timers of a record that will be written only after the restore. A timer that
 * may contain values erased after the restore point is marked as suspended, so that it waits for an
 * operator to release it. */
void tr_held_timers_hold(struct tr_held_timers *held, const struct ps_record *record,
	const uint64_t *ends, struct pr_buffer *out);
/* Iterates over the transaction locks that are open at the restore point. Finds none unless
 * something was erased or deleted. */
bool tr_held_timers_next_lock(
	const struct tr_held_timers *held, size_t *cursor, struct tr_open_lock *out);
/* Adds a timer row to held->rows unchanged. */
void tr_held_timers_put(struct tr_held_timers *held, uint32_t shard, struct ps_timer row);

#endif
