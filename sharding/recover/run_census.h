/*
 * run_census.h - scans all shards' logs for a recovery, to find the latest rows of each run
 * (actors/system/run_rows.h). The index cannot be used, because it lacks the newest records.
 *
 * Memory: about 150 bytes for each run that has rows, for each watch, and for each run that was
 *         cleared after its shard first referred to a lost record. The rows themselves are read
 *         again when needed.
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
	uint64_t after; /* the sequence number after which the wait began to look for its event */
	/* The wait is pending, and a Watch row (run_rows.h) must exist to wake it. Each watch of a
	 * wait has a serial number, and the needed one has the number `round`. */
	bool needs_watch;
};

struct sh_census_run {
	struct rt_bytes key; /* see sh_census_find */
	/* `head` is the location of the run's last main row (Head, run_rows.h), and `journal` that
	 * of its last Head row that lists operations. A location is a ps_ticket: a record's offset,
	 * and a row's index in that record. */
	uint64_t head, journal;
	/* By operation index: the location (as above) of the operation's row, or 0. */
	uint64_t *ops;
	uint32_t op_count, op_cap;
	struct sh_census_wait *waits;
	uint32_t wait_count, wait_cap;
	/* the run's command numbers, which are part of the command ids, are all below this value */
	uint32_t slots;
	/* offset of the last record that set or deleted one of the run's stored rows */
	uint64_t written;
	bool has_ended, is_cleared;
	/* a sweep's record has cleared the run, and the sweep may have removed the run's last
	 * rows */
	bool is_swept;
	/* Older workers do not record at which offsets a run's transactions and effects were
	 * written. If the run has any, this is the earliest of the times at which the recovered
	 * logs of their target shards end; later writes may be lost. Otherwise 0. */
	uint64_t blind_ms;
	/* the run ended near or after blind_ms, so its transactions or effects may be lost */
	bool is_doubtful;
	/* its entity, or a target of its operations, was erased after the restore point */
	bool is_erased;

	/* Set by the caller. `unjournaled` lists the commands that survive in their targets' logs
	 * although the run's stored operations for them are lost (Head.unjournaled). Each command
	 * id encodes how many recoveries came before it; `history` is that number for these
	 * commands. */
	struct pr_buffer unjournaled;
	uint32_t history;
	/* Set by the caller: a transaction of the run is only partly in the surviving logs, because
	 * an earlier part was lost. */
	bool is_torn;
};

/* The state of one process manager in one shard. */
struct sh_census_partition {
	struct rt_bytes key; /* see sh_census_partition */
	char name[AC_PROCESS_NAME_MAX + 1];
	uint32_t shard;
	/* the process manager's stored checkpoint in this shard; NULL until its row has been
	 * read */
	Troupe__Rows__Checkpoint *checkpoint;

	/* The caller sets the remaining fields. */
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
	/* For each other shard: the offset of this shard's first record whose cause is a lost
	 * record of that other shard, or 0. NULL if no record of this shard has a lost cause. */
	uint64_t *lost_from;
	/* time of the log's last command, if other replicas may have had later records; otherwise
	 * UINT64_MAX */
	uint64_t end_ms;
	/* The offset ranges of the shard's sweeps. The first `ended` belong to completed sweeps. */
	struct ps_sweep_record *ranges;
	uint32_t range_count, range_cap, ended;
	bool is_damaged; /* the log could not be read to the end, so the shard's rows are unknown */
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

rt_err sh_census_take(struct sh_census *census, struct rt_errinfo *info);
void sh_census_done(struct sh_census *census);

/* Returns the run for this trigger event. If there is none, adds one if `adds` is set, and
 * otherwise returns NULL. Adding a run invalidates pointers to the other runs. */
struct sh_census_run *sh_census_find(
	struct sh_census *census, const struct ac_process_step *trigger, bool adds);
struct ac_process_step sh_census_trigger(const struct sh_census_run *run);
/* Returns the process manager with this key in the shard, or NULL if it has no checkpoint there. */
struct sh_census_partition *sh_census_partition(
	const struct sh_census *census, uint32_t key, uint32_t shard);
/* Returns true if a sweep has declared the row at this location (ps_ticket) obsolete, because a
 * later record had replaced or deleted it. A backup or a replica may still have such a row, but
 * lack that later record. */
bool sh_census_is_swept(const struct sh_census *census, uint32_t shard, uint64_t ticket);
/* Passes each decodable record of a shard to `visit`. Stops at corruption, and sets is_damaged. */
typedef void sh_census_visit_fn(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record);
rt_err sh_census_read(struct sh_census *census, uint32_t shard, sh_census_visit_fn *visit,
	void *arg, struct rt_errinfo *info);

#endif
