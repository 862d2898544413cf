/*
 * recover_runs.h - makes the rows of runs agree with what a recovery or a restore has kept of the other
 * shards. It only appends rows; actors/consumer/runs/redo.c acts on them.
 *
 *   what the logs show                              what is written
 *   a command or an awaited event is lost           Op.lost, and the run is open again, even if it was cleared
 *   a command survives, but not its journal entry   Head.unjournaled, which the replay has to match
 *   a part of a transaction has lost an earlier one the run is held, since a repeat would double that part
 *   a wait has lost its watch                       the run wakes, and watches again
 *   a watch has lost its wait                       the watch is cleared
 *   a journal may hold values that were erased      the run is held, or cleared if it has ended
 *     after the restore point
 *
 * A restore is causally consistent, so only the last three can happen there.
 */
#ifndef SHARDING_RECOVER_RECOVER_RUNS_H
#define SHARDING_RECOVER_RECOVER_RUNS_H

#include "runtime/base/array.h"
#include "sharding/recover/recover_positions.h"

struct sh_recovered_runs { /* numbers of runs */
	uint64_t reopened, unjournaled, held;
};

struct sh_runs_recovery {
	/* The caller sets these fields, and zeroes the others. */
	struct ps_store *store;
	struct sh_positions
		*positions; /* gets the checkpoints, and every process manager with rows */
	/* Returns true if a restore erases the entity's events although its point is older. May be NULL. */
	bool (*is_erased)(void *arg, struct rt_bytes pid);
	void *arg;

	/* For each shard, the `timers` of the records of AC_RUNS_PID that are to be appended. */
	struct rt_byte_list *rows;
	uint32_t record_count;
	struct sh_recovered_runs counts;
};

RT_NODISCARD rt_err sh_runs_recover(struct sh_runs_recovery *recovery, struct rt_errinfo *info);
void sh_runs_recovery_done(struct sh_runs_recovery *recovery);

#endif
