/*
 * sweep_entities.h - deletes the removed records of entities from the index, and deletes the
 * snapshots that are based on those records. Private to this module.
 *
 * Threads: the caller must hold the lock `indexing`.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_ENTITIES_H
#define PERSISTENCE_SWEEP_SWEEP_ENTITIES_H

#include "persistence/db.h"

/* An entity with the offset of its last removed record, and its highest removed sequence number. */
struct ps_sweep_entity {
	struct rt_bytes pid;
	uint64_t offset, seq;
	bool patched; /* true if a patch has edited its events, so all its snapshots must go */
};

/* Drops all of an entity's records up to removed->offset from the index, since a sweep always
 * removes a prefix of the history. Adds the changes to `batch`, which must be written before the
 * same entity is passed again. */
rt_err ps_sweep_entity_trim(struct ps_store *store, uint32_t shard,
	const struct ps_sweep_entity *removed, rocksdb_writebatch_t *batch,
	struct rt_errinfo *info);

#endif
