/* A view is built beside the live one and takes its place, and readers never step back. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/support/viewbed.h"

#define COUNT "SELECT coalesce(sum(sum), 0) AS n FROM item"

/* So many events of shard 0, one more in item 1 each. */
static void write_to(struct ps_view *view, uint64_t from, uint64_t to)
{
	viewbed_begin(view);
	for (uint64_t i = from; i < to; i++) {
		assert_true(bed_add(view, (int64_t)(i % 100), 1));
	}
	ps_view_advance(view, 0, to, 0);
	viewbed_commit(view);
}

static void swap(struct ps_view *view)
{
	struct rt_errinfo info = {0};
	if (ps_view_seal(view, &info) != RT_OK || ps_view_swap(view, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
}

static void a_built_view_takes_the_place_of_the_live_one(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *live = viewbed_alone(bed);
	write_to(live, 0, 10);
	assert_int_equal(ps_view_generation(live), 1);
	struct ps_view *next = viewbed_build(bed);
	assert_int_equal(ps_view_generation(next), 2);
	write_to(next, 0, 4);
	assert_string_equal(viewbed_ask(bed, COUNT), "10");
	assert_err(ps_view_swap(next, NULL), RT_E_INVAL); /* not sealed */
	assert_err(ps_view_seal(next, NULL), RT_OK);
	struct rt_errinfo info = {0};
	assert_err(ps_view_swap(next, &info), RT_E_AGAIN);
	assert_non_null(strstr(info.text, "shard 0 of the new generation is at 4"));
	write_to(live, 10, 12);
	write_to(next, 4, 13);
	assert_string_equal(viewbed_ask(bed, COUNT), "12");
	assert_err(ps_view_swap(next, NULL), RT_OK);
	assert_string_equal(viewbed_ask(bed, COUNT), "13");
	/* The new one goes on as the live one, the old one is fenced. */
	write_to(next, 13, 20);
	assert_string_equal(viewbed_ask(bed, COUNT), "20");
	viewbed_begin(live);
	ps_view_advance(live, 0, 14, 0);
	assert_err(ps_view_commit(live, NULL), RT_E_FENCED);
	bool mine[BED_SHARDS];
	assert_err(ps_view_share(live, 10000, mine, NULL, NULL), RT_E_FENCED);
	ps_view_close(live);
	assert_err(ps_view_share(next, 10000, mine, NULL, NULL), RT_OK);
	write_to(next, 20, 21);
	ps_view_close(next);
	live = viewbed_alone(bed);
	assert_int_equal(ps_view_generation(live), 2);
	ps_view_close(live);
}

static void the_one_before_can_come_back(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	struct ps_view *live = viewbed_alone(bed);
	write_to(live, 0, 3);
	assert_err(ps_view_swap_back(&bed->options, &info), RT_E_NOTFOUND);
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 5);
	swap(next);
	ps_view_close(live);
	ps_view_close(next);
	assert_err(ps_view_swap_back(&bed->options, NULL), RT_OK);
	assert_string_equal(viewbed_ask(bed, COUNT), "3");
	live = viewbed_alone(bed);
	assert_int_equal(ps_view_generation(live), 1);
	write_to(live, 3, 4);
	ps_view_close(live);
	assert_err(ps_view_swap_back(&bed->options, NULL), RT_OK);
	assert_string_equal(viewbed_ask(bed, COUNT), "5");
	/* A build drops what was kept. */
	next = viewbed_build(bed);
	assert_int_equal(ps_view_generation(next), 3);
	assert_err(ps_view_swap_back(&bed->options, NULL), RT_E_NOTFOUND);
	ps_view_close(next);
}

static void expect_setting(struct ps_view *view, const char *name, const char *expected)
{
	char *found = NULL;
	assert_err(ps_view_setting_get(view, name, &found, NULL), RT_OK);
	assert_string_equal(found == NULL ? "-" : found, expected);
	free(found);
}

static void set(struct ps_view *view, const char *name, const char *value)
{
	struct rt_errinfo info = {0};
	if (ps_view_setting_put(view, name, value, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
}

/* Those about the generation itself stay with it. */
static void settings_hold_in_the_one_that_takes_its_place(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *live = viewbed_alone(bed);
	set(live, "paused", "1");
	set(live, "colour", "red");
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 1);
	set(live, "paused", "");
	set(live, "colour", "blue");
	set(live, "hold", "somebody");
	swap(next);
	expect_setting(next, "paused", "");
	expect_setting(next, "colour", "blue");
	expect_setting(next, "hold", "-");
	/* Too late for the old one. */
	assert_err(ps_view_setting_put(live, "colour", "green", NULL), RT_E_FENCED);
	expect_setting(live, "colour", "blue");
	set(next, "colour", "white");
	ps_view_close(live);
	ps_view_close(next);
	assert_err(ps_view_swap_back(&bed->options, NULL), RT_OK);
	live = viewbed_alone(bed);
	assert_int_equal(ps_view_generation(live), 1);
	expect_setting(live, "colour", "white");
	expect_setting(live, "hold", "somebody");
	ps_view_close(live);
}

/* The offsets of another history say nothing. */
static void one_of_another_history_is_replaced_wherever_it_is(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *live = viewbed_alone(bed);
	write_to(live, 0, 10);
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 4);
	assert_err(ps_view_seal(next, NULL), RT_OK);
	assert_err(ps_view_swap(next, NULL), RT_E_AGAIN);
	assert_err(ps_view_replace(next, NULL), RT_OK);
	assert_string_equal(viewbed_ask(bed, COUNT), "4");
	ps_view_close(live);
	ps_view_close(next);
}

static void one_builds_at_a_time(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	struct ps_view *second = NULL;
	struct ps_view *live = viewbed_alone(bed);
	struct ps_view *next = viewbed_build(bed);
	assert_err(ps_view_build(&bed->options, &second, &info), RT_E_AGAIN);
	assert_non_null(strstr(info.text, "another instance"));
	ps_view_close(next);
	next = viewbed_build(bed);
	swap(next);
	/* Who waited to replace the one of before is told that it is done. */
	struct ps_view_options late = bed->options;
	late.instead_of = 1;
	assert_err(ps_view_build(&late, &second, &info), RT_E_FENCED);
	/* The next one may be begun while the handle of the last one is the live one. */
	ps_view_close(live);
	second = viewbed_build(bed);
	assert_int_equal(ps_view_generation(second), 3);
	ps_view_close(second);
	ps_view_close(next);
}

static void a_build_that_was_closed_goes_on(void **state)
{
	struct viewbed *bed = *state;
	uint64_t offsets[BED_SHARDS];
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 50);
	ps_view_close(next);
	next = viewbed_build(bed);
	assert_err(ps_view_offsets(next, offsets, NULL), RT_OK);
	assert_int_equal(offsets[0], 50);
	write_to(next, 50, 160); /* also into rows that are there */
	swap(next);
	assert_string_equal(viewbed_ask(bed, COUNT), "160");
	ps_view_close(next);
	/* Without the secondary indexes it would answer as well: are they there? */
	if (!bed->postgres) {
		assert_string_equal(
			viewbed_ask(bed, "SELECT count(*) AS n FROM sqlite_master "
					 "WHERE type = 'index' AND name LIKE 'item\\_\\_%' "
					 "ESCAPE '\\'"),
			"2");
	} else {
		assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM pg_indexes "
						     "WHERE schemaname = 'bed_1' AND indexname "
						     "LIKE 'item\\_\\_%'"),
			"2");
	}
}

static void a_build_of_other_tables_is_begun_anew(void **state)
{
	struct viewbed *bed = *state;
	uint64_t offsets[BED_SHARDS];
	struct ps_view *live = viewbed_alone(bed);
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 50);
	ps_view_close(next);
	struct troupe_projection changed = bed_projection;
	changed.version = 2;
	bed->options.projection = &changed;
	next = viewbed_build(bed);
	assert_err(ps_view_offsets(next, offsets, NULL), RT_OK);
	assert_int_equal(offsets[0], 0);
	write_to(next, 0, 7);
	swap(next);
	assert_string_equal(viewbed_ask(bed, COUNT), "7");
	ps_view_close(next);
	ps_view_close(live);
}

/* A transaction that fails halfway is taken back in a build too, where no journal is on the
 * disk. */
static void a_build_survives_a_row_that_cannot_be_stored(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *live = viewbed_alone(bed);
	struct ps_view *next = viewbed_build(bed);
	write_to(next, 0, 1000);
	viewbed_begin(next);
	assert_true(bed_add(next, 7000, INT64_MAX));
	ps_view_advance(next, 1, 1, 0);
	viewbed_commit(next);
	viewbed_begin(next);
	for (int64_t i = 0; i < 7001; i++) {
		assert_true(bed_add(next, i, 1));
	}
	ps_view_advance(next, 1, 2, 0);
	assert_err(ps_view_commit(next, NULL), RT_E_INVAL);
	write_to(next, 1000, 1100);
	swap(next);
	assert_string_equal(
		viewbed_ask(bed, "SELECT sum(sum) AS s, count(*) AS n FROM item WHERE id < 7000"),
		"1100,100");
	ps_view_close(live);
	ps_view_close(next);
}

/* ---- readers ---- */
struct counter {
	const struct ps_view_options *options;
	_Atomic bool stop;
	_Atomic uint32_t failures;
	_Atomic uint64_t answers, last;
	char text[512];
};

static bool take_number(void *arg, const struct ps_view_row *row)
{
	*(int64_t *)arg = row->values[0].integer;
	return true;
}

/* Rows and offsets are of one snapshot, and neither ever steps back. */
static void *count(void *arg)
{
	struct counter *counter = arg;
	struct ps_view_reader *reader = NULL;
	struct rt_errinfo info = {0};
	if (ps_view_reader_open(counter->options, &reader, &info) != RT_OK) {
		counter->failures++;
		return NULL;
	}
	while (!counter->stop) {
		int64_t sum = -1;
		uint64_t offsets[BED_SHARDS] = {0};
		rt_err err = ps_view_query(reader, COUNT, NULL, 0, 10000, take_number, &sum,
			&(struct ps_view_position){.offsets = offsets}, &info);
		if (err == RT_E_AGAIN) {
			continue;
		}
		if (err != RT_OK || (uint64_t)sum < counter->last || (uint64_t)sum != offsets[0]) {
			snprintf(counter->text, sizeof(counter->text),
				"%s: sum %lld, offset %llu, before %llu: %.200s", rt_err_name(err),
				(long long)sum, (unsigned long long)offsets[0],
				(unsigned long long)counter->last, info.text);
			counter->failures++;
			break;
		}
		counter->last = (uint64_t)sum;
		counter->answers++;
	}
	ps_view_reader_close(reader);
	return NULL;
}

static void readers_never_step_back(void **state)
{
	struct viewbed *bed = *state;
	struct counter counters[2] = {{.options = &bed->options}, {.options = &bed->options}};
	pthread_t threads[2];
	struct ps_view *live = viewbed_alone(bed);
	uint64_t at = 1;
	write_to(live, 0, at);
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(pthread_create(&threads[i], NULL, count, &counters[i]), 0);
	}
	for (int round = 0; round < 12; round++) {
		struct ps_view *next = viewbed_build(bed);
		for (int i = 0; i < 20; i++, at++) {
			write_to(live, at, at + 1);
		}
		write_to(next, 0, at);
		swap(next);
		ps_view_close(live);
		live = next;
	}
	for (size_t i = 0; i < 2; i++) {
		counters[i].stop = true;
		assert_int_equal(pthread_join(threads[i], NULL), 0);
		if (counters[i].failures != 0) {
			fail_msg("%s", counters[i].text);
		}
		assert_true(counters[i].answers > 10);
	}
	ps_view_close(live);
}

static void other_instances_of_the_old_one_are_fenced(void **state)
{
	struct viewbed *bed = *state;
	bool mine[BED_SHARDS];
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *one = viewbed_open(bed, "a");
	struct ps_view *two = viewbed_open(bed, "b");
	assert_err(ps_view_share(one, 10000, mine, NULL, NULL), RT_OK);
	assert_err(ps_view_share(two, 10000, mine, NULL, NULL), RT_OK);
	assert_err(ps_view_share(one, 10000, mine, NULL, NULL), RT_OK);
	assert_err(ps_view_share(two, 10000, mine, NULL, NULL), RT_OK);
	uint32_t shard = 0;
	while (!mine[shard]) {
		shard++;
	}
	struct ps_view *next = viewbed_build(bed);
	swap(next);
	viewbed_begin(two);
	assert_true(bed_add(two, 1, 1));
	ps_view_advance(two, shard, 1, 0);
	assert_err(ps_view_commit(two, NULL), RT_E_FENCED);
	/* Also when its tables are gone altogether. */
	struct ps_view *third = viewbed_build(bed);
	viewbed_begin(two);
	assert_true(bed_add(two, 1, 1));
	ps_view_advance(two, shard, 1, 0);
	assert_err(ps_view_commit(two, NULL), RT_E_FENCED);
	ps_view_close(two);
	two = viewbed_open(bed, "b");
	assert_int_equal(ps_view_generation(two), 2);
	ps_view_close(one);
	ps_view_close(two);
	ps_view_close(next);
	ps_view_close(third);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(a_built_view_takes_the_place_of_the_live_one, viewbed_setup),
	cmocka_unit_test_setup(the_one_before_can_come_back, viewbed_setup),
	cmocka_unit_test_setup(settings_hold_in_the_one_that_takes_its_place, viewbed_setup),
	cmocka_unit_test_setup(one_of_another_history_is_replaced_wherever_it_is, viewbed_setup),
	cmocka_unit_test_setup(one_builds_at_a_time, viewbed_setup),
	cmocka_unit_test_setup(a_build_that_was_closed_goes_on, viewbed_setup),
	cmocka_unit_test_setup(a_build_of_other_tables_is_begun_anew, viewbed_setup),
	cmocka_unit_test_setup(a_build_survives_a_row_that_cannot_be_stored, viewbed_setup),
	cmocka_unit_test_setup(readers_never_step_back, viewbed_setup),
	cmocka_unit_test_setup(other_instances_of_the_old_one_are_fenced, viewbed_setup),
};
VIEWBED_MAIN(tests)
