/*
 * state_log.h - the format of a shard's cache of entity states: an append-only file with a hash
 * index in memory, as in Bitcask.
 *
 * The file's blocks (block.h) hold entries, and tombstones that cancel earlier entries. After each
 * block, every entry that is not cancelled is its entity's state at the block's offset in the log.
 * So any prefix of the file is valid, and the later records of the log bring it up to date.
 *
 * Threads: any; ps_state_log_load blocks.
 */
#ifndef PERSISTENCE_CACHE_STATE_LOG_H
#define PERSISTENCE_CACHE_STATE_LOG_H

#include "persistence/cache/block.h"
#include "persistence/cache/state_index.h"
#include "persistence/record.h"

#define PS_STATE_BYTES       (16u * 1024u) /* larger states are not cached */
#define PS_STATE_ENTRY_BYTES (PS_STATE_BYTES + PS_PID_MAX + 64u)

struct ps_state {
	struct ps_snapshot snapshot;
	uint32_t events; /* how many events are newer than the entity's snapshot in RocksDB */
};

/* Adds an entry to the block. In the returned slot, `at` is relative to the block. */
struct ps_state_slot ps_state_log_put(
	struct ps_block *block, struct rt_bytes pid, const struct ps_state *state);
void ps_state_log_cancel(struct ps_block *block, uint32_t key);
/* Returns false if the entry is damaged or another entity's. The state borrows the entry. */
bool ps_state_log_decode(struct rt_bytes entry, struct rt_bytes pid, struct ps_state *out);
/* Updates the index with a block that begins at byte `at` of the file. */
void ps_state_log_index(struct ps_state_index *index, const struct ps_block *block, uint64_t at);

enum ps_state_effect {
	PS_STATE_KEEPS,
	PS_STATE_OUTDATES,    /* the record changes the state of its entity */
	PS_STATE_OUTDATES_ALL /* a sweep has changed the record, so its effect is unknown */
};
static inline enum ps_state_effect ps_state_effect_of(const struct ps_record *record)
{
	if (record->needs_sweep != 0 || record->kind == PS_KIND_REMOVED) {
		return PS_STATE_OUTDATES_ALL;
	}
	return record->event_count > 0 || record->kind == PS_KIND_PATCH ? PS_STATE_OUTDATES
									: PS_STATE_KEEPS;
}

/* Returns true if so much of the file is cancelled that ps_state_log_load would compact it. */
bool ps_state_log_is_sparse(const struct ps_state_index *index, uint64_t file_bytes);
/* Opens the file cursor->name, brings it up to the committed offset cursor->upto, and indexes it.
 * The cursor is then at the file's end. In any doubt, or if the index would exceed index_bytes, the
 * file is deleted instead: cursor->file is NULL, and the index is empty. */
void ps_state_log_load(
	struct ps_block_cursor *cursor, size_t index_bytes, struct ps_state_index *out);

#endif
