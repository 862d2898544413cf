/*
 * passivated.h - remembers the offset of the last record of entities that a leader has passivated.
 *
 * If an entity's snapshot has that offset, no event follows it, and a load needs no index lookup.
 * The table is a lossy cache without keys. An entry may hold another entity's offset, which is
 * harmless because no two entities share an offset. It must never hold an outdated offset of an
 * entity that is not in memory, so every passivation writes its entry, and the table is cleared
 * when the shard is dropped.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_PASSIVATED_H
#define ACTORS_ENTITY_PASSIVATED_H

#include <stddef.h>
#include <stdint.h>

struct ac_passivated {     /* zeroed means empty */
	uint64_t *offsets; /* indexed by the entity's hash; 0 in an unused entry */
	size_t size, used; /* numbers of entries; `size` is 0 or a power of two */
};

/* Notes the last offset of the entity with this hash; 0 means that it is not known. The table grows
 * up to max_bytes, and forgets all offsets each time that it grows. */
void ac_passivated_put(
	struct ac_passivated *table, uint64_t hash, uint64_t offset, size_t max_bytes);
/* Returns the entity's last offset, another entity's after a collision, or 0 if unknown. */
uint64_t ac_passivated_get(const struct ac_passivated *table, uint64_t hash);
size_t ac_passivated_bytes(const struct ac_passivated *table);
void ac_passivated_clear(struct ac_passivated *table);

#endif
