/*
 * open_locks.h - keeps the transactions that are open at the restore point from storing values that
 * were erased after it.
 *
 * The commands of later parts have no marks, so an undecided transaction is given up. One that has
 * committed must complete, so the erasures are repeated in the records that its locks hold.
 */
#ifndef CMD_TROUPE_BACKUP_OPEN_LOCKS_H
#define CMD_TROUPE_BACKUP_OPEN_LOCKS_H

#include "cmd/troupe/backup/held_timers.h"

/* Adds the changed locks to held->rows, before tr_held_timers_conclude. `ends` has the last restored
 * offset of each shard. An entity that cannot be changed is named on standard error. */
RT_NODISCARD rt_err tr_open_locks_erase(struct tr_held_timers *held, struct ps_backup *backup,
	const uint64_t *ends, struct rt_errinfo *info);

#endif
