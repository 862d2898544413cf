/*
 * recover_positions.h - carries the positions of process managers (actors/contract/progress.h) over
 * a recovery. They are stored in the meta group's log, which a recovery starts afresh.
 *
 * A position asserts that the commands for all earlier events were executed, in other shards. A
 * replica that lagged may lack those commands. So each manager is rewound to its position a few
 * seconds before the last recorded progress, or before the end of any log that is known to be
 * incomplete because a position lies beyond it. A command that is sent again is deduplicated if its
 * shard has it, and executed otherwise. A manager is never rewound further than shards remember
 * command ids, or past an earlier recovery.
 *
 * A sole voter lacks nothing. Neither does a restored backup, since the restore lowers positions to
 * the commands that it contains. In these cases a position is only clamped to the end of its log.
 *
 * Memory: the results are malloc'd, and sh_positions_done frees them.
 */
#ifndef SHARDING_NODE_RECOVER_POSITIONS_H
#define SHARDING_NODE_RECOVER_POSITIONS_H

#include "persistence/store.h"
#include "sharding/node/meta_log.h"

/* The margin by which managers are rewound, to cover unnoticed replica lag and clock skew. */
#define SH_POSITIONS_MARGIN_MS 5000u

struct sh_manager_position;
struct sh_positions {
	/* In: the last offset of each shard's log; 0 if the log starts empty. */
	const uint64_t *last;
	bool replicated; /* in: other nodes may have had newer records than this node */
	/* In: how many of a shard's newest records are covered by deduplication. */
	uint64_t window;
	struct sh_manager_position *at; /* out: one position for each process manager */
	uint32_t count, cap, shard_count;
};

/* Reads the meta group's log, and computes the position at which each process manager resumes. */
RT_NODISCARD rt_err sh_positions_read(
	struct ps_store *store, struct sh_positions *positions, struct rt_errinfo *info);
void sh_positions_done(struct sh_positions *positions);
/* Appends a record to the meta group's new log. It holds the position of the process manager at
 * this index, and the events that the manager must still skip. */
void sh_positions_record(
	const struct sh_positions *positions, uint32_t index, struct sh_meta_log *log);

#endif
