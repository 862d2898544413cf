/*
 * sweeper.h - the thread that applies sweeps (sweep_apply.h), and then purges the removed data from
 * all files. Private to this module.
 *
 * A sweep rewrites the log's table files itself. But old bytes remain in the journal's segments and
 * in the files of the derived families, so a purge replaces the segments and fully compacts those
 * families. One purge serves all the shards that were swept shortly before.
 *
 * Threads: the sweeper works at most a tenth of the time while the store is busy (sweep_pace.h),
 *          unless a shard cannot be served without its sweep.
 * Failure: on a full disk or at a damaged block the work is retried later. ps_store_stats reports
 *          the reason.
 */
#ifndef PERSISTENCE_SWEEP_SWEEPER_H
#define PERSISTENCE_SWEEP_SWEEPER_H

#include "persistence/db.h"

struct ps_sweeper;
/* Returns NULL if the thread cannot be started. The checkpointer must be running. */
struct ps_sweeper *ps_sweeper_start(struct ps_store *store);
void ps_sweeper_stop(struct ps_sweeper *sweeper); /* NULL is a no-op */

#endif
