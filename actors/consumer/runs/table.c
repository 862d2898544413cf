/* table.c - a chained hash table, which doubles when it has as many items as buckets. */
#include "actors/consumer/runs/table.h"

#include <stdlib.h>

#include "runtime/base/assert.h"

#define FIRST_SIZE 16u

static void table_link(struct ac_table *table, struct ac_link *link)
{
	struct ac_link **bucket = &table->buckets[(link->hash >> 16) & (table->size - 1)];
	link->next = *bucket;
	*bucket = link;
}

static void table_grow(struct ac_table *table)
{
	const struct ac_table old = *table;
	table->size = old.size == 0 ? FIRST_SIZE : 2 * old.size;
	table->buckets = RT_MUST(calloc(table->size, sizeof(*table->buckets)));
	for (size_t i = 0; i < old.size; i++) {
		for (struct ac_link *link = old.buckets[i], *next; link != NULL; link = next) {
			next = link->next;
			table_link(table, link);
		}
	}
	free(old.buckets);
}

void ac_table_add(struct ac_table *table, struct ac_link *link, uint64_t hash)
{
	if (table->count++ >= table->size) {
		table_grow(table);
	}
	link->hash = hash;
	table_link(table, link);
}

void ac_table_remove(struct ac_table *table, struct ac_link *link)
{
	struct ac_link **at = &table->buckets[(link->hash >> 16) & (table->size - 1)];
	while (*at != link) {
		at = &(*at)->next;
	}
	*at = link->next;
	table->count--;
}

struct ac_link *ac_table_find(
	const struct ac_table *table, uint64_t hash, const struct ac_link *after)
{
	struct ac_link *link = after != NULL     ? after->next
			       : table->size > 0 ? table->buckets[(hash >> 16) & (table->size - 1)]
						 : NULL;
	while (link != NULL && link->hash != hash) {
		link = link->next;
	}
	return link;
}

void ac_table_done(struct ac_table *table)
{
	RT_ASSERT(table->count == 0);
	free(table->buckets);
	*table = (struct ac_table){0};
}
