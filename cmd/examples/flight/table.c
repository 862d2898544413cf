/* table.c - an intrusive hash table with chaining, which doubles its buckets when it is full. */
#include "cmd/examples/flight/table.h"

#include <string.h>
#include <troupe/aggregate.h>

#define SIZE_MIN 64u

static void flight_table_grow(struct flight_table *table)
{
	uint32_t size = table->size == 0 ? SIZE_MIN : table->size * 2;
	struct flight_link **heads = troupe_alloc(size * sizeof(*heads));
	memset(heads, 0, size * sizeof(*heads));
	for (uint32_t i = 0; i < table->size; i++) {
		for (struct flight_link *link = table->heads[i], *next; link != NULL; link = next) {
			next = link->next;
			link->next = heads[link->hash & (size - 1)];
			heads[link->hash & (size - 1)] = link;
		}
	}
	troupe_free(table->heads);
	table->heads = heads;
	table->size = size;
}

void flight_table_add(struct flight_table *table, struct flight_link *link, uint32_t hash)
{
	if (table->count == table->size) {
		flight_table_grow(table);
	}
	struct flight_link **head = &table->heads[hash & (table->size - 1)];
	*link = (struct flight_link){.next = *head, .hash = hash};
	*head = link;
	table->count++;
}

void flight_table_remove(struct flight_table *table, struct flight_link *link)
{
	struct flight_link **slot = &table->heads[link->hash & (table->size - 1)];
	while (*slot != link) {
		slot = &(*slot)->next;
	}
	*slot = link->next;
	table->count--;
}

struct flight_link *flight_table_next(
	const struct flight_table *table, uint32_t hash, const struct flight_link *after)
{
	struct flight_link *link = after != NULL     ? after->next
				   : table->size > 0 ? table->heads[hash & (table->size - 1)]
						     : NULL;
	while (link != NULL && link->hash != hash) {
		link = link->next;
	}
	return link;
}

void flight_table_done(
	struct flight_table *table, void (*release)(void *arg, struct flight_link *link), void *arg)
{
	for (uint32_t i = 0; i < table->size; i++) {
		for (struct flight_link *link = table->heads[i], *next; link != NULL; link = next) {
			next = link->next;
			release(arg, link);
		}
	}
	troupe_free(table->heads);
	*table = (struct flight_table){0};
}
