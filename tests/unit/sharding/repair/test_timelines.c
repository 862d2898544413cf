/* Which stamps a data directory has, and which show that it is an old copy. */
#include "sharding/repair/timelines.h"
#include "tests/support/test.h"

static struct sh_timelines restarted(const struct sh_timelines *before, uint64_t progress)
{
	uint8_t row[SH_TIMELINES_BYTES];
	struct sh_timelines after;
	assert_true(sh_timelines_decode(sh_timelines_encode(before, row), &after));
	sh_timelines_end(&after, progress);
	return after;
}

static void a_copy_never_gets_the_stamps_of_its_original(void **state)
{
	struct sh_timelines original = {0};
	(void)state;
	sh_timelines_advance(&original, 7, 100);
	const struct sh_stamp shared = sh_timelines_newest(&original);
	struct sh_timelines copy = original;
	sh_timelines_advance(&original, 7, 101);
	const struct sh_stamp same_start = sh_timelines_newest(&original);
	original = restarted(&original, 102);
	sh_timelines_advance(&original, 8, 103);
	const struct sh_stamp next_start = sh_timelines_newest(&original);
	assert_true(sh_timelines_include(&original, &same_start));
	assert_true(sh_timelines_include(&original, &next_start));
	for (uint64_t start = 0; start < 3 * SH_TIMELINES; start++) {
		assert_true(sh_timelines_include(&copy, &shared));
		assert_false(sh_timelines_include(&copy, &same_start));
		assert_false(sh_timelines_include(&copy, &next_start));
		copy = restarted(&copy, 100 + 10 * start);
		if (start % 4 == 3) {
			sh_timelines_advance(&copy, 1000 + start, 105 + 10 * start);
		}
	}
}

static void a_peer_that_was_away_for_long_accuses_nobody(void **state)
{
	struct sh_timelines own = {0};
	const struct sh_stamp blank = sh_timelines_newest(&own);
	(void)state;
	sh_timelines_advance(&own, 1, 10);
	const struct sh_stamp first = sh_timelines_newest(&own);
	for (uint64_t start = 2; start < 3 * SH_TIMELINES; start++) {
		own = restarted(&own, 10 * start - 5);
		sh_timelines_advance(&own, start, 10 * start);
		assert_true(
			sh_timelines_include(&own, &blank) && sh_timelines_include(&own, &first));
	}
}

static void a_refill_voids_earlier_stamps(void **state)
{
	const struct sh_timelines before = {0}, refilled = {.era = 5};
	const struct sh_stamp lost = {0, 7, 100}, since = sh_timelines_newest(&refilled);
	(void)state;
	assert_true(sh_timelines_include(&refilled, &lost));
	assert_false(sh_timelines_include(&before, &since));
}

static void a_malformed_row_is_refused(void **state)
{
	uint8_t row[SH_TIMELINES_BYTES + 16] = {1};
	struct sh_timelines out;
	(void)state;
	const size_t sizes[] = {0, 17, 34, sizeof(row)};
	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		assert_false(sh_timelines_decode(rt_bytes_of(row, sizes[i]), &out));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_copy_never_gets_the_stamps_of_its_original),
		cmocka_unit_test(a_peer_that_was_away_for_long_accuses_nobody),
		cmocka_unit_test(a_refill_voids_earlier_stamps),
		cmocka_unit_test(a_malformed_row_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
