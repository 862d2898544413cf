/* The size of RocksDB's block cache follows the number of entities. */
#include "persistence/snapshots.h"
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

static void the_cache_is_small_until_there_are_many_entities(void **state)
{
	(void)state;
	if (rt_budget(RT_BUDGET_BLOCKS) < 2 * PS_CACHE_BASE_BYTES) {
		skip();
	}
	struct world *world = world_new();
	world_open(world);
	uint64_t fitted_bytes = 0;
	ps_tuning_fit_cache(world->store, &fitted_bytes);
	assert_int_equal(
		rocksdb_cache_get_capacity(world->store->rocks.cache), PS_CACHE_BASE_BYTES);
	store_snapshots(world->store);
	ps_tuning_fit_cache(world->store, &fitted_bytes);
	/* Each entity adds 96 bytes, and twice its ten bits of a filter. */
	assert_in_range(rocksdb_cache_get_capacity(world->store->rocks.cache) - PS_CACHE_BASE_BYTES,
		98 * ENTITIES, 101 * ENTITIES);
	world_free(world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_cache_is_small_until_there_are_many_entities)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
