/* array.c - reallocates the arrays of array.h. */
#include "runtime/base/array.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#define FIRST_ITEMS 4u
#define FIRST_BYTES 256u
#define FIRST_RING  64u

bool rt_array_reserve_size(void *items, size_t item_size, size_t *cap, size_t wanted)
{
	size_t more = *cap * 2;
	more = more < FIRST_BYTES / item_size ? FIRST_BYTES / item_size : more;
	more = more < FIRST_ITEMS ? FIRST_ITEMS : more;
	more = more < wanted ? wanted : more;
	size_t size;
	void *old;
	memcpy(&old, items, sizeof(old)); /* `items` points to a pointer of any type. */
	void *moved = ckd_mul(&size, more, item_size) ? NULL : realloc(old, size);
	if (moved == NULL) {
		return false;
	}
	memcpy(items, &moved, sizeof(moved));
	*cap = more;
	return true;
}

bool rt_array_reserve_u32(void *items, size_t item_size, uint32_t *cap, size_t wanted)
{
	size_t more = *cap;
	if (!rt_array_reserve_size(items, item_size, &more, wanted) || more > UINT32_MAX) {
		return false;
	}
	*cap = (uint32_t)more;
	return true;
}

bool rt_ring_grow(void *items, size_t item_size, uint32_t *head, uint32_t *mask)
{
	char *old;
	memcpy(&old, items, sizeof(old));
	size_t cap = old == NULL ? FIRST_RING : 2 * ((size_t)*mask + 1);
	char *ring = malloc(cap * item_size);
	if (ring == NULL) {
		return false;
	}
	if (old != NULL) {
		size_t newer = *head * item_size, older = cap / 2 * item_size - newer;
		memcpy(ring, old + newer, older);
		memcpy(ring + older, old, newer);
		free(old);
	}
	memcpy(items, &ring, sizeof(ring));
	*head = 0;
	*mask = (uint32_t)(cap - 1);
	return true;
}

void rt_byte_list_add(struct rt_byte_list *list, struct rt_bytes owned)
{
	RT_ARRAY_GROW(list->at, list->cap, list->count + 1);
	list->at[list->count++] = owned;
}

void rt_byte_list_done(struct rt_byte_list *list)
{
	for (uint32_t i = 0; i < list->count; i++) {
		rt_bytes_free(list->at[i]);
	}
	free(list->at);
}
