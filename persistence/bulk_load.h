/*
 * bulk_load.h - fills a new store with committed records without running a node, as a restore from
 * a backup does.
 *
 * Threads: one thread. The store must have no writer thread.
 * Memory:  a few MiB of records are buffered at a time, however many are loaded.
 */
#ifndef PERSISTENCE_BULK_LOAD_H
#define PERSISTENCE_BULK_LOAD_H

#include "persistence/store.h"

struct ps_bulk_load;

/* Starts a bulk load into a store, which is borrowed. It must have been opened with
 * ps_store_options.leave_tail. The records are indexed the next time it is opened without that
 * option. `checkpoints` is false if the store has a checkpointer thread. */
struct ps_bulk_load *ps_bulk_load_new(struct ps_store *store, bool checkpoints);
/* Returns the offset of the log's last record, buffered or not. */
uint64_t ps_bulk_load_last(const struct ps_bulk_load *fill, uint32_t log);
void ps_bulk_load_free(struct ps_bulk_load *fill); /* does nothing if the pointer is NULL */
/* Appends a copy of the record to the given log. */
rt_err ps_bulk_load_add(
	struct ps_bulk_load *fill, uint32_t log, struct rt_bytes record, struct rt_errinfo *info);
/* Writes and syncs all records added so far, so that they are readable and durable. */
rt_err ps_bulk_load_flush(struct ps_bulk_load *fill, struct rt_errinfo *info);

#endif
