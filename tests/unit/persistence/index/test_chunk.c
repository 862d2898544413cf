/* When a chunk is written, and that several threads write the rows of all its records. */
#include "persistence/index/chunk_age.h"
#include "tests/unit/persistence/world.h"

/* Returns after how many periods a chunk is old that grows by `growth` in each of the first. */
static uint64_t periods(uint64_t growth, uint64_t first, bool is_awaited)
{
	struct ps_chunk_age age = {.is_awaited = is_awaited};
	uint64_t count = 1;
	assert_false(ps_chunk_is_old(&age, growth, PS_CHUNK_MS - 1));
	while (!ps_chunk_is_old(
		&age, growth * (count < first ? count : first), count * PS_CHUNK_MS)) {
		count++;
	}
	return count;
}

static void only_a_small_chunk_that_grows_waits_longer(void **state)
{
	(void)state;
	assert_int_equal(periods(10, 99, false), 1);
	assert_int_equal(periods(600, 99, false), 8);
	assert_int_equal(periods(600, 2, false), 3);
	assert_int_equal(periods(600, 99, true), 1);
	assert_int_equal(periods(PS_CHUNK_ENOUGH / 2 + 1, 99, false), 2);
}

static void uneven_shards_are_written_by_eight_threads(void **state)
{
	static const uint64_t counts[WORLD_LOGS] = {9000, 0, 16000, 8, 9000};
	struct world *world = world_new();
	struct ps_indexer *indexer;
	char pid[32];
	(void)state;
	world_open(world);
	assert_err(ps_indexer_start(world->store, 24, &indexer, NULL), RT_OK);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		for (uint64_t i = 0; i < counts[shard]; i++) {
			const struct rt_bytes bytes =
				world_record(shard, i % 8, i + 1, i / 8 + 1, 1);
			struct ps_record record;
			assert_err(ps_record_decode(bytes, &record), RT_OK);
			ps_stage_record(ps_indexer_stage(indexer, shard), shard, i + 1, &record);
			rt_bytes_free(bytes);
		}
		ps_stage_flush(ps_indexer_stage(indexer, shard));
	}
	ps_indexer_stop(indexer);
	assert_int_equal(world->store->index_pool.thread_count, 7);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		struct ps_offsets offsets = {.max = 4000};
		const struct ps_id entity = {.shard = shard, .pid = world_pid(pid, 3)};
		assert_err(ps_store_index(world->store, &entity, 1, &offsets, NULL), RT_OK);
		assert_int_equal(offsets.count, counts[shard] / 8);
		free(offsets.at);
		assert_int_equal(world_rows(world, PS_TAGS, shard), counts[shard] * 3 / 2);
		/* Each chunk adds a list of the command ids. */
		assert_in_range(
			world_rows(world, PS_DEDUPE, shard), counts[shard], counts[shard] + 99);
	}
	world_free(world);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_small_chunk_that_grows_waits_longer),
		cmocka_unit_test(uneven_shards_are_written_by_eight_threads),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
