/*
 * held_timers.h - holds the timers, effects and schedules of entities that were erased after the restore
 * point. They had ended when that erasure was complete, and would now send the old values.
 *
 * A timer then fails until an operator releases it, an effect is parked, and a schedule is paused.
 */
#ifndef CMD_TROUPE_BACKUP_HELD_TIMERS_H
#define CMD_TROUPE_BACKUP_HELD_TIMERS_H

#include "cmd/troupe/backup/erasures.h"
#include "persistence/together.h"

struct tr_held_timers {
	struct tr_erasures *erasures;
	struct ps_pid_table pending; /* the rows of erased entities, and all locks */
	struct rt_byte_list *rows; /* for each shard, the `timers` of the records that hold them */
	uint64_t count;
};

struct tr_open_lock {
	struct ps_timer row;
	struct tr_stored prepared; /* with the offset of the lock */
	struct ps_together together;
};

void tr_held_timers_init(struct tr_held_timers *held, struct tr_erasures *erasures);
void tr_held_timers_done(struct tr_held_timers *held);
/* Pass each restored record. */
void tr_held_timers_take(struct tr_held_timers *held, const struct tr_stored *stored);
/* Fills in `rows` and `count`. `ends` has the last restored offset of each shard. */
void tr_held_timers_conclude(struct tr_held_timers *held, const uint64_t *ends);
/* Appends the timers of a record that is written after the restore, and holds those that need it. */
void tr_held_timers_hold(struct tr_held_timers *held, const struct ps_record *record,
	const uint64_t *ends, struct pr_buffer *out);
/* Iterates over the open locks at the restore point, if anything was ever erased or deleted. */
bool tr_held_timers_next_lock(
	const struct tr_held_timers *held, size_t *cursor, struct tr_open_lock *out);
/* Adds a row to `rows`, as it is. */
void tr_held_timers_put(struct tr_held_timers *held, uint32_t shard, struct ps_timer row);

#endif
