/* When requests to a destination may begin. */
#include "cmd/trouped/effects/breaker.h"
#include "tests/support/test.h"

#define LIMIT 16u

enum {
	ONE = 1,
	OTHER,
	THIRD
};

static struct td_breaker breaker;
static uint64_t now_ms;

static int begin(void **state)
{
	(void)state;
	breaker = (struct td_breaker){0};
	now_ms = 1000000;
	return 0;
}

static bool admits(uint64_t url)
{
	return td_breaker_admits(&breaker, url, LIMIT, now_ms);
}

static void request(uint32_t times, uint64_t url, enum td_sign sign)
{
	for (uint32_t i = 0; i < times; i++) {
		assert_true(admits(url));
		td_breaker_end(&breaker, td_breaker_begin(&breaker), url, sign, now_ms);
	}
}

static void pauses_double_up_to_30_s_and_an_answer_ends_them(void **state)
{
	static const uint32_t pauses_ms[] = {1000, 2000, 4000, 8000, 16000, 30000, 30000};
	(void)state;
	request(5, ONE, TD_SIGN_UNREACHED);
	for (size_t i = 0; i < sizeof(pauses_ms) / sizeof(pauses_ms[0]); i++) {
		now_ms += pauses_ms[i] - 1;
		assert_false(admits(ONE) || admits(OTHER));
		now_ms++;
		request(1, ONE, TD_SIGN_UNREACHED);
	}
	now_ms += 30000;
	request(1, ONE, TD_SIGN_WELL);
	request(5, ONE, TD_SIGN_UNREACHED);
	assert_false(admits(ONE));
	now_ms += 1000;
	assert_true(admits(ONE));
}

static void one_probe_goes_at_a_time(void **state)
{
	(void)state;
	request(5, ONE, TD_SIGN_UNWELL);
	now_ms += 1000;
	assert_true(td_breaker_begin(&breaker));
	now_ms += 100000;
	assert_false(admits(ONE) || admits(OTHER));
	td_breaker_end(&breaker, true, ONE, TD_SIGN_NONE, now_ms);
	assert_true(admits(ONE) && td_breaker_is_open(&breaker));
}

static void requests_that_fail_together_make_one_pause(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < LIMIT; i++) {
		assert_true(admits(ONE));
		assert_false(td_breaker_begin(&breaker));
	}
	assert_false(admits(OTHER));
	for (uint32_t i = 0; i < LIMIT; i++) {
		td_breaker_end(&breaker, false, ONE, TD_SIGN_UNWELL, now_ms);
	}
	assert_false(admits(ONE));
	now_ms += 1000;
	assert_true(admits(ONE));
}

static void failures_count_only_in_a_row(void **state)
{
	(void)state;
	for (int i = 0; i < 10; i++) {
		request(4, ONE, TD_SIGN_UNWELL);
		request(1, ONE, TD_SIGN_WELL);
	}
	request(5, ONE, TD_SIGN_UNWELL);
	assert_false(admits(ONE));
}

static void a_bad_url_does_not_open_it_while_another_does_well(void **state)
{
	(void)state;
	request(1, OTHER, TD_SIGN_WELL);
	now_ms += 59999;
	request(100, ONE, TD_SIGN_UNWELL);
	now_ms++;
	request(5, ONE, TD_SIGN_UNWELL);
	assert_false(admits(ONE));
	request(1, OTHER, TD_SIGN_WELL);
	assert_false(td_breaker_is_open(&breaker));
}

static void a_second_bad_url_shows_that_it_is_the_host(void **state)
{
	(void)state;
	request(5, ONE, TD_SIGN_UNWELL);
	request(1, OTHER, TD_SIGN_UNWELL);
	assert_false(admits(ONE) || admits(OTHER) || admits(THIRD));
}

static void a_url_that_hangs_leaves_room_for_others(void **state)
{
	(void)state;
	request(1, ONE, TD_SIGN_UNWELL);
	while (admits(ONE)) {
		(void)td_breaker_begin(&breaker);
	}
	assert_int_equal(breaker.under_way, 12);
	assert_true(admits(OTHER));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(pauses_double_up_to_30_s_and_an_answer_ends_them, begin),
		cmocka_unit_test_setup(one_probe_goes_at_a_time, begin),
		cmocka_unit_test_setup(requests_that_fail_together_make_one_pause, begin),
		cmocka_unit_test_setup(failures_count_only_in_a_row, begin),
		cmocka_unit_test_setup(a_bad_url_does_not_open_it_while_another_does_well, begin),
		cmocka_unit_test_setup(a_second_bad_url_shows_that_it_is_the_host, begin),
		cmocka_unit_test_setup(a_url_that_hangs_leaves_room_for_others, begin),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
