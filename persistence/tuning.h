/*
 * tuning.h - adapts RocksDB's block cache and the pace of its compactions to the state of the store.
 * Private to this module.
 *
 * Threads:  the indexer's.
 * Blocking: ps_tuning_fit_cache may read the properties of table files.
 */
#ifndef PERSISTENCE_TUNING_H
#define PERSISTENCE_TUNING_H

#include "persistence/db.h"

#define PS_CACHE_BASE_BYTES (UINT64_C(32) << 20)

/* Sets the pace of compactions from the number of files that wait for them (background.h). */
void ps_tuning_pace_compactions(struct ps_store *store);
/* Sizes the block cache, within its budget, to hold the filters and block indexes that loading an
 * entity needs, and some data for each entity. *fitted_bytes begins as 0, and lets a call do nothing if the files are as before. */
void ps_tuning_fit_cache(struct ps_store *store, uint64_t *fitted_bytes);

#endif
