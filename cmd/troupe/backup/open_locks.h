/*
 * open_locks.h - keeps the transactions that are open at the restore point from storing values that
 * were erased after that point.
 *
 * An undecided transaction is aborted, because personal fields are not marked in the commands that
 * it has yet to run. A committed transaction must complete, so the erasures are repeated in its
 * prepared records: those that wait in the locks of its entities.
 */
#ifndef CMD_TROUPE_BACKUP_OPEN_LOCKS_H
#define CMD_TROUPE_BACKUP_OPEN_LOCKS_H

#include "cmd/troupe/backup/held_timers.h"

/* Does nothing unless an erasure follows the restore point or an open lock. Then aborts the
 * undecided transactions, and repeats the erasures in the prepared records of the committed ones,
 * by adding replacements for their lock rows to held->rows. Call it before tr_held_timers_conclude.
 * `ends` has the last restored offset of each shard. Warns on standard error of each entity that
 * cannot be changed. */
rt_err tr_open_locks_erase(struct tr_held_timers *held, struct ps_backup *backup,
	const uint64_t *ends, struct rt_errinfo *info);

#endif
