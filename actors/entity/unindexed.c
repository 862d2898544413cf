/* unindexed.c - a growing ring of the offsets of records that are not indexed yet. */
#include "actors/entity/unindexed.h"

#include <stdlib.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"

/* the ring is freed when it empties, if its capacity is above about this many rows */
#define ROWS_MIN 64u

static const struct ac_unindexed_row *row_at(const struct ac_unindexed *list, uint32_t i)
{
	return &list->rows[(list->head + i) & list->mask];
}

void ac_unindexed_add(struct ac_unindexed *list, uint64_t offset, uint64_t hash)
{
	RT_ASSERT(list->count == 0 || row_at(list, list->count - 1)->offset < offset);
	if (list->rows == NULL || list->count > list->mask) {
		RT_ASSERT(RT_RING_GROW(list->rows, list->head, list->mask));
	}
	list->rows[(list->head + list->count++) & list->mask] =
		(struct ac_unindexed_row){offset, hash};
}

void ac_unindexed_prune(struct ac_unindexed *list, uint64_t watermark)
{
	while (list->count > 0 && row_at(list, 0)->offset <= watermark) {
		list->head = (list->head + 1) & list->mask;
		list->count--;
	}
	if (list->count == 0 && list->mask > ROWS_MIN) {
		ac_unindexed_clear(list);
	}
}

uint32_t ac_unindexed_find(const struct ac_unindexed *list, uint64_t hash, uint64_t **out)
{
	uint32_t found = 0;
	for (uint32_t i = 0; i < list->count; i++) {
		found += row_at(list, i)->hash == hash;
	}
	if (found == 0) {
		return 0;
	}
	uint64_t *offsets = RT_MUST(malloc(found * sizeof(*offsets)));
	found = 0;
	for (uint32_t i = 0; i < list->count; i++) {
		if (row_at(list, i)->hash == hash) {
			offsets[found++] = row_at(list, i)->offset;
		}
	}
	*out = offsets;
	return found;
}

void ac_unindexed_clear(struct ac_unindexed *list)
{
	free(list->rows);
	*list = (struct ac_unindexed){0};
}
