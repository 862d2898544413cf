/*
 * sweep_rows.h - the row in which RocksDB keeps a shard's struct ps_sweep_state. Private to this
 * module. The same source file implements the store's side of sweep_apply.h.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_ROWS_H
#define PERSISTENCE_SWEEP_SWEEP_ROWS_H

#include "persistence/db.h"

/* Reads the row, during open. */
RT_NODISCARD rt_err ps_sweep_rows_load(
	struct ps_store *store, uint32_t shard, struct rt_errinfo *info);
/* Writes the row into the index family's memtable. Needs the lock `indexing`. */
RT_NODISCARD rt_err ps_sweep_rows_save(
	struct ps_store *store, uint32_t shard, struct rt_errinfo *info);

#endif
