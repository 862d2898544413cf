/*
 * sweep_entities.h - takes the removed records of entities out of the index, and deletes the
 * snapshots that rest on them. Private to this module.
 *
 * Threads: call it with the lock `indexing`.
 */
#ifndef PERSISTENCE_SWEEP_SWEEP_ENTITIES_H
#define PERSISTENCE_SWEEP_SWEEP_ENTITIES_H

#include "persistence/db.h"

/* The last removed record of an entity, and the highest sequence number among its removed ones. */
struct ps_sweep_entity {
	struct rt_bytes pid;
	uint64_t offset, seq;
	bool patched; /* events have changed, so none of its snapshots may stay */
};

/* A sweep removes a prefix of an entity's history, so this drops all its records up to
 * removed->offset at once. Adds the changes
 * to `batch`, which must be written before the same entity is passed again. */
RT_NODISCARD rt_err ps_sweep_entity_trim(struct ps_store *store, uint32_t shard,
	const struct ps_sweep_entity *removed, rocksdb_writebatch_t *batch,
	struct rt_errinfo *info);

#endif
