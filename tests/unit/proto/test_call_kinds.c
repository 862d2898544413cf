/* Threads: one. */
#include "proto/call_kinds.h"
#include "tests/support/test.h"

static void each_kind_has_somebody_who_answers_it(void **state)
{
	(void)state;
	for (unsigned i = 0; i < troupe__kind__descriptor.n_values; i++) {
		int kind = troupe__kind__descriptor.values[i].value;
		assert_int_not_equal(pr_kind_of((uint32_t)kind)->by, PR_BY_NOBODY);
	}
}

static void other_numbers_have_nobody(void **state)
{
	(void)state;
	uint32_t after = troupe__kind__descriptor.n_values;
	assert_int_equal(pr_kind_of(after)->by, PR_BY_NOBODY);
	assert_int_equal(pr_kind_of(UINT32_MAX)->by, PR_BY_NOBODY);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_kind_has_somebody_who_answers_it),
		cmocka_unit_test(other_numbers_have_nobody),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
