/* Threads: one. */
#include "persistence/db.h"
#include "persistence/read/reader.h"
#include "tests/unit/persistence/world.h"

static int setup(void **state)
{
	*state = world_new();
	return 0;
}

static int teardown(void **state)
{
	world_free(*state);
	return 0;
}

static void reopen(struct world *world)
{
	ps_store_close(world->store);
	world->store = NULL;
	world_open(world);
}

static void a_snapshot_replaces_what_came_before(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 400);
	reopen(world);
	static uint8_t big[10000];
	memset(big, 'x', sizeof(big));
	for (uint64_t seq = 10; seq <= 40; seq += 10) {
		struct ps_snapshot snapshot = {.seq = seq,
			.offset = 300,
			.version = 70000,
			.state = rt_bytes_of(big, seq * 200)};
		assert_err(ps_store_snapshot_put(
				   world->store, 0, rt_bytes_str("t|e3"), &snapshot, NULL),
			RT_OK);
	}
	reopen(world);
	struct ps_load load = {.shard = 0,
		.pid = rt_bytes_str("t|e3"),
		.from_seq = 1,
		.upto_seq = UINT64_MAX,
		.want_snapshot = true};
	ps_load_run(&load, world->store);
	assert_err(load.err, RT_OK);
	assert_true(load.has_snapshot);
	assert_int_equal(load.snapshot.seq, 40);
	assert_int_equal(load.snapshot.version, 70000);
	assert_int_equal(load.snapshot.state.size, 8000);
	assert_int_equal(load.next_seq, world->seq[0][3] + 1);
	ps_load_clear(&load);
	struct ps_snapshot got;
	assert_err(ps_store_snapshot_get(world->store, 0, rt_bytes_str("t|e3"), 39, &got, NULL),
		RT_E_NOTFOUND);
}

static uint64_t snapshot_seq(struct world *world, uint64_t upto_seq)
{
	struct ps_snapshot got;
	assert_err(
		ps_store_snapshot_get(world->store, 0, rt_bytes_str("t|e3"), upto_seq, &got, NULL),
		RT_OK);
	assert_true(rt_bytes_equal(got.state, rt_bytes_str("state")));
	rt_bytes_free(got.state);
	return got.seq;
}

static void snapshots_of_earlier_versions_are_found(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 50);
	struct ps_rocks *rocks = &world->store->rocks;
	uint8_t key[PS_KEY_NAMED];
	size_t size = ps_key_named(key, 0, rt_bytes_str("t|e3"), ~UINT64_C(4));
	char *message = NULL;
	rocksdb_put_cf(rocks->db, rocks->wal, rocks->family[PS_SNAPSHOTS], (const char *)key, size,
		"\0\0\0\0\0\0\0\40\0\0\0\1state", 17, &message);
	assert_null(message);
	assert_int_equal(snapshot_seq(world, UINT64_MAX), 4);
	struct ps_snapshot newer = {.seq = 6, .offset = 48, .state = rt_bytes_str("state")};
	assert_err(
		ps_store_snapshot_put(world->store, 0, rt_bytes_str("t|e3"), &newer, NULL), RT_OK);
	assert_int_equal(snapshot_seq(world, UINT64_MAX), 6);
	assert_int_equal(snapshot_seq(world, 5), 4);
}

static void a_crash_leaves_the_newest_snapshot(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 50);
	for (uint64_t seq = 50; seq <= 5000; seq += 50) {
		struct ps_snapshot snapshot = {
			.seq = seq, .offset = seq / 100, .state = rt_bytes_str("state")};
		assert_err(ps_store_snapshot_put(
				   world->store, 0, rt_bytes_str("t|e3"), &snapshot, NULL),
			RT_OK);
	}
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_crash(world);
	world_open(world);
	assert_int_equal(snapshot_seq(world, UINT64_MAX), 5000);
}

static void a_damaged_snapshot_costs_time_only(void **state)
{
	struct world *world = *state;
	world_open(world);
	world_fill(world, 100);
	struct ps_snapshot snapshot = {
		.seq = 10, .offset = 50, .version = 1, .state = rt_bytes_str("qW3rTy7-the-state")};
	struct rt_bytes pid = rt_bytes_str("t|e3");
	assert_err(ps_store_snapshot_put(world->store, 0, pid, &snapshot, NULL), RT_OK);
	ps_store_close(world->store);
	char command[200];
	snprintf(command, sizeof(command),
		"LC_ALL=C sed -i s/qW3rTy7/qW3rTy6/ $(LC_ALL=C grep -l qW3rTy7 %s/db/*.sst)",
		world->dir);
	assert_int_equal(system(command), 0);
	world_open(world);
	struct ps_snapshot got;
	assert_err(
		ps_store_snapshot_get(world->store, 0, pid, UINT64_MAX, &got, NULL), RT_E_CORRUPT);
	struct ps_load load = {.shard = 0,
		.pid = pid,
		.from_seq = 1,
		.upto_seq = UINT64_MAX,
		.want_snapshot = true};
	ps_load_run(&load, world->store);
	assert_err(load.err, RT_OK);
	assert_false(load.has_snapshot);
	assert_int_equal(load.from_seq, 1);
	assert_int_equal(load.next_seq, world->seq[0][3] + 1);
	ps_load_clear(&load);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_snapshot_replaces_what_came_before),
		TEST(snapshots_of_earlier_versions_are_found),
		TEST(a_crash_leaves_the_newest_snapshot),
		TEST(a_damaged_snapshot_costs_time_only),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
