/*
 * ids.h - walks the persistence ids that the index of a shard has, in the order of their bytes.
 *
 * Only entities with events are there, and of those only what is at or below the index watermark
 * when the walk is opened is sure to be.
 *
 * Threads: one that may block (reader.h).
 * Memory:  an id is borrowed until the next call.
 */
#ifndef PERSISTENCE_IDS_H
#define PERSISTENCE_IDS_H

#include "persistence/store.h"

struct ps_ids;

struct ps_ids *ps_ids_open(struct ps_store *store, uint32_t shard);
/* Says whether the walk met damage; it has ended there. */
RT_NODISCARD rt_err ps_ids_close(struct ps_ids *ids, struct rt_errinfo *info);

/* The first id that is not less than `from`, which has PS_PID_MAX bytes at most; size 0: none. */
struct rt_bytes ps_ids_seek(struct ps_ids *ids, struct rt_bytes from);
/* The one behind the id that was returned last, however many events that has. */
struct rt_bytes ps_ids_next(struct ps_ids *ids);

#endif
