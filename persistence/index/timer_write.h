/*
 * timer_write.h - turns the timers of committed records into RocksDB rows. Private to this module.
 *
 * A timer's old row is deleted when the new one is written, so resets leave no garbage, and
 * listings are accurate.
 *
 * Order:   a shard's records must be passed in offset order. Repeating the work from any earlier
 *          record, as after a crash, gives the same rows.
 * Threads: one thread at a time for each shard.
 */
#ifndef PERSISTENCE_INDEX_TIMER_WRITE_H
#define PERSISTENCE_INDEX_TIMER_WRITE_H

#include "persistence/index/chunk.h"

/* Writes the timer rows of those records that have timers. An error fails the store. */
rt_err ps_timers_write(struct ps_store *store, const struct ps_staged *const *records, size_t count,
	struct rt_errinfo *info);
/* Upgrades a store of an earlier format: builds and flushes the timer rows of all records up to the
 * index watermarks. Such a store may have records with timers, replicated from a leader of a newer
 * version. */
rt_err ps_timers_find(struct ps_store *store, struct rt_errinfo *info);

#endif
