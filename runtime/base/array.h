/*
 * array.h - macros that grow a dynamic array, which is a pointer, a count and a capacity.
 *
 *     struct part *parts; uint32_t part_count, part_cap;     (or both size_t; all zero at first)
 *
 *     RT_ARRAY_GROW(list->parts, list->part_cap, list->part_count + 1);
 *     list->parts[list->part_count++] = part;
 *
 * Memory: each growth at least doubles the capacity, and free() releases the array. Use GROW for
 *         small arrays, and RESERVE where outside input decides the size (see assert.h).
 */
#ifndef RUNTIME_BASE_ARRAY_H
#define RUNTIME_BASE_ARRAY_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/assert.h"
#include "runtime/base/bytes.h"

/* Grows the array, if necessary, to a capacity of at least `wanted` items. Returns false, and
 * changes nothing, if memory runs out. */
#define RT_ARRAY_RESERVE(items, cap, wanted) \
	((wanted) <= (cap) || array_reserve(cap)(&(items), sizeof(*(items)), &(cap), (wanted)))

/* Grows the array like RT_ARRAY_RESERVE, but aborts the process if memory runs out. */
#define RT_ARRAY_GROW(items, cap, wanted) RT_ASSERT(RT_ARRAY_RESERVE(items, cap, wanted))

/* Doubles a full ring buffer, whose oldest item is items[head] and whose capacity is mask + 1, or
 * allocates 64 items if `items` is NULL. The items keep their order, and head becomes 0. Returns
 * false, and changes nothing, if memory runs out. head and mask are uint32_t. */
#define RT_RING_GROW(items, head, mask) rt_ring_grow(&(items), sizeof(*(items)), &(head), &(mask))

/* Compares two uint64_t, or two structs that begin with one, for qsort and bsearch. */
static inline int rt_compare_u64(const void *left, const void *right)
{
	const uint64_t *a = left, *b = right;
	return (*a > *b) - (*a < *b);
}

/* Returns true if `value` is one of the first `count` items, which need not be sorted. */
static inline bool rt_array_has_u64(const uint64_t *items, size_t count, uint64_t value)
{
	for (size_t i = 0; i < count; i++) {
		if (items[i] == value) {
			return true;
		}
	}
	return false;
}

/* An array of malloc'd slices, which owns them. All zero is an empty list. */
struct rt_byte_list {
	struct rt_bytes *at;
	uint32_t count, cap;
};

/* Appends the slice, and takes ownership of its data. Aborts the process if memory runs out. */
void rt_byte_list_add(struct rt_byte_list *list, struct rt_bytes owned);
void rt_byte_list_done(struct rt_byte_list *list);

/* The implementation of the macros above. `items` is the address of the array's pointer. */
#define array_reserve(cap) \
	_Generic((cap), uint32_t: rt_array_reserve_u32, size_t: rt_array_reserve_size)
[[nodiscard]] bool rt_array_reserve_u32(
	void *items, size_t item_size, uint32_t *cap, size_t wanted);
[[nodiscard]] bool rt_array_reserve_size(void *items, size_t item_size, size_t *cap, size_t wanted);
[[nodiscard]] bool rt_ring_grow(void *items, size_t item_size, uint32_t *head, uint32_t *mask);

#endif
