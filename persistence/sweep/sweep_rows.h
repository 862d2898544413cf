/*
 * sweep_rows.h - the row in which RocksDB keeps a shard's struct ps_sweep_state. Private to this
 * module. The same source file implements the store's side of sweep_apply.h.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_ROWS_H
#define PERSISTENCE_SWEEP_SWEEP_ROWS_H

#include "persistence/db.h"

/* Loads the shard's sweep state from its row, while the store is being opened. */
rt_err ps_sweep_rows_load(struct ps_store *store, uint32_t shard, struct rt_errinfo *info);
/* Writes the sweep state to the index family's memtable. The caller holds the lock `indexing`. */
rt_err ps_sweep_rows_save(struct ps_store *store, uint32_t shard, struct rt_errinfo *info);

#endif
