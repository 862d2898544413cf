/*
 * tuning.h - adapts RocksDB's block cache and the pace of its compactions to the state of the
 * store. Private to this module.
 *
 * Threads:  call these functions on the indexer thread.
 * Blocking: ps_tuning_fit_cache may read the properties of table files.
 */
#ifndef PERSISTENCE_TUNING_H
#define PERSISTENCE_TUNING_H

#include "persistence/db.h"

#define PS_CACHE_BASE_BYTES (UINT64_C(32) << 20)
/* the block cache grows if this many entities were loaded between two calls of
 * ps_tuning_fit_cache */
#define PS_CACHE_BUSY_LOADS 100u
/* the cache shrinks after this many checks with fewer than PS_CACHE_BUSY_LOADS loads */
#define PS_CACHE_CALM_CALLS 10u

struct ps_tuning {      /* zero it to initialize */
	uint64_t loads; /* the store's count of entity loads at the last call */
	uint32_t calm_calls;
	/* size of the index and snapshot files (plus 1) when the block cache was last shrunk to fit
	 * them; 0 if the cache is not shrunk */
	uint64_t file_bytes;
};

/* Sets the pace of compactions from the number of files that await compaction (background.h). */
void ps_tuning_pace_compactions(struct ps_store *store);
/* Sizes the block cache; call it about once a second. While entities are being loaded, the cache
 * gets its whole budget, because their events share blocks. Otherwise it shrinks to what the
 * filters and block indexes need, which evicts the blocks of deleted files. */
void ps_tuning_fit_cache(struct ps_store *store, struct ps_tuning *tuning);

#endif
