/* The size of RocksDB's block cache follows the number of entities, and whether they are being loaded. */
#include "persistence/index/snapshots.h"
#include "persistence/read/reader.h"
#include "persistence/tuning.h"
#include "runtime/base/budget.h"
#include "tests/unit/persistence/world.h"

#define ENTITIES 50000u

static void store_snapshots(struct ps_store *store)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	for (uint32_t i = 0; i < ENTITIES; i++) {
		char pid[32];
		snprintf(pid, sizeof(pid), "t|e%u", i);
		ps_snapshots_add(store, batch, &(struct ps_id){.pid = rt_bytes_str(pid)},
			&(struct ps_snapshot){.seq = 1, .offset = 1});
	}
	assert_err(ps_snapshots_write(store, batch, NULL), RT_OK);
	rocksdb_writebatch_destroy(batch);
	assert_err(ps_db_flush(store, PS_SNAPSHOTS, NULL), RT_OK);
}

static uint64_t capacity_after(struct ps_store *store, struct ps_tuning *tuning, uint32_t calls)
{
	while (calls-- > 0) {
		ps_tuning_fit_cache(store, tuning);
	}
	return rocksdb_cache_get_capacity(store->rocks.cache);
}

static void the_cache_is_large_only_while_entities_are_loaded(void **state)
{
	(void)state;
	const uint64_t budget = rt_budget(RT_BUDGET_BLOCKS);
	if (budget < 2 * PS_CACHE_BASE_BYTES) {
		skip();
	}
	struct world *world = world_new();
	world_open(world);
	struct ps_store *store = world->store;
	struct ps_tuning tuning = {0};
	assert_int_equal(capacity_after(store, &tuning, PS_CACHE_CALM_CALLS), budget);
	assert_int_equal(capacity_after(store, &tuning, 1), PS_CACHE_BASE_BYTES);
	store_snapshots(store);
	/* A filter has ten bits for each entity, and gets twice its size. */
	const uint64_t calm = capacity_after(store, &tuning, 1);
	assert_in_range(calm - PS_CACHE_BASE_BYTES, 2 * ENTITIES * 10 / 8, 5 * ENTITIES);
	for (uint32_t i = 0; i < PS_CACHE_BUSY_LOADS; i++) {
		struct ps_load load = {.pid = rt_bytes_str("t|new"), .upto_seq = UINT64_MAX};
		ps_load_run(&load, store);
		assert_err(load.err, RT_OK);
		ps_load_clear(&load);
	}
	assert_int_equal(capacity_after(store, &tuning, 1 + PS_CACHE_CALM_CALLS), budget);
	assert_int_equal(capacity_after(store, &tuning, 1), calm);
	world_free(world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_cache_is_large_only_while_entities_are_loaded)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
