/*
 * progress.h - reports how far a store has been written. Journal group numbers never decrease,
 * whichever release writes them, so a stale copy of a store has a lower number than the original.
 */
#ifndef PERSISTENCE_JOURNAL_PROGRESS_H
#define PERSISTENCE_JOURNAL_PROGRESS_H

#include "persistence/store.h"

/* Returns the number of the newest durable group. Blocks while the writer syncs. */
uint64_t ps_progress_synced(struct ps_store *store);
/* Returns the number of the newest durable group that has changed a log, or 0 if none has since the
 * store was opened. Any thread may call it. */
uint64_t ps_progress_logged(const struct ps_store *store);
/* Returns the offset up to which the store refuses to truncate the log, because it is committed. */
uint64_t ps_progress_committed(struct ps_store *store, uint32_t shard);

#endif
