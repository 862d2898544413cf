/*
 * recover_positions.h - keeps how far process managers are (actors/contract/progress.h) when a node's
 * data is recovered. It stands in the log of the meta group, which is begun anew.
 *
 * A place says that the orders for all events before it were carried out, in other shards. A replica
 * that was behind may lack them. So managers go back to where they were some seconds before their
 * last word, or before the end of a log that is known to be short since a place lies beyond it.
 * What they order again is recognised where it is, and carried out where it is not. They go back no
 * further than shards remember command ids, nor behind an earlier recovery.
 *
 * The only voter lacks nothing; nor does a restore, which lowers places itself to the orders it has.
 * There a place is only kept from lying beyond the end of its log.
 *
 * Memory: what is found is malloc'd.
 */
#ifndef SHARDING_NODE_RECOVER_POSITIONS_H
#define SHARDING_NODE_RECOVER_POSITIONS_H

#include "persistence/store.h"

/* By how much replicas may lag unnoticed, and clocks differ. */
#define SH_POSITIONS_MARGIN_MS 5000u

struct sh_manager_position;
struct sh_positions {
	const uint64_t *last; /* in: the end of each shard's log; 0: it begins empty */
	bool replicated;      /* in: other nodes may have had more */
	uint64_t window;      /* in: a repeat is recognised among so many records of a shard */
	struct sh_manager_position *at; /* one for each process manager */
	uint32_t count, cap, shard_count;
};

/* Finds where each of them is to go on. */
RT_NODISCARD rt_err sh_positions_read(
	struct ps_store *store, struct sh_positions *positions, struct rt_errinfo *info);
void sh_positions_done(struct sh_positions *positions);
/* A record of one of them for the begin of a log, with the events that it is still to skip;
 * malloc'd. */
struct rt_bytes sh_positions_record(
	const struct sh_positions *positions, uint32_t index, uint64_t term);

#endif
