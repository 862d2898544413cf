/* Stores of an older format get a journal from who writes, and are left alone by who looks. */
/* Threads: one. */
#include <dlfcn.h>

#include "tests/unit/persistence/legacy_format.h"

/* Stands before the library's: a crash at each step of the way is a flush or a deletion that fails. */
static int steps_left = -1; /* -1: none fails */

static bool step_fails(char **message)
{
	if (steps_left == 0) {
		*message = strdup("IO error: planted");
		return true;
	}
	steps_left -= steps_left > 0;
	return false;
}

void rocksdb_flush_cf(rocksdb_t *db, const rocksdb_flushoptions_t *options,
	rocksdb_column_family_handle_t *family, char **message)
{
	__typeof__(&rocksdb_flush_cf) real;
	*(void **)&real = dlsym(RTLD_NEXT, "rocksdb_flush_cf");
	if (!step_fails(message)) {
		real(db, options, family, message);
	}
}

void rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
	rocksdb_writebatch_t *batch, char **message)
{
	__typeof__(&rocksdb_write) real;
	*(void **)&real = dlsym(RTLD_NEXT, "rocksdb_write");
	if (!step_fails(message)) {
		real(db, options, batch, message);
	}
}

static int setup(void **state)
{
	*state = world_new();
	return 0;
}

static int teardown(void **state)
{
	steps_left = -1;
	world_free(*state);
	return 0;
}

static uint32_t version(struct world *world)
{
	struct rt_bytes row;
	assert_err(ps_store_meta_get(world->store, format_key(), &row, NULL), RT_OK);
	uint32_t number = row.data[3];
	rt_bytes_free(row);
	return number;
}

static rt_err open_as_a_node(struct world *world, struct rt_errinfo *info)
{
	const struct ps_store_options options = {.dir = world->dir, .leave_tail = true};
	return ps_store_open(&options, &world->store, info);
}

static void then_it_is_renewed(struct world *world)
{
	assert_err(open_as_a_node(world, NULL), RT_OK);
	assert_int_equal(version(world), 4);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), RECORDS);
		assert_int_equal(world_rows(world, PS_LOG, shard), INDEXED);
	}
}

static void what_may_be_cut_moves_into_the_journal(void **state)
{
	struct world *world = *state;
	struct ps_verify_report report;
	begin_older(world, 2);
	end_older(world, RECORDS);
	then_it_is_renewed(world);
	assert_err(world_cut(world, 1, INDEXED), RT_E_INVAL);
	assert_err(world_cut(world, 1, INDEXED + 1), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, 2, 100);
	for (int turn = 0; turn < 2; turn++) {
		world_settle(world);
		world_crash(world);
		assert_err(open_as_a_node(world, NULL), RT_OK);
		assert_int_equal(world_readable(world, 1), INDEXED);
		assert_int_equal(world_readable(world, 2), RECORDS);
		assert_int_equal(world_rows(world, PS_LOG, 2), 100);
	}
	ps_store_close(world->store);
	world->store = NULL;
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.problems, 0);
}

static void a_crash_on_the_way_loses_nothing(void **state)
{
	struct world *world = *state;
	char command[300];
	int steps = 0;
	begin_older(world, 1);
	end_older(world, RECORDS);
	snprintf(command, sizeof(command), "cp -a %s %s.copy", world->dir, world->dir);
	assert_int_equal(system(command), 0);
	for (bool through = false; !through; steps++) {
		snprintf(command, sizeof(command), "rm -r %s && cp -a %s.copy %s", world->dir,
			world->dir, world->dir);
		assert_int_equal(system(command), 0);
		steps_left = steps;
		ps_store_close(open_as_a_node(world, NULL) == RT_OK ? world->store : NULL);
		through = steps_left > 0;
		steps_left = -1;
		then_it_is_renewed(world);
		ps_store_close(world->store);
		world->store = NULL;
	}
	assert_true(steps > 10);
}

static void a_wipe_that_was_not_finished_is(void **state)
{
	struct world *world = *state;
	begin_older(world, 2);
	put_number(world, PS_META_FLOOR, 3, 51);
	put_number(world, PS_META_WIPE, 3, 70);
	end_older(world, 70);
	assert_err(open_as_a_node(world, NULL), RT_OK);
	assert_int_equal(ps_store_first_offset(world->store, 3), 51);
	assert_int_equal(ps_store_last_offset(world->store, 3), 70);
	assert_int_equal(world_rows(world, PS_LOG, 3), 0);
}

static void one_that_has_lost_its_end_is_refused(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	begin_older(world, 2);
	end_older(world, RECORDS + 1);
	assert_err(open_as_a_node(world, &info), RT_E_CORRUPT);
	assert_non_null(strstr(info.text, "ends at offset 200 but 201 was durable"));
	write_highwater(world, "0123456789abcdef0123456789abcdef", RECORDS);
	assert_err(open_as_a_node(world, &info), RT_E_CORRUPT);
	assert_non_null(strstr(info.text, "HIGHWATER"));
}

static void who_verifies_leaves_it_as_it_is(void **state)
{
	struct world *world = *state;
	struct ps_verify_report report;
	begin_older(world, 1);
	end_older(world, RECORDS);
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.records, RECORDS * WORLD_LOGS);
	const struct ps_store_options look = {.dir = world->dir, .read_only = true};
	assert_err(ps_store_open(&look, &world->store, NULL), RT_OK);
	assert_int_equal(version(world), 1);
}

static void a_newer_store_is_refused(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	world_open(world);
	put_version(world, 200);
	world_crash(world);
	assert_err(world_try_open(world, &info), RT_E_VERSION);
	assert_non_null(strstr(info.text, "format 200"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(what_may_be_cut_moves_into_the_journal),
		TEST(a_crash_on_the_way_loses_nothing),
		TEST(a_wipe_that_was_not_finished_is),
		TEST(one_that_has_lost_its_end_is_refused),
		TEST(who_verifies_leaves_it_as_it_is),
		TEST(a_newer_store_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
