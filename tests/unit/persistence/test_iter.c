/* Scans of a level with two files, one of which is damaged, and of rows under a range deletion. */
#include <fcntl.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/repair/repair_files.h"
#include "persistence/table.h"
#include "tests/unit/persistence/world.h"

#define SHARD 1u
#define ROWS  100u /* of each file, which is one block */

static void reopen(struct world *world)
{
	assert_err(ps_db_flush(world->store, PS_SNAPSHOTS, NULL), RT_OK);
	ps_store_close(world->store);
	world_open(world);
}

static void ingest(struct world *world, uint64_t from, uint64_t end)
{
	struct ps_table table;
	uint8_t key[PS_KEY_LOG];
	ps_table_init(&table, world->store, PS_SNAPSHOTS, 0);
	for (uint64_t row = from; row < end; row++) {
		ps_table_put(&table, ps_key_log(key, SHARD, row), rt_bytes_str("v"));
	}
	assert_err(ps_table_ingest(&table, NULL), RT_OK);
}

static void delete_rows(struct world *world, uint64_t from, uint64_t end)
{
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
	assert_err(ps_iter_delete_range(world->store, PS_SNAPSHOTS, ps_key_log(low, SHARD, from),
			   ps_key_log(high, SHARD, end), NULL),
		RT_OK);
}

/* Damages the file that begins with this row, and empties the cache. */
static void damage(struct world *world, uint64_t row)
{
	size_t count;
	reopen(world);
	struct ps_live_file *files = ps_live_files(world->store, &count);
	for (size_t i = 0; i < count; i++) {
		if (files[i].family == PS_SNAPSHOTS && files[i].level > 0 &&
			ps_get_u64(files[i].low + 2) == row) {
			char *path = ps_path(world->store->db_dir, files[i].name);
			const int fd = open(path, O_WRONLY);
			assert_int_equal(pwrite(fd, "damage", 6, 20), 6);
			close(fd);
			free(path);
		}
	}
	free(files);
	reopen(world);
}

static rt_err scan(struct world *world, bool is_forward, uint64_t *out_count)
{
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
	struct ps_iter iter;
	ps_iter_init(&iter, world->store, PS_SNAPSHOTS,
		&(struct ps_range){
			ps_key_log(low, SHARD, 0), ps_key_log(high, SHARD, UINT64_MAX), true, 0});
	(is_forward ? ps_iter_rewind : ps_iter_seek_last)(&iter);
	for (*out_count = 0; ps_iter_valid(&iter); ++*out_count) {
		(is_forward ? ps_iter_next : ps_iter_prev)(&iter);
	}
	return ps_iter_done(&iter, NULL, "scan");
}

static void assert_rows(struct world *world, uint64_t expected)
{
	for (int is_forward = 0; is_forward < 2; is_forward++) {
		uint64_t count;
		assert_err(scan(world, is_forward, &count), RT_OK);
		assert_int_equal(count, expected);
	}
}

static int set_up(void **state)
{
	struct world *world = *state = world_new();
	world_open(world);
	ingest(world, 0, ROWS);
	ingest(world, ROWS, 2 * ROWS);
	return 0;
}

static int tear_down(void **state)
{
	world_free(*state);
	return 0;
}

static void a_scan_reports_damage_in_the_next_file(void **state)
{
	uint64_t count;
	damage(*state, ROWS);
	assert_err(scan(*state, true, &count), RT_E_CORRUPT);
	assert_int_equal(count, ROWS);
	delete_rows(*state, 10, 20);
	assert_err(scan(*state, true, &count), RT_E_CORRUPT);
	assert_int_equal(count, ROWS - 10);
}

static void a_scan_reports_damage_in_the_previous_file(void **state)
{
	uint64_t count;
	damage(*state, 0);
	assert_err(scan(*state, false, &count), RT_E_CORRUPT);
	delete_rows(*state, ROWS + 10, ROWS + 20);
	assert_err(scan(*state, false, &count), RT_E_CORRUPT);
}

static void a_compaction_does_not_drop_a_damaged_file(void **state)
{
	struct world *world = *state;
	uint64_t count;
	damage(world, ROWS);
	delete_rows(world, 0, 10);
	delete_rows(world, ROWS + 10, ROWS + 20);
	rocksdb_compact_range_cf(
		world->store->rocks.db, world->store->rocks.family[PS_SNAPSHOTS], NULL, 0, NULL, 0);
	assert_err(ps_db_check_background(world->store, NULL), RT_E_CORRUPT);
	assert_err(scan(world, true, &count), RT_E_CORRUPT);
}

static void deleted_rows_stay_hidden_after_a_restart(void **state)
{
	struct world *world = *state;
	delete_rows(world, 0, 2 * ROWS);
	assert_rows(world, 0);
	ingest(world, ROWS - 5, ROWS + 5);
	assert_rows(world, 10);
	reopen(world);
	assert_rows(world, 10);
}

static void only_deleted_rows_cost_a_second_iterator(void **state)
{
	struct world *world = *state;
	delete_rows(world, 2 * ROWS, 3 * ROWS);
	reopen(world);
	assert_int_equal(world->store->shards[SHARD].has_deletions, 0);
}

static void a_later_seek_does_not_clear_an_error(void **state)
{
	struct world *world = *state;
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
	struct ps_iter iter;
	damage(world, ROWS);
	ps_iter_init(&iter, world->store, PS_SNAPSHOTS,
		&(struct ps_range){
			ps_key_log(low, SHARD, 0), ps_key_log(high, SHARD, UINT64_MAX), true, 0});
	ps_iter_seek(&iter, ps_key_log(low, SHARD, ROWS));
	ps_iter_rewind(&iter);
	const bool is_valid = ps_iter_valid(&iter);
	assert_err(ps_iter_done(&iter, NULL, "scan"), RT_E_CORRUPT);
	assert_false(is_valid);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_scan_reports_damage_in_the_next_file),
		TEST(a_scan_reports_damage_in_the_previous_file),
		TEST(a_compaction_does_not_drop_a_damaged_file),
		TEST(deleted_rows_stay_hidden_after_a_restart),
		TEST(only_deleted_rows_cost_a_second_iterator),
		TEST(a_later_seek_does_not_clear_an_error),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
