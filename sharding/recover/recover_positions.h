/*
 * recover_positions.h - preserves the positions of process managers (actors/system/progress.h) in
 * a recovery. They are stored in the meta group's log, which a recovery starts afresh.
 *
 * A position asserts that the commands for all earlier events were executed, in other shards. If
 * the recovered node's replica of such a shard lagged, it may lack those commands. So each manager
 * is rewound to the position that it had a few seconds before the last recorded progress. If a
 * position lies beyond the end of a log, that log is incomplete, and the seconds count back from
 * the log's end. A command that is sent again is deduplicated if its shard has it, and executed
 * otherwise. A manager is never rewound further than shards remember command ids, or past a sweep
 * or an earlier recovery.
 *
 * A node that was the sole voter lacks no commands. Neither does a restored backup, since the
 * restore lowers positions to match the commands that it contains. In these cases a position is
 * only clamped to the end of its log. The events that a manager has finished or skipped beyond its
 * position (the tables "finished-KEY") then stay finished too.
 *
 * A process manager with runs has its checkpoints in the shards, and needs no rewinding
 * (recover_runs.h). Its fork point is still recorded here: the offsets after which the recovered
 * logs continue with different records.
 *
 * Memory: the results are malloc'd, and sh_positions_done frees them.
 */
#ifndef SHARDING_RECOVER_RECOVER_POSITIONS_H
#define SHARDING_RECOVER_RECOVER_POSITIONS_H

#include "actors/system/consumer_table.h"
#include "actors/system/progress.h"
#include "persistence/store.h"
#include "sharding/recover/meta_log.h"

/* The margin by which managers are rewound, to cover unnoticed replica lag and clock skew. */
#define SH_POSITIONS_MARGIN_MS 5000u

struct sh_manager_position {
	struct rt_bytes pid;
	uint32_t key;      /* see ac_process_key */
	uint64_t *offsets; /* the position: one offset for each shard */
	/* the checkpoint as it was at the time to which the manager is rewound */
	uint64_t *sure;
	struct rt_byte_list skips;
	/* By shard: the row that lists the events finished beyond the checkpoint, or NULL. */
	Troupe__Consumer__Finished **finished;
	Troupe__Process__Parted **forks;
	uint32_t fork_count, fork_cap;
	/* True once a record of the meta group's log has been replayed into the checkpoint
	 * `sure`. */
	bool has_earlier;
	/* True if the process manager is registered, and has never run without the feature `runs`,
	 * nor in a worker that reads the feed itself. */
	bool is_fresh;
	/* the process manager has a checkpoint, in the entity process/NAME or in a shard's rows */
	bool has_progress;
};

struct sh_positions {
	/* In: the last offset of each shard's log; 0 if the log starts empty. */
	const uint64_t *last;
	bool replicated; /* in: other nodes may have had newer records than this node */
	/* In: how many of a shard's newest records are covered by deduplication. */
	uint64_t window;
	struct sh_manager_position *at; /* out: one position for each process manager */
	uint32_t count, cap, shard_count;
	bool has_log; /* out: this node's store holds a replica of the meta group's log */
};

/* Reads the meta group's log, and computes the position at which each process manager resumes. */
rt_err sh_positions_read(
	struct ps_store *store, struct sh_positions *positions, struct rt_errinfo *info);
void sh_positions_done(struct sh_positions *positions);

/* Returns the process manager with this key, or NULL. */
struct sh_manager_position *sh_positions_of_key(const struct sh_positions *positions, uint32_t key);
struct rt_bytes sh_positions_name(const struct sh_manager_position *position);
/* Raises the process manager's position in the shard, and adds the manager if it is unknown. */
void sh_positions_raise(
	struct sh_positions *positions, const char *name, uint32_t shard, uint64_t offset);
/* Makes the process manager with this key, if it is known, have at least `count` fork points
 * (offsets at which an earlier recovery cut the logs). Each missing one is added as a Parted event
 * with offset 0. */
void sh_positions_assume_forks(struct sh_positions *positions, uint32_t key, uint32_t count);
uint32_t sh_positions_forks_before(
	const struct sh_manager_position *position, uint32_t shard, uint64_t offset);
/* Returns the offset at which the previous recovery made the shard's log diverge from the original
 * cluster's log, or 0. */
uint64_t sh_positions_last_fork(const struct sh_positions *positions, uint32_t shard);
/* Returns true if `offset` lies past the end of the shard's log. Returns false if nothing of that
 * log survives. */
bool sh_positions_have_lost(const struct sh_positions *positions, uint32_t shard, uint64_t offset);

/* Appends records to the meta group's new log. They hold the position of the process manager at
 * this index, the events that the manager must still skip, and those that it has finished. */
void sh_positions_record(
	const struct sh_positions *positions, uint32_t index, struct sh_meta_log *log);

#endif
