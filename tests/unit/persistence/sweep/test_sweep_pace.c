/* The pauses of a sweep under load. */
#include "persistence/sweep/sweep_pace.h"
#include "tests/support/test.h"

static void a_sweep_pauses_for_nine_tenths_of_the_time_above_1000_commands_a_second(void **state)
{
	(void)state;
	assert_int_equal(ps_sweep_pause_ms(1000, 1010), 9000);
	assert_int_equal(ps_sweep_pause_ms(20, 5000), 180);
}

static void a_sweep_does_not_pause_under_less_load(void **state)
{
	(void)state;
	assert_int_equal(ps_sweep_pause_ms(1000, 0), 0);
	assert_int_equal(ps_sweep_pause_ms(1000, 1000), 0);
	assert_int_equal(ps_sweep_pause_ms(20, 20), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			a_sweep_pauses_for_nine_tenths_of_the_time_above_1000_commands_a_second),
		cmocka_unit_test(a_sweep_does_not_pause_under_less_load),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
