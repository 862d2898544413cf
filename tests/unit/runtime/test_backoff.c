/* The delays of an exponential backoff. */
/* Threads: one. */
#include "runtime/base/backoff.h"
#include "tests/support/test.h"

static void a_delay_doubles_up_to_its_limit(void **state)
{
	(void)state;
	assert_int_equal(rt_backoff_ms(0, 50, 1000), 50);
	assert_int_equal(rt_backoff_ms(4, 50, 1000), 800);
	assert_int_equal(rt_backoff_ms(5, 50, 1000), 1000);
	assert_int_equal(rt_backoff_next_ms(0, 50, 1000), 50);
	assert_int_equal(rt_backoff_next_ms(400, 50, 1000), 800);
	assert_int_equal(rt_backoff_next_ms(800, 50, 1000), 1000);
}

static void many_retries_do_not_overflow(void **state)
{
	(void)state;
	assert_int_equal(rt_backoff_ms(64, 1024, 5000), 5000);
	assert_int_equal(rt_backoff_ms(UINT32_MAX, UINT32_MAX, UINT32_MAX), UINT32_MAX);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_delay_doubles_up_to_its_limit),
		cmocka_unit_test(many_retries_do_not_overflow),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
