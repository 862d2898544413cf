/* The merging of small table files. */
#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/log/merge.h"
#include "runtime/base/random.h"
#include "tests/unit/persistence/world.h"

#define MIB (UINT64_C(1) << 20)

static const _Atomic bool never;

static int setup(void **state)
{
	struct world *world = world_new();
	world->journal_bytes = 16 * 1024;
	world_open(world);
	*state = world;
	return 0;
}

static int teardown(void **state)
{
	world_free(*state);
	return 0;
}

static void append_committed(struct world *world, uint32_t shard, uint32_t records)
{
	assert_err(world_append(world, shard, records), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, shard, world->offset[shard]);
}

/* Gives each of the first `shards` shards that many more files. */
static void add_files(struct world *world, uint32_t shards, uint32_t files)
{
	for (uint32_t i = 0; i < files; i++) {
		for (uint32_t shard = 0; shard < shards; shard++) {
			append_committed(world, shard, 5);
		}
		world_settle(world);
	}
}

/* Returns the number of the shard's files, and the path of the oldest. */
static uint32_t files_of(struct world *world, uint32_t shard, char path[200])
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(world->store->rocks.db);
	uint32_t count = 0;
	for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
		size_t size;
		if (strcmp(rocksdb_livefiles_column_family_name(files, i), "log") == 0 &&
			ps_get_u16((const uint8_t *)rocksdb_livefiles_smallestkey(
				files, i, &size)) == shard) {
			if (count++ == 0) {
				snprintf(path, 200, "%s/db%s", world->dir,
					rocksdb_livefiles_name(files, i));
			}
		}
	}
	rocksdb_livefiles_destroy(files);
	return count;
}

static uint32_t count_files(struct world *world, uint32_t shard)
{
	char path[200];
	return files_of(world, shard, path);
}

static size_t merge_all(struct world *world)
{
	size_t count;
	struct ps_log_file *runs = ps_merge_plan(world->store, &count);
	for (size_t i = 0; i < count; i++) {
		ps_merge_run(world->store, &runs[i], &never);
	}
	free(runs);
	return count;
}

static void each_shard_gets_one_file_for_its_many(void **state)
{
	struct world *world = *state;
	add_files(world, 2, PS_MERGE_FILES - 1);
	assert_int_equal(merge_all(world), 0);
	add_files(world, 3, 1);
	assert_int_equal(merge_all(world), 2);
	add_files(world, 1, 1);
	world_crash(world);
	world_open(world);
	for (uint32_t shard = 0; shard < 3; shard++) {
		assert_int_equal(count_files(world, shard), shard == 0 ? 2 : 1);
		assert_int_equal(world_readable(world, shard), world->offset[shard]);
	}
}

static void a_damaged_file_or_a_full_disk_does_not_fail_the_store(void **state)
{
	struct world *world = *state;
	char path[200];
	add_files(world, 2, PS_MERGE_FILES);
	world_little_room(world);
	assert_int_equal(merge_all(world), 2);
	assert_int_equal(files_of(world, 0, path), PS_MERGE_FILES);
	ps_store_close(world->store);
	world_open(world); /* indexes the records */
	ps_store_close(world->store);
	const int fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "damage", 6, 20), 6);
	close(fd);
	world_open(world);
	assert_int_equal(merge_all(world), 2);
	assert_int_equal(count_files(world, 0), PS_MERGE_FILES);
	assert_int_equal(count_files(world, 1), 1);
	add_files(world, 2, 1);
}

struct merging {
	struct world *world;
	struct ps_log_file run;
};

static void merge_on_a_thread(void *arg)
{
	struct merging *merging = arg;
	ps_merge_run(merging->world->store, &merging->run, &never);
}

static bool is_compacting(struct world *world)
{
	uint64_t count = 0;
	(void)rocksdb_property_int(
		world->store->rocks.db, "rocksdb.num-running-compactions", &count);
	return count > 0;
}

/* RocksDB does not drop the files that it is compacting. */
static void a_log_that_is_wiped_during_a_merge_does_not_come_back(void **state)
{
	struct world *world = *state;
	const struct ps_log_row wipe = {.shard = 0, .kind = PS_ROW_WIPE, .offset = 1};
	add_files(world, 1, PS_MERGE_FILES);
	struct merging merging = {world, {0, 1, world->offset[0], 1}};
	uv_thread_t thread;
	assert_int_equal(uv_thread_create(&thread, merge_on_a_thread, &merging), 0);
	while (!is_compacting(world) && count_files(world, 0) > 1) {
		sched_yield();
	}
	assert_err(ps_store_append(world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
	world->offset[0] = 0;
	memset(world->seq[0], 0, sizeof(world->seq[0]));
	add_files(world, 1, 2);
	uv_thread_join(&thread);
	assert_int_equal(world_rows(world, PS_LOG, 0), 10);
	world_crash(world);
	world_open(world);
	assert_int_equal(world_rows(world, PS_LOG, 0), 10);
	assert_int_equal(world_readable(world, 0), 10);
}

static void a_running_store_merges_by_itself(void **state)
{
	struct world *world = *state;
	add_files(world, 1, PS_MERGE_FILES);
	struct ps_checkpointer *checkpointer = ps_checkpointer_start(world->store);
	append_committed(world, 1, 100);
	while (count_files(world, 0) > 1) {
		sched_yield();
	}
	ps_checkpointer_stop(checkpointer);
	assert_int_equal(world_readable(world, 0), world->offset[0]);
}

/* Replaces the files of each run by one. Returns the bytes that this writes. */
static uint64_t model_merges(struct ps_log_file *files, size_t *count)
{
	struct ps_log_file *runs = calloc(*count, sizeof(*runs));
	memcpy(runs, files, *count * sizeof(*runs));
	const size_t run_count = ps_merge_choose(runs, *count);
	uint64_t written = 0;
	size_t kept = 0;
	for (size_t i = 0, r = 0; i < *count; i++) {
		if (r == run_count || files[i].first < runs[r].first) {
			files[kept++] = files[i];
		} else if (files[i].last == runs[r].last) {
			assert_in_range(runs[r].bytes, 1, PS_MERGE_BYTES);
			written += runs[r].bytes;
			files[kept++] = runs[r++];
		}
	}
	free(runs);
	*count = kept;
	return written;
}

static void files_stay_few_and_records_are_rewritten_few_times(void **state)
{
	static struct ps_log_file files[2000];
	(void)state;
	for (uint64_t largest = MIB / 256; largest <= 16 * MIB; largest *= 4) {
		struct rt_random random;
		uint64_t total = 0, written = 0;
		size_t count = 0;
		rt_random_seed(&random, largest);
		for (uint64_t i = 1; i <= 2000; i++) {
			files[count] = (struct ps_log_file){
				0, i, i, 1 + rt_random_below(&random, (uint32_t)largest)};
			total += files[count++].bytes;
			written += i % 16 == 0 ? model_merges(files, &count) : 0;
		}
		assert_in_range(count, 1, 2 * PS_MERGE_FILES + total / (PS_MERGE_BYTES / 2));
		assert_in_range(written, 1, (largest >= 4 * MIB ? 1 : 6) * total);
	}
}

/* A file's entry in the manifest has its first and last key, so long keys save most of the flushes. */
static void the_manifest_of_a_small_store_stays_small(void **state)
{
	struct world *world = *state;
	static const char key[16 * 1024];
	char db_dir[80], name[64], *message = NULL;
	const struct ps_rocks *rocks = &world->store->rocks;
	for (int i = 0; i < 20; i++) {
		rocksdb_put_cf(rocks->db, rocks->no_wal, rocks->family[PS_TIMERS], key, sizeof(key),
			"", 0, &message);
		assert_null(message);
		assert_err(ps_db_flush(world->store, PS_TIMERS, NULL), RT_OK);
		ps_merge_family(world->store, PS_TIMERS);
	}
	snprintf(db_dir, sizeof(db_dir), "%s/db/", world->dir);
	ps_file_names(db_dir, "MANIFEST-", name, sizeof(name));
	assert_in_range(ps_file_size(db_dir, name), 1, MIB / 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			each_shard_gets_one_file_for_its_many, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_damaged_file_or_a_full_disk_does_not_fail_the_store, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_log_that_is_wiped_during_a_merge_does_not_come_back, setup, teardown),
		cmocka_unit_test_setup_teardown(a_running_store_merges_by_itself, setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_manifest_of_a_small_store_stays_small, setup, teardown),
		cmocka_unit_test(files_stay_few_and_records_are_rewritten_few_times),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
