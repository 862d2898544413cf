/* A machine that sleeps: CLOCK_MONOTONIC stands still meanwhile, CLOCK_BOOTTIME does not. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "runtime/base/clock.h"
#include "runtime/sched/thread.h"
#include "tests/support/test.h"

#define HOUR_S 3600

static time_t slept_s;

/* Instead of the C library's, for this program and for libuv. */
int clock_gettime(clockid_t id, struct timespec *out)
{
	int result = (int)syscall(SYS_clock_gettime, id, out);
	out->tv_sec += id == CLOCK_BOOTTIME || id == CLOCK_REALTIME ? slept_s : 0;
	return result;
}

static void goes_on_while_the_machine_sleeps(void **state)
{
	uint64_t before = rt_clock_now_ns();
	(void)state;
	slept_s += HOUR_S;
	assert_true(rt_clock_now_ns() - before >= HOUR_S * UINT64_C(1000000000));
}

/* By this clock leases of reads end. */
static void so_does_the_clock_of_a_worker(void **state)
{
	const struct rt_system_options options = {.threads = 1};
	struct rt_system *system = NULL;
	(void)state;
	assert_int_equal(rt_system_new(&options, &system, NULL), RT_OK);
	uint64_t before = rt_thread_clock_ms(rt_system_thread(system, 0));
	slept_s += HOUR_S;
	assert_true(rt_thread_clock_ms(rt_system_thread(system, 0)) - before >= HOUR_S * 1000u);
	rt_system_free(system);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(goes_on_while_the_machine_sleeps),
		cmocka_unit_test(so_does_the_clock_of_a_worker),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
