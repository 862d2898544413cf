/*
 * log_rows.h - finds the end of, and erases, the part of a shard's log that is in RocksDB. Private
 * to this module.
 *
 * Durability: an erasure is not durable, and may be partial after a crash. The journal keeps the
 *             entry that caused it until ps_checkpoint_save, so the next open erases again.
 * Threads:    erase with the lock `indexing` held, or during open.
 */
#ifndef PERSISTENCE_LOG_LOG_ROWS_H
#define PERSISTENCE_LOG_LOG_ROWS_H

#include "persistence/db.h"

/* Deletes the rows from `from` up to, but not including, `end`. */
rt_err ps_rows_erase(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t end,
	struct rt_errinfo *info);
/* Deletes all log rows of the shard, and all rows that are derived from them. */
rt_err ps_rows_erase_all(struct ps_store *store, uint32_t shard, struct rt_errinfo *info);
/* Sets the shard's offsets from RocksDB alone, ignoring the journal. Used during open. */
rt_err ps_rows_load(struct ps_store *store, uint32_t shard, struct rt_errinfo *info);

#endif
