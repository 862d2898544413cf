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
#define PS_CACHE_BUSY_LOADS 100u /* so many loads between two calls make the cache grow */
#define PS_CACHE_CALM_CALLS 10u  /* it shrinks after so many calls with fewer */

struct ps_tuning {      /* zeroed means new */
	uint64_t loads; /* the store's count at the last call */
	uint32_t calm_calls;
	uint64_t file_bytes; /* that the small cache was sized for; 0 while the cache is large */
};

/* Sets the pace of compactions from the number of files that wait for them (background.h). */
void ps_tuning_pace_compactions(struct ps_store *store);
/* Sizes the block cache; call it about once a second. While entities are being loaded, the cache gets
 * its whole budget, because their events share blocks. Otherwise it shrinks to what the filters and
 * block indexes need, which evicts the blocks of deleted files. */
void ps_tuning_fit_cache(struct ps_store *store, struct ps_tuning *tuning);

#endif
