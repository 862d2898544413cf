/*
 * state_index.h - a hash table of the positions of the current entries in a file of states
 * (state_log.h).
 *
 * A key is 32 bits of an entity's hash. Entities with the same key share one slot, so a reader
 * compares the persistence id in the entry.
 *
 * Threads: one thread at a time.
 */
#ifndef PERSISTENCE_CACHE_STATE_INDEX_H
#define PERSISTENCE_CACHE_STATE_INDEX_H

#include <stddef.h>
#include <stdint.h>

struct ps_state_slot {
	uint32_t key, at, size; /* `size` is 0 in a free slot */
};

struct ps_state_index { /* zeroed means empty */
	struct ps_state_slot *slots;
	uint32_t capacity, count;
	uint64_t entry_bytes; /* the sum of the slots' sizes */
};

/* Skips the low bits of the entity's hash, because they select the shard. */
static inline uint32_t ps_state_key(uint64_t hash)
{
	return (uint32_t)(hash >> 32);
}

/* Returns the key's slot, or NULL. Any change of the index invalidates the pointer. */
const struct ps_state_slot *ps_state_index_find(const struct ps_state_index *index, uint32_t key);
void ps_state_index_prefetch(const struct ps_state_index *index, uint32_t key);
void ps_state_index_put(struct ps_state_index *index, struct ps_state_slot slot);
bool ps_state_index_remove(struct ps_state_index *index, uint32_t key); /* false if absent */
/* Returns true if one more key would make the slots take more than max_bytes. */
bool ps_state_index_is_full(const struct ps_state_index *index, size_t max_bytes);
/* Returns the key to evict for `key`, which is as good as random. The index must not be empty. */
uint32_t ps_state_index_victim(const struct ps_state_index *index, uint32_t key);
void ps_state_index_clear(struct ps_state_index *index);

#endif
