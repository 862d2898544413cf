/*
 * ids.h - iterates over the persistence ids in a shard's index, in byte order.
 *
 * Only entities with events appear. An entity is sure to appear only if it has an event at or below
 * the index watermark when the iterator is opened.
 *
 * Threads: use an iterator on one thread that may block (reader.h).
 * Memory:  a returned id is valid until the next call.
 */
#ifndef PERSISTENCE_INDEX_IDS_H
#define PERSISTENCE_INDEX_IDS_H

#include "persistence/store.h"

struct ps_ids;

struct ps_ids *ps_ids_open(struct ps_store *store, uint32_t shard);
/* Closes the iterator. Returns an error if the iteration ended early because of damaged data. */
rt_err ps_ids_close(struct ps_ids *ids, struct rt_errinfo *info);

/* Returns the first id that is not less than `from`, or an empty slice if there is none. `from` has
 * at most PS_PID_MAX bytes. */
struct rt_bytes ps_ids_seek(struct ps_ids *ids, struct rt_bytes from);
/* Returns the id after the one returned last, skipping all index rows of that entity. */
struct rt_bytes ps_ids_next(struct ps_ids *ids);
/* Returns the sequence number at which the entity's last index row begins, or 0 if it has no row.
 * Afterwards only ps_ids_seek may continue the iteration. */
uint64_t ps_ids_last_row(struct ps_ids *ids, struct rt_bytes pid);

#endif
