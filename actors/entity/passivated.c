/* passivated.c - a direct-mapped table of the last offsets of passivated entities. */
#include "actors/entity/passivated.h"

#include <stdlib.h>

#define SLOTS_MIN 16u

/* Skips the low bits of the hash, because they select the shard. */
static size_t passivated_slot(const struct ac_passivated *table, uint64_t hash)
{
	return (size_t)(hash >> 24) & (table->size - 1);
}

void ac_passivated_put(
	struct ac_passivated *table, uint64_t hash, uint64_t offset, size_t max_bytes)
{
	const size_t larger = table->size == 0 ? SLOTS_MIN : table->size * 2;
	if (table->used * 4 >= table->size && larger * sizeof(uint64_t) <= max_bytes) {
		ac_passivated_clear(table);
		table->offsets = calloc(larger, sizeof(uint64_t));
		table->size = table->offsets != NULL ? larger : 0;
	}
	if (table->size > 0) {
		uint64_t *slot = &table->offsets[passivated_slot(table, hash)];
		table->used = table->used - (*slot != 0) + (offset != 0);
		*slot = offset;
	}
}

uint64_t ac_passivated_get(const struct ac_passivated *table, uint64_t hash)
{
	return table->size > 0 ? table->offsets[passivated_slot(table, hash)] : 0;
}

size_t ac_passivated_bytes(const struct ac_passivated *table)
{
	return table->size * sizeof(uint64_t);
}

void ac_passivated_clear(struct ac_passivated *table)
{
	free(table->offsets);
	*table = (struct ac_passivated){0};
}
