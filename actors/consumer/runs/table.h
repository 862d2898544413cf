/*
 * table.h - an intrusive hash table. The caller embeds a link in each item, and compares the keys.
 *
 * Threads: one thread at a time.
 */
#ifndef ACTORS_CONSUMER_RUNS_TABLE_H
#define ACTORS_CONSUMER_RUNS_TABLE_H

#include <stddef.h>
#include <stdint.h>

struct ac_link {
	struct ac_link *next;
	uint64_t hash;
};

struct ac_table { /* a zeroed struct is an empty table */
	struct ac_link **buckets;
	size_t size, count; /* `size` is 0 or a power of two */
};

void ac_table_add(struct ac_table *table, struct ac_link *link, uint64_t hash);
void ac_table_remove(struct ac_table *table, struct ac_link *link);
/* Returns the next item with this hash after `after`, or the first one if `after` is NULL. */
struct ac_link *ac_table_find(
	const struct ac_table *table, uint64_t hash, const struct ac_link *after);
/* Frees the buckets. The table must have no items. */
void ac_table_done(struct ac_table *table);

#endif
