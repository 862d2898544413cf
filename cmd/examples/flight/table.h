/*
 * table.h - an intrusive hash table: each element embeds its struct flight_link. To look up a key,
 * the caller iterates over the elements with that hash and compares the keys. Several elements may
 * have the same key.
 *
 * Threads: Either one thread writes, or any number of threads read.
 * Memory:  Each element needs 16 bytes for its link, and 8 to 16 bytes in the bucket array.
 */
#ifndef CMD_EXAMPLES_FLIGHT_TABLE_H
#define CMD_EXAMPLES_FLIGHT_TABLE_H

#include <stdint.h>

struct flight_link {
	struct flight_link *next;
	uint32_t hash;
};
struct flight_table {
	struct flight_link **heads;
	uint32_t size, count; /* size is the number of buckets, 0 or a power of two */
};

void flight_table_add(struct flight_table *table, struct flight_link *link, uint32_t hash);
void flight_table_remove(struct flight_table *table, struct flight_link *link);
/* Iterates over the elements with this hash. Pass NULL as `after` for the first element, and then
 * the previous result. Returns NULL after the last element. */
struct flight_link *flight_table_next(
	const struct flight_table *table, uint32_t hash, const struct flight_link *after);
/* Calls `release` for each element that is left, and frees the buckets. `release` may free its
 * element, and may be NULL if the table is empty. */
void flight_table_done(struct flight_table *table,
	void (*release)(void *arg, struct flight_link *link), void *arg);

#endif
