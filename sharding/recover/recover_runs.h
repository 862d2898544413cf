/*
 * recover_runs.h - repairs the stored rows of runs, so that they agree with what a recovery or a
 * restore kept of the other shards. It only appends rows; actors/consumer/runs/redo.c acts on them.
 *
 *   what the logs show                         what is written
 *   a command or an awaited event is lost      Op.lost; the run is reopened, even if cleared
 *   a command survives, but its Op is lost     Head.unjournaled, which the replay must match
 *   a transaction has lost an earlier part     the run is held: a retry would repeat later parts
 *   a wait has lost its watch                  the run wakes, and sets the watch again
 *   a watch has lost its wait                  the watch is cleared
 *   a run's operations may hold values that    the run is held, or cleared if it has ended
 *     were erased after the restore point
 *
 * A restore is causally consistent, so only the last three can happen there.
 */
#ifndef SHARDING_RECOVER_RECOVER_RUNS_H
#define SHARDING_RECOVER_RECOVER_RUNS_H

#include "runtime/base/array.h"
#include "sharding/recover/recover_positions.h"

struct sh_recovered_runs { /* how many runs were repaired in each way */
	uint64_t reopened, unjournaled, held;
};

struct sh_runs_recovery {
	/* The caller sets the fields from `store` to `arg`, and zeroes the others. */
	struct ps_store *store;
	/* Receives the shards' checkpoints, and every process manager that has rows in a shard. */
	struct sh_positions *positions;
	/* Returns true if the entity was erased after the restore point. May be NULL. */
	bool (*is_erased)(void *arg, struct rt_bytes pid);
	void *arg;

	/* Out: for each shard, the repaired rows that store the state of runs. Such rows use the
	 * format of timers, so each item is the `timers` field of one record to append under
	 * AC_RUNS_PID. */
	struct rt_byte_list *rows;
	uint32_t record_count;
	struct sh_recovered_runs counts;
};

rt_err sh_runs_recover(struct sh_runs_recovery *recovery, struct rt_errinfo *info);
void sh_runs_recovery_done(struct sh_runs_recovery *recovery);

#endif
