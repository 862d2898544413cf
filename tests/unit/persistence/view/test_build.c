/* A build remembers which keys it has put, so that rows of others need no look at the database: its
 * tables have to end like those of the live view, which does not. */
#include <stdio.h>
#include <string.h>

#include "runtime/base/random.h"
#include "tests/support/postgres.h"
#include "tests/support/viewbed.h"

#define TRANSACTIONS 60u
#define ROWS_BYTES   ((size_t)1 << 20)

static void put_some(struct ps_view *view, struct rt_random *dice, int64_t id)
{
	char name[16];
	struct bed_item item = bed_item(id);
	snprintf(name, sizeof(name), "name %u", rt_random_below(dice, 1000));
	struct troupe_value values[ITEM_COLUMNS] = {
		[ITEM_NAME] = troupe_text(name),
		[ITEM_SUM] = troupe_integer(rt_random_below(dice, 100)),
		[ITEM_FIRST] = troupe_text(name),
		[ITEM_TOP] = troupe_integer(rt_random_below(dice, 100)),
		[ITEM_LOW] = troupe_real(rt_random_below(dice, 100) / 4.0),
		[ITEM_WEIGHT] = troupe_real(rt_random_below(dice, 100) / 4.0),
		[ITEM_DATA] = troupe_bytes(TROUPE_BLOB, name, strlen(name)),
	};
	for (int i = ITEM_ID + 1; i < ITEM_COLUMNS; i++) {
		if (rt_random_below(dice, 4) != 0) {
			item.values[i] = values[i];
		}
	}
	assert_true(bed_put(view, &item));
}

static void change_what_is_there(struct ps_view *view, int64_t id)
{
	struct troupe_value row[ITEM_COLUMNS];
	struct troupe_value key = troupe_integer(id);
	int found = troupe_tx_get(ps_view_tx(view), BED_ITEM, &key, row);
	assert_int_not_equal(found, -1);
	assert_true(bed_add(view, id, found == 1 ? 1 : 1000));
}

static void one_event(struct ps_view *view, struct rt_random *dice, uint32_t ids)
{
	int64_t id = rt_random_below(dice, ids);
	struct troupe_value key = troupe_integer(id);
	ps_view_mark(view);
	switch (rt_random_below(dice, 8)) {
	case 0:
		assert_true(troupe_tx_delete(ps_view_tx(view), BED_ITEM, &key));
		break;
	case 1:
		change_what_is_there(view, id);
		break;
	case 2:
		put_some(view, dice, id);
		ps_view_undo(view);
		break;
	default:
		put_some(view, dice, id);
	}
}

/* Old keys and new ones in each transaction; some are rolled back at first and repeated. */
static void write_events(struct ps_view *view, uint64_t seed)
{
	struct rt_random dice;
	rt_random_seed(&dice, seed);
	for (uint32_t i = 1; i <= TRANSACTIONS; i++) {
		struct rt_random before = dice;
		for (int repeat = i % 8 == 0; repeat >= 0; repeat--) {
			dice = before;
			viewbed_begin(view);
			for (uint32_t events = rt_random_below(&dice, 200); events > 0; events--) {
				one_event(view, &dice, i * 40);
			}
			if (repeat > 0) {
				ps_view_rollback(view);
			}
		}
		ps_view_advance(view, 0, i, 0);
		viewbed_commit(view);
	}
}

static void read_rows(struct viewbed *bed, char out[ROWS_BYTES])
{
	struct rt_errinfo info = {0};
	if (viewbed_query(bed,
		    "SELECT id, name, sum, first, top, low, weight, data FROM item ORDER BY id",
		    out, ROWS_BYTES, NULL, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
}

static void swap(struct ps_view *view)
{
	struct rt_errinfo info = {0};
	if (ps_view_seal(view, &info) != RT_OK || ps_view_swap(view, &info) != RT_OK) {
		fail_msg("%s", info.text);
	}
}

static void a_build_ends_with_the_rows_of_the_live_view(void **state)
{
	static char live_rows[ROWS_BYTES];
	static char built_rows[ROWS_BYTES];
	struct viewbed *bed = *state;
	for (uint64_t seed = 1; seed <= 3; seed++) {
		print_message("seed %u\n", (unsigned)seed);
		struct ps_view *live = viewbed_alone(bed);
		uint64_t offsets[BED_SHARDS] = {0};
		assert_err(ps_view_reset(live, offsets, true, NULL), RT_OK);
		write_events(live, seed);
		read_rows(bed, live_rows);
		assert_true(strlen(live_rows) > 10000);
		struct ps_view *next = viewbed_build(bed);
		write_events(next, seed);
		swap(next);
		read_rows(bed, built_rows);
		assert_string_equal(built_rows, live_rows);
		ps_view_close(live);
		ps_view_close(next);
	}
}

static void add_to_each(struct ps_view *view, int64_t ids, uint64_t upto)
{
	viewbed_begin(view);
	for (int64_t id = 0; id < ids; id++) {
		assert_true(bed_add(view, id, 1));
	}
	ps_view_advance(view, 0, upto, 0);
	viewbed_commit(view);
}

/* What another builder wrote while the connection was lost is not known to the first one. */
static void a_build_that_was_cut_off_goes_on(void **state)
{
	struct viewbed *bed = *state;
	uint64_t offsets[BED_SHARDS];
	bool mine[BED_SHARDS];
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *first = viewbed_build(bed);
	add_to_each(first, 100, 1);
	viewbed_begin(first);
	assert_true(bed_add(first, 0, 1000));
	ps_view_advance(first, 0, 2, 0);
	postgres_sql(bed->places, "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity "
				  "WHERE application_name = 'troupe bed'");
	assert_err(ps_view_commit(first, NULL), RT_E_IO);
	bed->options.instance = "two";
	struct ps_view *second = viewbed_build(bed);
	add_to_each(second, 200, 2);
	ps_view_close(second);
	assert_err(ps_view_share(first, 10000, mine, NULL, NULL), RT_OK);
	assert_err(ps_view_offsets(first, offsets, NULL), RT_OK);
	assert_int_equal(offsets[0], 2);
	add_to_each(first, 300, 3);
	swap(first);
	assert_string_equal(
		viewbed_ask(bed, "SELECT sum, count(*) AS n FROM item GROUP BY sum ORDER BY sum"),
		"1,100\n2,100\n3,100");
	ps_view_close(first);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(a_build_ends_with_the_rows_of_the_live_view, viewbed_setup),
	cmocka_unit_test_setup(a_build_that_was_cut_off_goes_on, viewbed_setup),
};
VIEWBED_MAIN(tests)
