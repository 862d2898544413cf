/*
 * timer_write.h - turns the timers of committed records into RocksDB rows. Private to this module.
 *
 * Order:   a shard's records must be passed in offset order. Repeating the work from any earlier
 *          record, as after a crash, gives the same rows.
 * Threads: one thread at a time for each store.
 */
#ifndef PERSISTENCE_TIMER_WRITE_H
#define PERSISTENCE_TIMER_WRITE_H

#include "persistence/chunk.h"

/* Of those records that have timers. A failure fails the store. */
RT_NODISCARD rt_err ps_timers_write(struct ps_store *store, const struct ps_staged *const *records,
	size_t count, struct rt_errinfo *info);
/* For a store of an earlier format: makes the rows of all records up to the index watermarks, and
 * flushes them. Its node may have followed a leader that knew timers. */
RT_NODISCARD rt_err ps_timers_find(struct ps_store *store, struct rt_errinfo *info);

#endif
