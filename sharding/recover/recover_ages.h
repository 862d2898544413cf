/*
 * recover_ages.h - finds the age of log records, so that a recovery can rewind process managers
 * (recover_positions.h). Times are those stored in the records, by the clock of the leader that
 * wrote them.
 */
#ifndef SHARDING_RECOVER_RECOVER_AGES_H
#define SHARDING_RECOVER_RECOVER_AGES_H

#include "persistence/store.h"

/* Sets *out_ms to the time of the last command at or before offset, or to 0 if there is none. Skips
 * Raft's own entries, which have no usable time, and copied events, which have an old time. */
rt_err sh_ages_time_of(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t *out_ms,
	struct rt_errinfo *info);
/* Sets *out_ms to the time of the newest sweep in any shard's log, or to 0 if there is none. */
rt_err sh_ages_last_sweep(
	struct ps_store *store, const uint64_t *last, uint64_t *out_ms, struct rt_errinfo *info);
/* Sets out_offsets[shard] to the lowest offset to which process managers can be rewound safely: the
 * events after it are so recent that the commands they caused are still deduplicated, being among
 * each shard's newest `window` records. last[shard] is the end of the shard's log, or 0 if the log
 * starts empty. */
rt_err sh_ages_remembered(struct ps_store *store, const uint64_t *last, uint64_t window,
	uint64_t *out_offsets, struct rt_errinfo *info);

#endif
