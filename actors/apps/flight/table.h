/*
 * table.h - a hash table whose links lie in the things themselves. For a look-up the caller walks
 * those of one hash and compares keys; things of the same key may stand in it together.
 *
 * Threads: one writes, or many read.
 * Memory:  16 bytes a thing, and 8 to 16 for the table.
 */
#ifndef ACTORS_APPS_FLIGHT_TABLE_H
#define ACTORS_APPS_FLIGHT_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct flight_link {
	struct flight_link *next;
	uint32_t hash;
};
struct flight_table {
	struct flight_link **heads;
	uint32_t size, count; /* size: 0 or a power of two */
};

void flight_table_add(struct flight_table *table, struct flight_link *link, uint32_t hash);
void flight_table_remove(struct flight_table *table, struct flight_link *link);
/* Those of the hash one after the other; after NULL: the first. NULL: no more. */
struct flight_link *flight_table_next(
	const struct flight_table *table, uint32_t hash, const struct flight_link *after);
void flight_table_done(struct flight_table *table); /* not the things */

#endif
