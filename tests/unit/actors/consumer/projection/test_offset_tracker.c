/* Threads: one. */
#include <string.h>

#include "actors/consumer/projection/offset_tracker.h"
#include "tests/support/test.h"

#define SHARDS 4u
static const bool all_mine[SHARDS] = {true, true, true, true};

static struct ac_projection_tracker tracker;

static void at(const uint64_t offsets[SHARDS], const bool mine[SHARDS])
{
	ac_projection_tracker_init(&tracker, "sums", SHARDS);
	ac_projection_tracker_restart(&tracker, offsets, NULL, mine);
}

/* The record's time is 1000 ms plus its shard. */
static struct ac_projection_event record(uint32_t shard, uint64_t offset, const char *depends_on)
{
	return (struct ac_projection_event){.shard = shard,
		.offset = offset,
		.time_ms = 1000 + shard,
		.depends_on = depends_on};
}

static bool admit(uint32_t shard, uint64_t offset, const char *depends_on, uint64_t now_ns)
{
	const struct ac_projection_event first = record(shard, offset, depends_on);
	return ac_projection_tracker_admit(&tracker, &first, now_ns);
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
	at((uint64_t[]){5, 5, 5, 5}, all_mine);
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
	at((uint64_t[]){5, 5, 5, 5}, all_mine);
	const uint64_t from[SHARDS] = {5, 5, 6, 5};
	const uint64_t upto[SHARDS] = {8, 5, 9, 7};
	uint64_t next[SHARDS];
	assert_false(admit(3, 6, "0:100", 1));
	ac_projection_tracker_next(&tracker, from, upto, next);
	assert_memory_equal(next, ((uint64_t[]){8, 5, 5, 5}), sizeof(next));
	ac_projection_tracker_done(&tracker);
}

static void rewinds_to_where_the_transaction_began(void **state)
{
	(void)state;
	at((uint64_t[]){1, 1, 1, 1}, all_mine);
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
	at((uint64_t[]){1, 1, 1, 1}, mine);
	const char *causes = "1:3,2:2,3:99"; /* A cause in its own shard needs no wait. */
	assert_false(admit(3, 2, causes, 1));
	assert_false(ac_projection_tracker_usable(&tracker, (uint64_t[]){0, 0, 0, 0}, 3));
	assert_int_equal(ac_projection_tracker_release(&tracker), 0);
	tracker.applied[1] = 3;
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	assert_false(admit(3, 2, causes, 1));
	assert_true(ac_projection_tracker_waits_for_others(&tracker));
	tracker.others[2] = 2;
	assert_false(ac_projection_tracker_waits_for_others(&tracker));
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	assert_true(admit(3, 2, causes, 1));
	ac_projection_tracker_done(&tracker);
}

/* Shard 0 waits for a filtered record before the one at which shard 1 waits. */
static void a_held_shard_has_passed_what_was_filtered_out(void **state)
{
	(void)state;
	at((uint64_t[]){1, 1, 1, 1}, all_mine);
	assert_false(admit(0, 4, "1:2", 1));
	assert_false(admit(1, 3, "0:9", 1));
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	ac_projection_tracker_done(&tracker);
}

static void a_hold_that_comes_again_is_as_old_as_it_was(void **state)
{
	(void)state;
	at((uint64_t[]){1, 1, 1, 1}, all_mine);
	assert_false(admit(3, 2, "0:9", 10));
	ac_projection_tracker_rewind(&tracker);
	assert_false(admit(3, 2, "0:9", 20));
	assert_int_equal(tracker.holds[3].since_ns, 10);
	assert_int_equal(ac_projection_tracker_ignore(&tracker), 1);
	assert_true(admit(3, 2, "0:9", 30));
	ac_projection_tracker_done(&tracker);
}

static void only_a_cause_beyond_the_end_is_given_up_and_only_after_the_limit(void **state)
{
	(void)state;
	const uint64_t due_ms = 1000 + AC_CAUSE_WAIT_MS;
	at((uint64_t[]){1, 1, 1, 1}, all_mine);
	assert_false(admit(0, 2, "1:8,2:7", 1));
	assert_null(ac_projection_tracker_doubtful(&tracker, 0, due_ms - 1));
	tracker.ends[1] = tracker.ends[2] = 7;
	assert_non_null(ac_projection_tracker_doubtful(&tracker, 0, due_ms));
	tracker.absences[1] = (struct ac_cause_absence){8, due_ms - 1};
	assert_int_equal(ac_projection_tracker_release(&tracker), 0);
	tracker.absences[1] = (struct ac_cause_absence){9, due_ms};
	assert_int_equal(ac_projection_tracker_release(&tracker), 0);
	tracker.absences[1] = (struct ac_cause_absence){8, due_ms};
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	assert_false(admit(0, 2, "1:8,2:7", 1));
	assert_null(ac_projection_tracker_doubtful(&tracker, 0, UINT64_MAX));
	assert_int_equal(ac_projection_tracker_release(&tracker), 0);
	tracker.applied[2] = 7;
	assert_int_equal(ac_projection_tracker_release(&tracker), 1);
	assert_true(admit(0, 2, "1:8,2:7", 1));
	assert_true(admit(0, 3, "9:1", 1)); /* of a store with more shards */
	ac_projection_tracker_done(&tracker);
}

/* Shards 0 and 1 wait for each other, and different instances write them. */
static void only_the_instance_with_the_oldest_record_breaks_a_cycle(void **state)
{
	(void)state;
	const struct ac_projection_event records[] = {record(0, 2, "1:2"), record(1, 2, "0:2")};
	for (uint32_t own = 0; own < 2; own++) {
		at((uint64_t[]){1, 1, 1, 1}, (bool[SHARDS]){own == 0, own == 1});
		assert_false(ac_projection_tracker_admit(&tracker, &records[own], 1));
		ac_projection_tracker_note_foreign(&tracker, &records[1 - own]);
		ac_causes_break_cycles(&tracker.causes);
		assert_int_equal(ac_projection_tracker_release(&tracker), own == 0);
		ac_projection_tracker_done(&tracker);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_tokens_and_places),
		cmocka_unit_test(a_page_from_further_on_is_of_no_use),
		cmocka_unit_test(asks_behind_the_page_at_hand),
		cmocka_unit_test(rewinds_to_where_the_transaction_began),
		cmocka_unit_test(holds_until_every_cause_is_there),
		cmocka_unit_test(a_held_shard_has_passed_what_was_filtered_out),
		cmocka_unit_test(only_a_cause_beyond_the_end_is_given_up_and_only_after_the_limit),
		cmocka_unit_test(only_the_instance_with_the_oldest_record_breaks_a_cycle),
		cmocka_unit_test(a_hold_that_comes_again_is_as_old_as_it_was),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
