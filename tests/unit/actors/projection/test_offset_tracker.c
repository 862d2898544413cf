/* Threads: one. */
#include <string.h>

#include "actors/projection/offset_tracker.h"
#include "tests/support/test.h"

#define SHARDS 4u
static const bool all_mine[SHARDS] = {true, true, true, true};

static struct ac_projection_tracker at(const uint64_t offsets[SHARDS], const bool mine[SHARDS])
{
	struct ac_projection_tracker tracker;
	ac_projection_tracker_init(&tracker, SHARDS);
	ac_projection_tracker_restart(&tracker, offsets, NULL, mine);
	return tracker;
}

static void reads_tokens_and_places(void **state)
{
	(void)state;
	uint64_t offsets[SHARDS];
	assert_true(ac_projection_parse_position(SHARDS, "f1.a..3", offsets));
	assert_memory_equal(offsets, ((uint64_t[]){10, 0, 3, 0}), sizeof(offsets));
	assert_true(ac_projection_parse_position(SHARDS, "3:7", offsets));
	assert_memory_equal(offsets, ((uint64_t[]){0, 0, 0, 7}), sizeof(offsets));
	assert_false(ac_projection_parse_position(SHARDS, "4:7", offsets));
	assert_false(ac_projection_parse_position(SHARDS, "end", offsets));
}

static void a_page_from_further_on_is_of_no_use(void **state)
{
	(void)state;
	struct ac_projection_tracker tracker = at((uint64_t[]){5, 5, 5, 5}, all_mine);
	const uint64_t from[SHARDS] = {5, 6, 4, 0};
	assert_true(ac_projection_tracker_usable(&tracker, from, 0));
	assert_false(ac_projection_tracker_usable(&tracker, from, 1));
	assert_true(ac_projection_tracker_usable(&tracker, from, 2));
	ac_projection_tracker_page_done(&tracker, from, (uint64_t[]){9, 9, 9, 3}, NULL);
	assert_memory_equal(tracker.applied, ((uint64_t[]){9, 5, 9, 5}), sizeof(from));
	assert_true(ac_projection_tracker_dirty(&tracker));
	ac_projection_tracker_done(&tracker);
}

/* While a page is being applied the next one is asked from behind it, but for shards of which the
 * page is of no use. */
static void asks_behind_the_page_at_hand(void **state)
{
	(void)state;
	struct ac_projection_tracker tracker = at((uint64_t[]){5, 5, 5, 5}, all_mine);
	const uint64_t from[SHARDS] = {5, 5, 6, 5};
	const uint64_t upto[SHARDS] = {8, 5, 9, 7};
	uint64_t next[SHARDS];
	ac_projection_tracker_hold(&tracker, 3, 6, (uint64_t[]){100, 0, 0, 0}, 1);
	ac_projection_tracker_next(&tracker, from, upto, next);
	assert_memory_equal(next, ((uint64_t[]){8, 5, 5, 5}), sizeof(next));
	ac_projection_tracker_done(&tracker);
}

static void rewinds_to_where_the_transaction_began(void **state)
{
	(void)state;
	struct ac_projection_tracker tracker = at((uint64_t[]){1, 1, 1, 1}, all_mine);
	tracker.applied[2] = 4; /* passed over by the filter */
	ac_projection_tracker_begin(&tracker);
	tracker.applied[0] = 9;
	ac_projection_tracker_rewind(&tracker);
	assert_memory_equal(tracker.applied, ((uint64_t[]){1, 1, 4, 1}), 4 * sizeof(uint64_t));
	ac_projection_tracker_done(&tracker);
}

static void holds_until_every_cause_is_there(void **state)
{
	(void)state;
	const bool mine[SHARDS] = {true, true, false, true};
	struct ac_projection_tracker tracker = at((uint64_t[]){1, 1, 1, 1}, mine);
	const uint64_t wants[SHARDS] = {0, 3, 2, 99}; /* of 3 itself: order sees to it */
	assert_false(ac_projection_tracker_met(&tracker, 3, wants));
	ac_projection_tracker_hold(&tracker, 3, 2, wants, 1);
	assert_false(ac_projection_tracker_usable(&tracker, (uint64_t[]){0, 0, 0, 0}, 3));
	assert_true(ac_projection_tracker_waits_for_others(&tracker));
	tracker.applied[1] = 3;
	assert_int_equal(ac_projection_tracker_release(&tracker), 0);
	tracker.others[2] = 2;
	assert_false(ac_projection_tracker_waits_for_others(&tracker));
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	assert_int_equal(tracker.held, 0);
	ac_projection_tracker_done(&tracker);
}

/* Each waits for what stands, filtered, before the record that the other one waits at. */
static void two_shards_do_not_wait_for_each_other(void **state)
{
	(void)state;
	struct ac_projection_tracker tracker = at((uint64_t[]){1, 1, 1, 1}, all_mine);
	ac_projection_tracker_hold(&tracker, 0, 4, (uint64_t[]){0, 2, 0, 0}, 1);
	ac_projection_tracker_hold(&tracker, 1, 3, (uint64_t[]){3, 0, 0, 0}, 1);
	assert_int_equal(ac_projection_tracker_release(&tracker), 2);
	ac_projection_tracker_done(&tracker);
}

static void a_hold_that_comes_again_is_as_old_as_it_was(void **state)
{
	(void)state;
	struct ac_projection_tracker tracker = at((uint64_t[]){1, 1, 1, 1}, all_mine);
	const uint64_t wants[SHARDS] = {9, 0, 0, 0};
	ac_projection_tracker_hold(&tracker, 3, 2, wants, 10);
	ac_projection_tracker_rewind(&tracker);
	ac_projection_tracker_hold(&tracker, 3, 2, wants, 20);
	assert_int_equal(tracker.holds[3].since_ns, 10);
	assert_int_equal(ac_projection_tracker_ignore(&tracker), 1);
	assert_int_equal(tracker.holds[3].ignored, 2);
	ac_projection_tracker_done(&tracker);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_tokens_and_places),
		cmocka_unit_test(a_page_from_further_on_is_of_no_use),
		cmocka_unit_test(asks_behind_the_page_at_hand),
		cmocka_unit_test(rewinds_to_where_the_transaction_began),
		cmocka_unit_test(holds_until_every_cause_is_there),
		cmocka_unit_test(two_shards_do_not_wait_for_each_other),
		cmocka_unit_test(a_hold_that_comes_again_is_as_old_as_it_was),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
