/* Who gets a node's periodic messages. */
#include "sharding/node/fanout.h"
#include "tests/support/test.h"

#define NEIGHBOURS UINT64_C(5)

static uint64_t chosen(uint32_t count, uint32_t round, uint32_t rounds)
{
	struct sh_fanout_peer peers[63];
	uint64_t bits = 0;
	for (uint32_t i = 0; i < count; i++) {
		peers[i] = (struct sh_fanout_peer){i, NEIGHBOURS >> i & 1};
	}
	for (count = sh_fanout_choose(peers, count, round, rounds); count > 0; count--) {
		bits |= UINT64_C(1) << peers[count - 1].node;
	}
	return bits;
}

static void neighbours_get_every_message_and_the_others_take_turns(void **state)
{
	(void)state;
	for (uint32_t count = 5; count < 64; count++) {
		uint64_t reached = 0;
		for (uint32_t round = 7; round < 27; round++) {
			const uint64_t bits = chosen(count, round, 20);
			assert_int_equal(bits & NEIGHBOURS, NEIGHBOURS);
			assert_in_range(__builtin_popcountll(bits), 3, 4 + count / 20);
			/* The turn of a node does not depend on the others. */
			assert_true(round % 20 >= count || (bits >> round % 20 & 1) != 0);
			reached |= bits;
		}
		assert_int_equal(reached, (UINT64_C(1) << count) - 1);
		assert_int_equal(chosen(count, 7, 1), reached);
	}
}

static void in_a_small_cluster_all_get_every_message(void **state)
{
	(void)state;
	assert_int_equal(chosen(4, 1, 20), 15);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(neighbours_get_every_message_and_the_others_take_turns),
		cmocka_unit_test(in_a_small_cluster_all_get_every_message),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
