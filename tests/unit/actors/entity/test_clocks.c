/* What time it is, by three clocks of which one may be wrong. */
/* Threads: one. */
#include "actors/entity/clocks.h"
#include "tests/support/test.h"

#define TRUE_MS UINT64_C(1800000000000) /* when the monotonic clock says 0 */
#define HOUR_MS INT64_C(3600000)
#define ABSENT  INT64_MAX

static void hear(struct ac_clocks *clocks, uint64_t node, int64_t off_ms, uint64_t now_ms)
{
	if (off_ms != ABSENT) {
		ac_clocks_heard(clocks, node, TRUE_MS + now_ms + (uint64_t)off_ms, now_ms);
	}
}

/* All as what they are off by. */
static void assert_time(
	const struct ac_clocks *clocks, int64_t own_ms, uint64_t now_ms, const int64_t expected[3])
{
	uint64_t true_ms = TRUE_MS + now_ms;
	struct ac_time time = ac_clocks_time(clocks, true_ms + (uint64_t)own_ms, now_ms);
	assert_int_equal(time.wall_ms - true_ms, expected[0]);
	assert_int_equal(time.earliest_ms - true_ms, expected[1]);
	assert_int_equal(time.latest_ms - true_ms, expected[2]);
}

static void a_wrong_clock_is_outvoted_and_a_tie_is_late(void **state)
{
	(void)state;
	static const struct {
		int64_t own, first, second, expected[3];
	} rows[] = {
		{HOUR_MS, ABSENT, ABSENT, {HOUR_MS, HOUR_MS, HOUR_MS}},
		{300, 0, -100, {300, 300, 300}},
		{HOUR_MS, 0, 0, {0, 0, 500}},
		{-HOUR_MS, 0, 0, {0, 0, 500}},
		{0, HOUR_MS, 0, {0, 0, 0}},
		{0, 0, -HOUR_MS, {0, 0, 0}},
		{0, HOUR_MS, -HOUR_MS, {0, 0, 0}},
		{0, -5000, -5000, {0, -5000, 0}}, /* or their frames were slow */
		{0, HOUR_MS, ABSENT, {0, 0, HOUR_MS + 500}},
		{0, -HOUR_MS, ABSENT, {0, -HOUR_MS, 0}},
	};
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		struct ac_clocks clocks = {0};
		hear(&clocks, 2, rows[i].first, 1000);
		hear(&clocks, 3, rows[i].second, 1000);
		assert_time(&clocks, rows[i].own, 5000, rows[i].expected);
	}
}

static void frames_that_waited_through_a_pause_change_nothing(void **state)
{
	(void)state;
	struct ac_clocks clocks = {0};
	hear(&clocks, 2, 0, 1000);
	for (int64_t age_ms = 60000; age_ms > 40000; age_ms -= 1000) {
		hear(&clocks, 2, -age_ms, 62000);
		assert_time(&clocks, 0, 62000, (int64_t[]){0, 0, 0});
	}
	hear(&clocks, 2, -HOUR_MS, 63000);
	hear(&clocks, 2, -HOUR_MS, 64000);
	assert_time(&clocks, 0, 64000, (int64_t[]){0, -HOUR_MS, 0});
	ac_clocks_forget(&clocks, 64000 + 599999);
	assert_int_equal(clocks.count, 1);
	ac_clocks_forget(&clocks, 64000 + 600000);
	assert_time(&clocks, 0, 700000, (int64_t[]){0, 0, 0});
}

static void nothing_fires_before_a_new_peer_has_told_its_time(void **state)
{
	(void)state;
	struct ac_clocks clocks = {0};
	ac_clocks_expect(&clocks, 1000);
	assert_int_equal(ac_clocks_time(&clocks, TRUE_MS, 2999).earliest_ms, 0);
	assert_time(&clocks, 0, 3000, (int64_t[]){0, 0, 0}); /* of an older release */
	hear(&clocks, 2, 0, 1001);
	assert_time(&clocks, 0, 1001, (int64_t[]){0, 0, 0});
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wrong_clock_is_outvoted_and_a_tie_is_late),
		cmocka_unit_test(frames_that_waited_through_a_pause_change_nothing),
		cmocka_unit_test(nothing_fires_before_a_new_peer_has_told_its_time),
	};
	return cmocka_run_group_tests_name("actors/clocks", tests, NULL, NULL);
}
