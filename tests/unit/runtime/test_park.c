#include "runtime/sched/park.h"
#include "tests/support/test.h"

static void exactly_one_poster_wakes_a_parked_thread(void **state)
{
	(void)state;
	_Atomic uint32_t word = 0;
	assert_false(rt_park_take(&word));
	assert_false(rt_park_notify(&word));
	assert_false(rt_park_enter(&word)); /* A notification is pending. */
	assert_true(rt_park_take(&word));
	assert_true(rt_park_enter(&word));
	assert_true(rt_park_notify(&word));
	assert_false(rt_park_notify(&word));
	assert_true(rt_park_take(&word));
	assert_true(rt_park_enter(&word));
	rt_park_leave(&word); /* A timer woke the thread. */
	assert_false(rt_park_notify(&word));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(exactly_one_poster_wakes_a_parked_thread),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
