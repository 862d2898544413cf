/* Threads: one. */
#include <stdlib.h>

#include "runtime/base/array.h"
#include "runtime/base/bytes.h"
#include "tests/support/test.h"

static void an_array_keeps_its_items_as_it_grows(void **state)
{
	(void)state;
	uint64_t *items = NULL;
	uint32_t count = 0, cap = 0, moves = 0;
	while (count < 10000) {
		uint32_t before = cap;
		RT_ARRAY_GROW(items, cap, count + 1);
		items[count] = count;
		count++;
		moves += cap != before;
	}
	for (uint32_t i = 0; i < count; i++) {
		assert_int_equal(items[i], i);
	}
	assert_in_range(moves, 1, 14); /* it doubles */
	free(items);
}

static void room_for_many_is_made_at_once(void **state)
{
	(void)state;
	uint8_t *bytes = NULL;
	size_t cap = 0;
	assert_true(RT_ARRAY_RESERVE(bytes, cap, 100000));
	assert_int_equal(cap, 100000);
	uint8_t *before = bytes;
	assert_true(RT_ARRAY_RESERVE(bytes, cap, 100000));
	assert_ptr_equal(bytes, before);
	free(bytes);
}

static void too_many_items_change_nothing(void **state)
{
	(void)state;
	uint64_t one = 1, *items = &one;
	size_t cap = 1;
	assert_false(RT_ARRAY_RESERVE(items, cap, SIZE_MAX / 4));
	assert_ptr_equal(items, &one);
	assert_int_equal(cap, 1);
}

static void numbers_lie_with_their_lowest_byte_first(void **state)
{
	(void)state;
	uint8_t bytes[10];
	uint8_t *end = rt_put_le(rt_put_le(bytes, 0x1234, 2), UINT64_C(0x1122334455667788), 8);
	assert_ptr_equal(end, bytes + sizeof(bytes));
	assert_memory_equal(bytes, "\x34\x12\x88\x77\x66\x55\x44\x33\x22\x11", sizeof(bytes));
	assert_int_equal(rt_get_le(bytes, 2), 0x1234);
	assert_true(rt_get_le(bytes + 2, 8) == UINT64_C(0x1122334455667788));
	assert_int_equal(rt_get_le(bytes + 2, 4), 0x55667788);
}

static void a_ring_keeps_its_order_when_it_grows(void **state)
{
	uint32_t *ring = NULL, head = 0, mask = 0;
	(void)state;
	assert_true(RT_RING_GROW(ring, head, mask));
	assert_int_equal(mask, 63);
	head = 40;
	for (uint32_t i = 0; i <= mask; i++) {
		ring[(head + i) & mask] = i;
	}
	assert_true(RT_RING_GROW(ring, head, mask));
	assert_int_equal(head, 0);
	assert_int_equal(mask, 127);
	for (uint32_t i = 0; i < 64; i++) {
		assert_int_equal(ring[i], i);
	}
	free(ring);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_ring_keeps_its_order_when_it_grows),
		cmocka_unit_test(an_array_keeps_its_items_as_it_grows),
		cmocka_unit_test(room_for_many_is_made_at_once),
		cmocka_unit_test(too_many_items_change_nothing),
		cmocka_unit_test(numbers_lie_with_their_lowest_byte_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
