#include <string.h>

#include "actors/module/crashes.h"
#include "runtime/base/build_id.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

static uint8_t note[AC_CRASH_BYTES];

/* Each is newer than all before. */
static struct rt_bytes noted(uint64_t key, uint64_t wider)
{
	static uint64_t time_ms;
	const struct ac_crash crash = {
		.time_ms = ++time_ms, .build = rt_build_id_at(note), .keys = {key, wider}};
	ac_crash_encode(&crash, note);
	return rt_bytes_of(note, sizeof(note));
}

static void counts_a_note_once(void **state)
{
	(void)state;
	struct rt_bytes first = noted(1, 0);
	assert_true(ac_crashes_merge(first));
	assert_false(ac_crashes_merge(first));
	assert_false(ac_crashes_is_quarantined(1, 0, NULL));
	assert_true(ac_crashes_merge(noted(1, 0)));
	assert_true(ac_crashes_is_quarantined(1, 0, NULL));
}

static void bars_the_wider_key_after_two_entities(void **state)
{
	(void)state;
	assert_true(ac_crashes_merge(noted(2, 4)));
	assert_true(ac_crashes_merge(noted(2, 4)));
	assert_false(ac_crashes_is_quarantined(4, 0, NULL));
	assert_true(ac_crashes_merge(noted(3, 4)));
	assert_true(ac_crashes_is_quarantined(4, 0, NULL));
}

static void ignores_a_note_that_is_cut_or_damaged(void **state)
{
	(void)state;
	uint64_t seed = 1;
	for (size_t i = 0; i < AC_CRASH_BYTES; i++) {
		struct rt_bytes whole = noted(5, 0);
		assert_false(ac_crashes_merge(rt_bytes_of(note, i)));
		note[i] ^= (uint8_t)(1 + rt_random_splitmix(&seed) % 255);
		assert_false(ac_crashes_merge(whole));
	}
}

static void keeps_the_newest_in_whatever_order_they_come(void **state)
{
	static uint8_t all[3 * AC_CRASHES_MAX][AC_CRASH_BYTES];
	static uint8_t kept[AC_CRASHES_MAX * AC_CRASH_BYTES];
	const size_t count = sizeof(all) / sizeof(all[0]);
	(void)state;
	for (size_t i = count; i > 0; i--) {
		memcpy(all[i - 1], noted(100 + i, 0).data, AC_CRASH_BYTES);
	}
	for (size_t i = 0; i < count; i++) {
		(void)ac_crashes_merge(rt_bytes_of(all[i * 77 % count], AC_CRASH_BYTES));
	}
	assert_int_equal(ac_crashes_encode(kept), sizeof(kept));
	assert_memory_equal(kept, all, sizeof(kept));
	/* Else nodes would pass them on for ever. */
	assert_false(ac_crashes_merge(rt_bytes_of(all, sizeof(all))));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(counts_a_note_once),
		cmocka_unit_test(bars_the_wider_key_after_two_entities),
		cmocka_unit_test(ignores_a_note_that_is_cut_or_damaged),
		cmocka_unit_test(keeps_the_newest_in_whatever_order_they_come),
	};
	rt_build_ids_load();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
