/*
 * recover_ages.h - how old the records of logs are, for setting process managers back
 * (recover_positions.h). Times are those in the records: of the clocks of whoever led.
 *
 * last: the end of each shard's log; 0: it begins empty.
 */
#ifndef SHARDING_NODE_RECOVER_AGES_H
#define SHARDING_NODE_RECOVER_AGES_H

#include "persistence/store.h"

/* Of the last command up to there: entries of leaders have no time, and copies of events an old one.
 * 0: there is none. */
RT_NODISCARD rt_err sh_ages_time_of(struct ps_store *store, uint32_t shard, uint64_t offset,
	uint64_t *out_ms, struct rt_errinfo *info);
/* For each shard the offset behind which events are so young that every shard has the orders for
 * them among its newest `window` records. */
RT_NODISCARD rt_err sh_ages_remembered(struct ps_store *store, const uint64_t *last,
	uint64_t window, uint64_t *out_offsets, struct rt_errinfo *info);

#endif
