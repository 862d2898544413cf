/* The history check of transactions finds planted faults. Each history has a transfer from entity A to
 * entity B, which is invoked at 10 and returns at 50. */
#include "tests/clustersim/moments.h"
#include "tests/support/test.h"

enum {
	A,
	B
};

static void add_transfer(struct cs_moments *moments, uint64_t seq_a, uint64_t seq_b)
{
	const uint32_t moment = cs_moments_add(moments, (struct cs_moment){10, 50, 0});
	cs_moments_access(moments, (struct cs_access){moment, A, seq_a, 1});
	cs_moments_access(moments, (struct cs_access){moment, B, seq_b, 1});
}

static uint32_t add_read(
	struct cs_moments *moments, uint64_t sent, uint64_t returned, uint32_t entity, uint64_t seq)
{
	const uint32_t moment = cs_moments_add(moments, (struct cs_moment){sent, returned, 0});
	cs_moments_access(moments, (struct cs_access){moment, entity, seq, 0});
	return moment;
}

static bool is_serializable(struct cs_moments *moments)
{
	const bool is_good = cs_moments_check(moments) == NULL;
	cs_moments_done(moments);
	return is_good;
}

static void reads_that_overlap_may_see_both_sides_of_a_transaction(void **state)
{
	struct cs_moments moments = {0};
	(void)state;
	add_transfer(&moments, 0, 0);
	add_read(&moments, 20, 30, B, 1);
	add_read(&moments, 25, 35, A, 0);
	add_read(&moments, 40, 45, A, 1);
	assert_true(is_serializable(&moments));
}

/* Each entity alone is linearizable. */
static void a_half_that_is_seen_by_two_reads_is_found(void **state)
{
	struct cs_moments moments = {0};
	(void)state;
	add_transfer(&moments, 0, 0);
	add_read(&moments, 20, 30, B, 1);
	add_read(&moments, 31, 35, A, 0);
	assert_false(is_serializable(&moments));
}

static void a_half_that_is_seen_by_one_transaction_is_found(void **state)
{
	struct cs_moments moments = {0};
	(void)state;
	add_transfer(&moments, 0, 0);
	const uint32_t audit = add_read(&moments, 0, 100, B, 1);
	cs_moments_access(&moments, (struct cs_access){audit, A, 0, 0});
	assert_false(is_serializable(&moments));
}

static void transactions_in_opposite_orders_are_found(void **state)
{
	struct cs_moments moments = {0};
	(void)state;
	add_transfer(&moments, 0, 1);
	add_transfer(&moments, 1, 0);
	assert_false(is_serializable(&moments));
}

static void a_read_that_misses_an_acknowledged_transaction_is_found(void **state)
{
	struct cs_moments moments = {0};
	(void)state;
	add_transfer(&moments, 0, 0);
	add_read(&moments, 51, 60, A, 0);
	assert_false(is_serializable(&moments));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_that_overlap_may_see_both_sides_of_a_transaction),
		cmocka_unit_test(a_half_that_is_seen_by_two_reads_is_found),
		cmocka_unit_test(a_half_that_is_seen_by_one_transaction_is_found),
		cmocka_unit_test(transactions_in_opposite_orders_are_found),
		cmocka_unit_test(a_read_that_misses_an_acknowledged_transaction_is_found),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
