/* Who writes which shard, and who is fenced. */
/* Threads: one. */
#include <string.h>

#include "tests/support/postgres.h"
#include "tests/support/viewbed.h"

#define TTL_MS 60000u

static uint32_t share(struct ps_view *view, uint32_t ttl_ms, bool *mine, uint32_t *out_instances)
{
	struct rt_errinfo info = {0};
	uint32_t count = 0;
	rt_err err = ps_view_share(view, ttl_ms, mine, out_instances, &info);
	if (err != RT_OK) {
		fail_msg("%s", info.text);
	}
	for (uint32_t i = 0; i < BED_SHARDS; i++) {
		count += mine[i];
	}
	return count;
}

static void one_instance_has_all_shards(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_open(bed, NULL);
	bool mine[BED_SHARDS];
	uint32_t instances = 0;
	/* Before it shares it has none. */
	viewbed_begin(view);
	ps_view_advance(view, 0, 1, 0);
	assert_err(ps_view_commit(view, NULL), RT_E_FENCED);
	assert_int_equal(share(view, TTL_MS, mine, &instances), BED_SHARDS);
	assert_int_equal(instances, 1);
	viewbed_begin(view);
	ps_view_advance(view, 0, 1, 0);
	viewbed_commit(view);
	assert_err(ps_view_leave(view, NULL), RT_OK);
	viewbed_begin(view);
	ps_view_advance(view, 0, 2, 0);
	assert_err(ps_view_commit(view, NULL), RT_E_FENCED);
	assert_int_equal(share(view, TTL_MS, mine, &instances), BED_SHARDS);
	ps_view_close(view);
}

static void offsets_never_step_back(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	uint64_t offsets[BED_SHARDS];
	viewbed_begin(view);
	ps_view_advance(view, 3, 10, 0);
	ps_view_advance(view, 5, 7, 0);
	ps_view_advance(view, 3, 12, 0);
	viewbed_commit(view);
	viewbed_begin(view);
	ps_view_advance(view, 5, 8, 0);
	ps_view_advance(view, 3, 11, 0);
	assert_true(bed_add(view, 1, 1));
	assert_err(ps_view_commit(view, NULL), RT_E_FENCED);
	assert_err(ps_view_offsets(view, offsets, NULL), RT_OK);
	assert_int_equal(offsets[3], 12);
	assert_int_equal(offsets[5], 7);
	assert_int_equal(offsets[0], 0);
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "0");
	ps_view_close(view);
}

static void a_second_writer_of_a_file_is_told_so(void **state)
{
	struct viewbed *bed = *state;
	struct rt_errinfo info = {0};
	struct ps_view *second = NULL;
	if (bed->postgres) {
		skip();
	}
	struct ps_view *view = viewbed_alone(bed);
	assert_err(ps_view_open(&bed->options, &second, NULL, &info), RT_E_AGAIN);
	assert_non_null(strstr(info.text, "another instance is writing generation 1"));
	ps_view_close(view);
	ps_view_close(viewbed_alone(bed));
}

/* Everybody calls twice: after that nothing moves. */
static void settle(struct ps_view **views, uint32_t count, bool mine[][BED_SHARDS])
{
	for (uint32_t round = 0; round < 2; round++) {
		for (uint32_t i = 0; i < count; i++) {
			if (views[i] != NULL) {
				(void)share(views[i], TTL_MS, mine[i], NULL);
			}
		}
	}
}

/* Each shard has one owner, and nobody has two more than another. */
static void divided(struct ps_view **views, uint32_t count, bool mine[][BED_SHARDS])
{
	uint32_t least = BED_SHARDS;
	uint32_t most = 0;
	uint32_t owners[BED_SHARDS] = {0};
	for (uint32_t i = 0; i < count; i++) {
		uint32_t n = 0;
		for (uint32_t shard = 0; views[i] != NULL && shard < BED_SHARDS; shard++) {
			n += mine[i][shard];
			owners[shard] += mine[i][shard];
		}
		if (views[i] != NULL) {
			least = n < least ? n : least;
			most = n > most ? n : most;
		}
	}
	for (uint32_t shard = 0; shard < BED_SHARDS; shard++) {
		assert_int_equal(owners[shard], 1);
	}
	assert_true(most - least <= 1);
}

/* The database's clock was set back by an hour after it died. */
static void who_was_seen_in_times_to_come_is_gone(void **state)
{
	struct viewbed *bed = *state;
	bool mine[BED_SHARDS];
	uint32_t live = 0;
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *dead = viewbed_open(bed, "dead");
	assert_int_equal(share(dead, TTL_MS, mine, NULL), BED_SHARDS);
	ps_view_close(dead);
	postgres_sql(bed->places, "UPDATE bed_1.troupe_instances SET seen_ms = seen_ms + 3600000");
	struct ps_view *view = viewbed_open(bed, "one");
	assert_int_equal(share(view, TTL_MS, mine, &live), BED_SHARDS);
	assert_int_equal(live, 1);
	ps_view_close(view);
}

static void shards_are_divided_among_those_who_live(void **state)
{
	struct viewbed *bed = *state;
	static const char *const names[] = {"a", "b", "c", "d"};
	struct ps_view *views[4] = {NULL};
	bool mine[4][BED_SHARDS];
	if (!bed->postgres) {
		skip();
	}
	for (uint32_t count = 1; count <= 4; count++) {
		views[count - 1] = viewbed_open(bed, names[count - 1]);
		settle(views, count, mine);
		divided(views, count, mine);
	}
	assert_err(ps_view_leave(views[1], NULL), RT_OK);
	ps_view_close(views[1]);
	views[1] = NULL;
	settle(views, 4, mine);
	divided(views, 4, mine);
	for (uint32_t i = 0; i < 4; i++) {
		ps_view_close(views[i]);
	}
}

static void who_was_silent_is_fenced(void **state)
{
	struct viewbed *bed = *state;
	bool mine[BED_SHARDS];
	bool others[BED_SHARDS];
	uint64_t offsets[BED_SHARDS];
	uint32_t instances = 0;
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *slow = viewbed_open(bed, "slow");
	struct ps_view *quick = viewbed_open(bed, "quick");
	assert_int_equal(share(slow, TTL_MS, mine, NULL), BED_SHARDS);
	viewbed_begin(slow);
	assert_true(bed_add(slow, 1, 1));
	ps_view_advance(slow, 0, 1, 0);
	viewbed_commit(slow);
	/* It has a batch in its hands while another one takes over: nothing of it is kept. */
	viewbed_begin(slow);
	assert_true(bed_add(slow, 1, 10));
	ps_view_advance(slow, 0, 2, 0);
	while (share(quick, 10, others, &instances) != BED_SHARDS) {
		/* until the slow one was silent for 10 ms by the database's clock */
	}
	assert_int_equal(instances, 1);
	assert_err(ps_view_offsets(quick, offsets, NULL), RT_OK);
	assert_int_equal(offsets[0], 1);
	viewbed_begin(quick);
	assert_true(bed_add(quick, 1, 10));
	ps_view_advance(quick, 0, 2, 0);
	viewbed_commit(quick);
	struct rt_errinfo info = {0};
	assert_err(ps_view_commit(slow, &info), RT_E_FENCED);
	assert_non_null(strstr(info.text, "slow"));
	assert_string_equal(viewbed_ask(bed, "SELECT sum FROM item"), "11");
	assert_int_equal(share(slow, TTL_MS, mine, &instances), 0);
	assert_int_equal(instances, 2);
	ps_view_close(slow);
	ps_view_close(quick);
}

static void only_the_owner_of_a_shard_moves_it(void **state)
{
	struct viewbed *bed = *state;
	bool mine[BED_SHARDS];
	if (!bed->postgres) {
		skip();
	}
	struct ps_view *one = viewbed_open(bed, "a");
	struct ps_view *two = viewbed_open(bed, "b");
	(void)share(one, TTL_MS, mine, NULL);
	(void)share(two, TTL_MS, mine, NULL);
	assert_int_equal(share(one, TTL_MS, mine, NULL), BED_SHARDS / 2);
	for (uint32_t shard = 0; shard < BED_SHARDS; shard++) {
		viewbed_begin(one);
		assert_true(bed_add(one, shard, 1));
		ps_view_advance(one, shard, 1, 0);
		assert_err(ps_view_commit(one, NULL), mine[shard] ? RT_OK : RT_E_FENCED);
	}
	assert_string_equal(viewbed_ask(bed, "SELECT count(*) AS n FROM item"), "4");
	/* What one gave up nobody has until the other takes it. */
	for (uint32_t shard = 0; shard < BED_SHARDS; shard++) {
		viewbed_begin(two);
		ps_view_advance(two, shard, 1, 0);
		assert_err(ps_view_commit(two, NULL), RT_E_FENCED);
	}
	assert_int_equal(share(two, TTL_MS, mine, NULL), BED_SHARDS / 2);
	ps_view_close(one);
	ps_view_close(two);
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(one_instance_has_all_shards, viewbed_setup),
	cmocka_unit_test_setup(offsets_never_step_back, viewbed_setup),
	cmocka_unit_test_setup(a_second_writer_of_a_file_is_told_so, viewbed_setup),
	cmocka_unit_test_setup(who_was_seen_in_times_to_come_is_gone, viewbed_setup),
	cmocka_unit_test_setup(shards_are_divided_among_those_who_live, viewbed_setup),
	cmocka_unit_test_setup(who_was_silent_is_fenced, viewbed_setup),
	cmocka_unit_test_setup(only_the_owner_of_a_shard_moves_it, viewbed_setup),
};
VIEWBED_MAIN(tests)
