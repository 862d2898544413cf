/*
 * standby.h - a store that receives committed records for as long as it is open, without a node. It
 * checkpoints, merges, indexes and sweeps as a replica does.
 *
 * Threads: one thread calls; the store has its usual background threads.
 * Failure: after an error, close the store. The next open goes on from what was synced.
 */
#ifndef PERSISTENCE_STANDBY_H
#define PERSISTENCE_STANDBY_H

#include "persistence/bulk_load.h"

/* A standby's directory in the data directory, and the file there that describes it. */
#define PS_STANDBY_DIR   "standby"
#define PS_STANDBY_STATE PS_STANDBY_DIR "/state.json"

struct ps_standby {
	struct ps_store *store; /* NULL while it is closed */
	struct ps_bulk_load *load;
	struct ps_checkpointer *threads;
	uint64_t saved_records;
};

/* Opens the store in `dir`, or creates it. */
rt_err ps_standby_open(
	struct ps_standby *standby, const char *dir, uint32_t shard_count, struct rt_errinfo *info);
void ps_standby_close(struct ps_standby *standby);
/* Appends a copy of the record. Waits while the checkpoints are behind. */
rt_err ps_standby_add(struct ps_standby *standby, uint32_t shard, struct rt_bytes record,
	struct rt_errinfo *info);
/* Syncs and indexes the records, which lets the sweeps among them begin. Call it now and then even
 * if there are none. */
rt_err ps_standby_commit(struct ps_standby *standby, struct rt_errinfo *info);
/* Returns true if the files still have data that a committed patch or sweep removes. */
bool ps_standby_is_sweeping(const struct ps_standby *standby);
/* Copies a closed store into the directory `to`. Table files never change, so they are linked where
 * the file system allows. */
rt_err ps_standby_clone(const char *dir, const char *to, struct rt_errinfo *info);

#endif
