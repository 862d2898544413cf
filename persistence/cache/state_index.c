/* state_index.c - open addressing with linear probing, at most three quarters full. */
#include "persistence/cache/state_index.h"

#include <stdlib.h>

#include "runtime/base/assert.h"

#define SLOTS_MIN 16u
#define ODD_STEP  0x9E3779B1u

static uint32_t index_wrap(const struct ps_state_index *index, uint32_t position)
{
	return position & (index->capacity - 1);
}

/* Returns the key's slot, or the free slot where it belongs. */
static struct ps_state_slot *index_probe(const struct ps_state_index *index, uint32_t key)
{
	uint32_t at = index_wrap(index, key);
	while (index->slots[at].size != 0 && index->slots[at].key != key) {
		at = index_wrap(index, at + 1);
	}
	return &index->slots[at];
}

const struct ps_state_slot *ps_state_index_find(const struct ps_state_index *index, uint32_t key)
{
	const struct ps_state_slot *slot = index->count > 0 ? index_probe(index, key) : NULL;
	return slot != NULL && slot->size != 0 ? slot : NULL;
}

void ps_state_index_prefetch(const struct ps_state_index *index, uint32_t key)
{
	if (index->count > 0) {
		__builtin_prefetch(&index->slots[index_wrap(index, key)]);
	}
}

static bool index_must_grow(const struct ps_state_index *index)
{
	return index->count >= index->capacity / 4 * 3;
}

bool ps_state_index_is_full(const struct ps_state_index *index, size_t max_bytes)
{
	return index_must_grow(index) && index->capacity * sizeof(*index->slots) * 2 > max_bytes;
}

static void index_grow(struct ps_state_index *index)
{
	const struct ps_state_index old = *index;
	index->capacity = old.capacity == 0 ? SLOTS_MIN : old.capacity * 2;
	index->slots = RT_MUST(calloc(index->capacity, sizeof(*index->slots)));
	for (uint32_t i = 0; i < old.capacity; i++) {
		if (old.slots[i].size != 0) {
			*index_probe(index, old.slots[i].key) = old.slots[i];
		}
	}
	free(old.slots);
}

void ps_state_index_put(struct ps_state_index *index, struct ps_state_slot slot)
{
	if (index_must_grow(index)) {
		index_grow(index);
	}
	struct ps_state_slot *place = index_probe(index, slot.key);
	index->count += place->size == 0;
	index->entry_bytes = index->entry_bytes + slot.size - place->size;
	*place = slot;
}

bool ps_state_index_remove(struct ps_state_index *index, uint32_t key)
{
	const struct ps_state_slot *slot = ps_state_index_find(index, key);
	if (slot == NULL) {
		return false;
	}
	index->count--;
	index->entry_bytes -= slot->size;
	/* Shift later slots back, so that no probe stops at the hole. */
	uint32_t hole = (uint32_t)(slot - index->slots);
	for (uint32_t i = index_wrap(index, hole + 1); index->slots[i].size != 0;
		i = index_wrap(index, i + 1)) {
		if (index_wrap(index, i - index->slots[i].key) >= index_wrap(index, i - hole)) {
			index->slots[hole] = index->slots[i];
			hole = i;
		}
	}
	index->slots[hole].size = 0;
	return true;
}

uint32_t ps_state_index_victim(const struct ps_state_index *index, uint32_t key)
{
	/* A step of 1 would mostly evict from short runs of slots, and let the long ones grow. */
	uint32_t at = index_wrap(index, key);
	while (index->slots[at].size == 0) {
		at = index_wrap(index, at + ODD_STEP);
	}
	return index->slots[at].key;
}

void ps_state_index_clear(struct ps_state_index *index)
{
	free(index->slots);
	*index = (struct ps_state_index){0};
}
