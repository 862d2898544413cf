/*
 * run_census.h - reads all shards' logs for a recovery, and notes which rows of runs they end with
 * (actors/system/run_rows.h). The index is of no use here: it lacks the logs' tails.
 *
 * Memory: about 150 bytes for each run that has rows, for each watch, and for each run that was cleared
 *         after its shard first named a lost record. The rows themselves are read again when needed.
 */
#ifndef SHARDING_RECOVER_RUN_CENSUS_H
#define SHARDING_RECOVER_RUN_CENSUS_H

#include "actors/consumer/process/job.h"
#include "actors/system/stored_run.h"
#include "persistence/pid_table.h"
#include "persistence/sweep/sweep_range.h"
#include "sharding/recover/recover_positions.h"

struct sh_census_wait {
	uint32_t op, round;
	uint64_t after;   /* as the wait's oldest row has it */
	bool needs_watch; /* it relies on the watch of this round */
};

struct sh_census_run {
	struct rt_bytes key;    /* see sh_census_find */
	uint64_t head, journal; /* tickets of its last Head, and of the last one with operations */
	uint64_t *ops;          /* tickets of its Op rows by index, or 0 */
	uint32_t op_count, op_cap;
	struct sh_census_wait *waits;
	uint32_t wait_count, wait_cap;
	uint32_t slots;   /* its commands have the numbers below this one */
	uint64_t written; /* offset of the last record that set or cleared one of its rows */
	bool has_ended, is_cleared;
	bool is_swept; /* a sweep has found it cleared, and may have removed its last rows */
	/* The position of a transaction or an effect that an older worker has sent is not recorded. If the run has one,
	 * `blind_ms` is the earliest time at which the log of a target ends, and otherwise 0. */
	uint64_t blind_ms;
	bool is_doubtful; /* it has ended about then, or later */
	bool is_erased; /* its entity, or one that it has addressed, was erased after the restore point */

	/* The caller's: what Head.unjournaled is to get, and the history in those commands' ids. */
	struct pr_buffer unjournaled;
	uint32_t history;
	bool is_torn; /* the caller's too: a part of one of its transactions has lost an earlier part */
};

/* A process manager in one shard. */
struct sh_census_partition {
	struct rt_bytes key; /* see sh_census_partition */
	char name[AC_PROCESS_NAME_MAX + 1];
	uint32_t shard;
	Troupe__Rows__Checkpoint *checkpoint; /* NULL until a row has been read */

	/* The caller's. */
	uint64_t finished; /* all runs up to this offset have ended */
	bool is_changed;
};

struct sh_census_watch {
	struct rt_bytes key; /* the row's persistence id, a NUL, and its name */
	uint32_t shard;
	uint64_t ticket;
	struct ac_process_step trigger;
	uint32_t op, round;
};

struct sh_census_shard {
	/* For each other shard: the first record here that rests on a lost record there, or 0. NULL if
	 * there is none at all. */
	uint64_t *lost_from;
	uint64_t end_ms; /* the time of its last command, if it may lag; otherwise UINT64_MAX */
	/* The ranges of its sweeps. Those before `ended` belong to complete ones. */
	struct ps_sweep_record *ranges;
	uint32_t range_count, range_cap, ended;
	bool is_damaged; /* its log could not be read to the end, so nothing is known of its rows */
};

struct sh_census {
	/* The caller sets these fields, and zeroes the others. */
	struct ps_store *store;
	const struct sh_positions *positions;
	bool (*is_erased)(void *arg, struct rt_bytes pid); /* may be NULL */
	void *arg;

	struct ps_pid_table runs, partitions, watches;
	struct sh_census_shard *shards;
};

RT_NODISCARD rt_err sh_census_take(struct sh_census *census, struct rt_errinfo *info);
void sh_census_done(struct sh_census *census);

/* Returns the run of this trigger. If it has none: a new one with `adds`, and otherwise NULL. Adding
 * moves the others. */
struct sh_census_run *sh_census_find(
	struct sh_census *census, const struct ac_process_step *trigger, bool adds);
struct ac_process_step sh_census_trigger(const struct sh_census_run *run);
/* Returns the process manager with this key in the shard, or NULL if it has no checkpoint there. */
struct sh_census_partition *sh_census_partition(
	const struct sh_census *census, uint32_t key, uint32_t shard);
/* Returns true if a sweep has found the row with this ticket replaced or cleared. A backup or a replica
 * may still have such a row, and lack the record that cleared it. */
bool sh_census_is_swept(const struct sh_census *census, uint32_t shard, uint64_t ticket);
/* Passes each record of a shard that can be decoded to `visit`. Damage ends that, and marks the shard. */
typedef void sh_census_visit_fn(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record);
RT_NODISCARD rt_err sh_census_read(struct sh_census *census, uint32_t shard,
	sh_census_visit_fn *visit, void *arg, struct rt_errinfo *info);

#endif
