/*
 * snapshots.h - writes many snapshots with one write. Private to this module.
 *
 * An entity has one row, which each snapshot replaces without reading it first.
 *
 * Threads: any thread that may block. A batch belongs to one thread.
 */
#ifndef PERSISTENCE_INDEX_SNAPSHOTS_H
#define PERSISTENCE_INDEX_SNAPSHOTS_H

#include "persistence/db.h"

#define PS_SNAPSHOT_HEAD 20u /* size of a row's header: offset u64, version u32, seq u64 */

/* Writes the key of the entity's row, and the part of its value that precedes the state. Returns
 * the size of the key. */
size_t ps_snapshots_row(uint8_t key[PS_KEY_NAMED], uint8_t head[PS_SNAPSHOT_HEAD],
	const struct ps_id *entity, const struct ps_snapshot *snapshot);
void ps_snapshots_add(struct ps_store *store, rocksdb_writebatch_t *batch,
	const struct ps_id *entity, const struct ps_snapshot *snapshot);
/* Writes the batch, and empties it. The snapshots then survive the end of the process, unless disk
 * space is low. An error fails the store. */
rt_err ps_snapshots_write(
	struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_errinfo *info);

#endif
