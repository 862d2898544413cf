/*
 * Calls that fail: the store says so, takes no more writes, closes without an abort, and opens
 * again with everything that was acknowledged.
 *
 * The functions below stand before libc's for the libraries of this program too.
 */
#include <dlfcn.h>
#include <errno.h>
#include <stdatomic.h>
#include <sys/uio.h>
#include <unistd.h>

#include "persistence/index/indexer.h"
#include "persistence/read/reader.h"
#include "proto/wire.h"
#include "tests/unit/persistence/world.h"

static char fault_file[32]; /* part of the path; set while no call is under way */
static _Atomic int fault_errno;
static _Atomic int fault_hits;
static _Atomic int fault_spared; /* so many matching calls succeed first */
static _Atomic bool fault_sync, fault_write;

static bool hit(int fd, const _Atomic bool *which)
{
	if (!atomic_load(which)) {
		return false;
	}
	char link[64];
	char path[512];
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	ssize_t size = readlink(link, path, sizeof(path) - 1);
	if (size < 0) {
		return false;
	}
	path[size] = '\0';
	if (strstr(path, "troupe-store-") == NULL || strstr(path, fault_file) == NULL) {
		return false;
	}
	if (atomic_fetch_sub(&fault_spared, 1) > 0) {
		return false;
	}
	atomic_fetch_add(&fault_hits, 1);
	errno = atomic_load(&fault_errno);
	return true;
}

#define REAL(name) ((__typeof__(&name))real(#name))
static void *real(const char *name)
{
	void *function = dlsym(RTLD_NEXT, name);
	if (function == NULL) {
		abort();
	}
	return function;
}

int fdatasync(int fd)
{
	return hit(fd, &fault_sync) ? -1 : REAL(fdatasync)(fd);
}

int fsync(int fd)
{
	return hit(fd, &fault_sync) ? -1 : REAL(fsync)(fd);
}

ssize_t write(int fd, const void *bytes, size_t size)
{
	return hit(fd, &fault_write) ? -1 : REAL(write)(fd, bytes, size);
}

ssize_t pwrite(int fd, const void *bytes, size_t size, off_t at)
{
	return hit(fd, &fault_write) ? -1 : REAL(pwrite)(fd, bytes, size, at);
}

ssize_t pwrite64(int fd, const void *bytes, size_t size, off_t at)
{
	return hit(fd, &fault_write) ? -1 : REAL(pwrite64)(fd, bytes, size, at);
}

static _Atomic int reads_left; /* until one of a table file fails; 0: none does */

static bool read_hit(int fd)
{
	static const _Atomic bool always = true;
	return atomic_load(&reads_left) > 0 && hit(fd, &always) &&
	       atomic_fetch_sub(&reads_left, 1) == 1;
}

ssize_t pread(int fd, void *bytes, size_t size, off_t at)
{
	return read_hit(fd) ? -1 : REAL(pread)(fd, bytes, size, at);
}

ssize_t pread64(int fd, void *bytes, size_t size, off_t at)
{
	return read_hit(fd) ? -1 : REAL(pread64)(fd, bytes, size, at);
}

static void arm(const char *file, int code, bool sync, bool write_too)
{
	snprintf(fault_file, sizeof(fault_file), "%s", file);
	atomic_store(&fault_errno, code);
	atomic_store(&fault_hits, 0);
	atomic_store(&fault_sync, sync);
	atomic_store(&fault_write, write_too);
}

static void disarm(void)
{
	atomic_store(&fault_sync, false);
	atomic_store(&fault_write, false);
}

static int setup(void **state)
{
	struct world *world = world_new();
	world_open(world);
	world_fill(world, 50);
	*state = world;
	return 0;
}

static int teardown(void **state)
{
	disarm();
	world_free(*state);
	return 0;
}

/* One more record per shard and a sync, with the fault; then everything that follows from it. */
static void a_commit_fails(struct world *world, rt_err expected)
{
	struct rt_errinfo info = {0};
	rt_err err = RT_OK;
	for (uint32_t shard = 0; err == RT_OK && shard < WORLD_LOGS; shard++) {
		err = world_append(world, shard, 1);
	}
	if (err == RT_OK) {
		err = ps_store_sync(world->store, &info);
	}
	assert_err(err, expected);
	assert_true(atomic_load(&fault_hits) > 0);
	struct ps_store_stats stats;
	ps_store_stats(world->store, &stats);
	assert_true(stats.failed);
	assert_true(strlen(stats.failure) > 0);
	disarm();
	/* The device works again, the handle does not: the fate of the last records is unknown. */
	assert_err(world_append(world, 0, 1), RT_E_CLOSED);
	assert_err(ps_store_sync(world->store, NULL), RT_E_CLOSED);
	uint64_t readable = 0;
	assert_err(ps_store_read(world->store, 1, 1, 50, world_count, &readable, NULL), RT_OK);
	assert_int_equal(readable, 50);
}

static void everything_acknowledged_is_there(struct world *world)
{
	ps_store_close(world->store);
	world->store = NULL;
	world_open(world);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_in_range(world_readable(world, shard), 50, 51);
		world->offset[shard] = ps_store_last_offset(world->store, shard);
	}
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_err(world_append(world, shard, 10), RT_OK);
	}
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
}

static void a_sync_of_the_log_that_fails(void **state)
{
	arm(".journal", EIO, true, false);
	a_commit_fails(*state, RT_E_IO);
	everything_acknowledged_is_there(*state);
}

static void a_write_of_the_log_that_fails(void **state)
{
	arm(".journal", EIO, false, true);
	a_commit_fails(*state, RT_E_IO);
	everything_acknowledged_is_there(*state);
}

static void a_full_disk_under_the_log(void **state)
{
	arm(".journal", ENOSPC, false, true);
	a_commit_fails(*state, RT_E_NOSPACE);
	everything_acknowledged_is_there(*state);
}

static void a_full_disk_at_the_sync(void **state)
{
	arm(".journal", ENOSPC, true, false);
	a_commit_fails(*state, RT_E_NOSPACE);
	everything_acknowledged_is_there(*state);
}

static void a_mark_that_cannot_be_written(void **state)
{
	arm("SYNCED", EIO, false, true);
	a_commit_fails(*state, RT_E_IO);
	everything_acknowledged_is_there(*state);
}

/* The writer asks for no detail; the node logs what the store kept. */
static void the_store_keeps_why_a_mark_was_not_written(void **state)
{
	struct world *world = *state;
	struct ps_store_stats stats;
	assert_err(world_append(world, 0, 1), RT_OK);
	arm("SYNCED", EIO, false, true);
	assert_err(ps_store_sync(world->store, NULL), RT_E_IO);
	ps_store_stats(world->store, &stats);
	assert_non_null(strstr(stats.failure, "SYNCED: i/o error"));
}

/* Memtables cannot be flushed at close: the next open has the journal. */
static void close_under(struct world *world, const char *file, int code)
{
	arm(file, code, true, true);
	ps_store_close(world->store);
	world->store = NULL;
	assert_true(atomic_load(&fault_hits) > 0);
	disarm();
	world_open(world);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), 50);
	}
}

static void a_close_that_cannot_write_table_files(void **state)
{
	close_under(*state, ".sst", EIO);
}

static void a_close_on_a_full_disk(void **state)
{
	close_under(*state, "", ENOSPC);
}

static void a_close_that_cannot_write_the_manifest(void **state)
{
	close_under(*state, "MANIFEST", EIO);
}

static void index_fails(struct world *world, int code)
{
	struct ps_indexer *indexer = NULL;
	world_little_room(world);
	assert_err(ps_indexer_start(world->store, 1, &indexer, NULL), RT_OK);
	struct ps_stage *stage = ps_indexer_stage(indexer, 0);
	for (uint64_t offset = 1; offset <= 50; offset++) {
		struct rt_bytes bytes;
		struct ps_record record;
		assert_err(ps_store_get(world->store, 0, offset, &bytes, NULL), RT_OK);
		assert_err(ps_record_decode(bytes, &record), RT_OK);
		ps_stage_record(stage, 0, offset, &record);
		rt_bytes_free(bytes);
	}
	ps_stage_flush(stage);
	arm(".sst", code, true, true);
	ps_indexer_stop(indexer);
	assert_true(atomic_load(&fault_hits) > 0);
	disarm();
	assert_int_equal(ps_store_index_watermark(world->store, 0), 0);
}

/* The index fails in the background: that fails the store, and nothing is lost by it. */
static void a_chunk_that_cannot_be_written(void **state)
{
	struct world *world = *state;
	uint64_t offset;
	index_fails(world, EIO);
	assert_err(world_append(world, 0, 1), RT_E_CLOSED);
	everything_acknowledged_is_there(world);
	assert_err(world_find_id(world->store, 0, "s0-o17", &offset), RT_OK);
}

/* But not a full disk: a stop gives up, the store goes on. */
static void a_chunk_without_room(void **state)
{
	struct world *world = *state;
	uint64_t offset;
	index_fails(world, ENOSPC);
	assert_err(world_append(world, 0, 1), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	everything_acknowledged_is_there(world);
	assert_err(world_find_id(world->store, 0, "s0-o51", &offset), RT_OK);
}

/* ---- out of the journal ---- */

static void settle_under(struct world *world, const char *file, int code, rt_err expected)
{
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		world_commit(world, shard, 40);
	}
	arm(file, code, true, true);
	assert_err(ps_checkpoint_step(world->store, true, NULL, NULL), expected);
	assert_true(atomic_load(&fault_hits) > 0);
	disarm();
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), 50);
	}
}

static void a_pass_that_cannot_write_fails_the_store(void **state)
{
	static const char *const files[] = {"journal.new", "/tmp/0", "MANIFEST"};
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		settle_under(*state, files[i], EIO, RT_E_IO);
		assert_err(world_append(*state, 0, 1), RT_E_CLOSED);
		everything_acknowledged_is_there(*state);
		assert_int_equal(teardown(state) + setup(state), 0);
	}
}

/* The manifest names the new table files, although RocksDB has reported a failure. */
static void a_pass_whose_manifest_is_written_but_not_synced_loses_nothing(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		world_commit(world, shard, 50);
	}
	fault_spared = 1; /* The first sync only reserves the numbers of the files. */
	arm("MANIFEST", EIO, true, false);
	assert_err(ps_checkpoint_step(world->store, true, NULL, &info), RT_E_IO);
	assert_non_null(strstr(info.text, "ingest"));
	world_crash(world);
	disarm();
	world_open(world);
	everything_acknowledged_is_there(world);
}

static void a_pass_without_room_is_tried_again(void **state)
{
	struct world *world = *state;
	settle_under(world, "journal.new", ENOSPC, RT_E_NOSPACE);
	settle_under(world, "/tmp/0", ENOSPC, RT_E_NOSPACE);
	world_settle(world);
	assert_int_equal(world_rows(world, PS_LOG, 2), 40);
	everything_acknowledged_is_there(world);
}

/* The store has not looked at the disk since it became full. */
static void what_meets_a_full_disk_first_tells_the_others(void **state)
{
	struct world *world = *state;
	const struct ps_snapshot snapshot = {
		.seq = 5000, .offset = 1, .state = rt_bytes_str("state")};
	world->store->free_low = UINT64_MAX;
	arm("journal.new", ENOSPC, true, true);
	assert_err(ps_checkpoint_step(world->store, false, NULL, NULL), RT_E_NOSPACE);
	assert_true(atomic_exchange(&world->store->space_low, false));
	disarm();
	arm(".log", ENOSPC, true, true);
	assert_err(ps_store_snapshot_put(world->store, 0, rt_bytes_str("t|e1"), &snapshot, NULL),
		RT_OK);
	assert_true(ps_store_space_low(world->store));
	assert_err(world_append(world, 0, 1), RT_OK);
}

/* ---- wipes ---- */

/* Shards 1 and 2 become three other records each, above and among the old ones, and the store fails
 * when the batch is durable and the old records are not gone yet. */
static void a_wipe_fails(struct world *world)
{
	struct ps_log_row rows[8];
	for (uint32_t i = 0; i < 8; i++) {
		uint32_t shard = 1 + i / 4;
		uint64_t offset = (shard == 1 ? 61 : 11) + (i % 4 == 0 ? 0 : i % 4 - 1);
		rows[i] = (struct ps_log_row){.shard = shard, .offset = offset};
		if (i % 4 == 0) {
			rows[i].kind = PS_ROW_WIPE;
		} else {
			rows[i].record = world_record(shard, 7, offset, i % 4, 1);
		}
	}
	arm("MANIFEST", EIO, true, true); /* files cannot be dropped */
	assert_err(ps_store_append(world->store, rows, 8, NULL, 0, NULL), RT_E_IO);
	assert_true(atomic_load(&fault_hits) > 0);
	disarm();
	for (uint32_t i = 0; i < 8; i++) {
		rt_bytes_free(rows[i].record);
	}
}

static void shard_was_wiped(struct world *world, uint32_t shard, uint64_t first, uint64_t count)
{
	uint64_t read = 0;
	uint64_t offset = 0;
	char id[32];
	assert_int_equal(ps_store_first_offset(world->store, shard), first);
	assert_int_equal(ps_store_last_offset(world->store, shard), first + count - 1);
	assert_err(ps_store_read(world->store, shard, first, UINT64_MAX, world_count, &read, NULL),
		RT_OK);
	assert_int_equal(read, count);
	snprintf(id, sizeof(id), "s%u-o%llu", shard, (unsigned long long)first + 1);
	assert_err(world_find_id(world->store, shard, id, &offset), RT_OK);
	snprintf(id, sizeof(id), "s%u-o17", shard);
	assert_err(world_find_id(world->store, shard, id, &offset), RT_E_NOTFOUND);
	world->offset[shard] = first + count - 1;
	memset(world->seq[shard], 0, sizeof(world->seq[shard]));
}

static void a_wipe_that_is_cut_off_is_ended_by_an_open(void **state)
{
	struct world *world = *state;
	ps_store_close(world->store);
	world_open(world); /* indexes it all */
	world_settle(world);
	a_wipe_fails(world);
	world_crash(world);
	for (uint32_t turn = 0; turn < 2; turn++) {
		world_open(world);
		shard_was_wiped(world, 1, 61, 3 + turn);
		shard_was_wiped(world, 2, 11, 3 + turn);
		if (turn == 0) { /* what is appended now is not taken by another open */
			assert_err(world_append(world, 1, 1), RT_OK);
			assert_err(world_append(world, 2, 1), RT_OK);
			assert_err(ps_store_sync(world->store, NULL), RT_OK);
		}
		world_crash(world);
	}
	struct ps_verify_report report = {0};
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.problems, 0);
	assert_int_equal(report.records, (WORLD_LOGS - 2) * 50 + 2 * 4);
}

static void erase_fails(struct world *world, const char *file)
{
	struct ps_erase erase = {.shards = {2, 1}, .count = 2};
	arm(file, EIO, true, true);
	ps_erase_run(&erase, world->store);
	assert_err(erase.err, RT_E_IO);
	assert_true(atomic_load(&fault_hits) > 0);
	disarm();
	assert_err(world_append(world, 0, 1), RT_E_CLOSED);
	world_crash(world);
}

static void an_erase_that_is_cut_off_is_ended_by_an_open(void **state)
{
	struct world *world = *state;
	ps_store_close(world->store);
	world_open(world); /* indexes it all */
	world_settle(world);
	erase_fails(world, "MANIFEST");
	for (uint32_t turn = 0; turn < 2; turn++) {
		world_open(world);
		for (uint32_t shard = 1; shard <= 2; shard++) {
			assert_int_equal(ps_store_first_offset(world->store, shard), 1);
			assert_int_equal(ps_store_last_offset(world->store, shard), turn);
			assert_int_equal(world_readable(world, shard), turn);
			if (turn == 0) { /* what is appended now is not taken by another open */
				memset(world->seq[shard], 0, sizeof(world->seq[shard]));
				world->offset[shard] = 0;
				assert_err(world_append(world, shard, 1), RT_OK);
				assert_err(ps_store_sync(world->store, NULL), RT_OK);
			}
		}
		world_crash(world);
	}
	struct ps_verify_report report = {0};
	assert_err(ps_store_verify(world->dir, NULL, NULL, &report, NULL), RT_OK);
	assert_int_equal(report.problems, 0);
	assert_int_equal(report.records, (WORLD_LOGS - 2) * 50 + 2);
}

static void an_erase_that_is_not_in_the_journal_takes_nothing(void **state)
{
	struct world *world = *state;
	ps_store_close(world->store);
	world_open(world);
	world_settle(world);
	erase_fails(world, ".journal");
	world_open(world);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), 50);
	}
}

static void an_open_that_cannot_write(void **state)
{
	struct world *world = *state;
	ps_store_close(world->store);
	world->store = NULL;
	arm("", ENOSPC, true, true);
	struct rt_errinfo info = {0};
	assert_err(world_try_open(world, &info), RT_E_NOSPACE);
	disarm();
	everything_acknowledged_is_there(world);
}

static void low_space_is_told_before_writes_fail(void **state)
{
	struct world *world = *state;
	ps_store_close(world->store);
	struct ps_store_options options = {.dir = world->dir, .free_space_low_bytes = UINT64_MAX};
	assert_err(ps_store_open(&options, &world->store, NULL), RT_OK);
	assert_true(ps_store_space_low(world->store));
	struct ps_store_stats stats;
	ps_store_stats(world->store, &stats);
	assert_true(stats.space_low && stats.free_space_bytes > 0);
	assert_err(world_append(world, 0, 1), RT_OK);
}

/* Row n of an entity whose every event is a chunk of its own. */
static void put_index_row(struct world *world, rocksdb_writebatch_t *batch, uint64_t n)
{
	uint8_t key[PS_KEY_NAMED];
	uint8_t value[20];
	size_t size = ps_key_named(key, 1, rt_bytes_str("t|often"), n);
	uint8_t *end = pr_varint_put(pr_varint_put(value, n), 1);
	rocksdb_writebatch_put_cf(batch, world->store->rocks.family[PS_INDEX], (const char *)key,
		size, (const char *)value, (size_t)(end - value));
}

/* The place in the stream is found by seeks, each of which forgets what became of the last one. */
static void a_read_that_fails_once_hides_no_events(void **state)
{
	enum {
		ROWS = 40000,
		FROM = 12345
	};
	struct world *world = *state;
	struct ps_store *store = world->store;
	char *message = NULL;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	for (uint64_t n = 1; n <= ROWS; n++) {
		put_index_row(world, batch, n);
	}
	rocksdb_write(store->rocks.db, store->rocks.wal, batch, &message);
	assert_null(message);
	rocksdb_writebatch_destroy(batch);
	assert_err(ps_db_flush(store, PS_INDEX, NULL), RT_OK);
	uint64_t watermark = atomic_exchange(&store->shards[1].watermark, ROWS);
	struct ps_entity_span span = {1, rt_bytes_str("t|often"), FROM, ROWS};
	int failed = 0;
	for (int nth = 1; nth == failed + 1; nth++) {
		struct ps_offsets found = {.max = 3};
		rocksdb_cache_set_capacity(store->rocks.cache, 0); /* so that all is read again */
		rocksdb_cache_set_capacity(store->rocks.cache, 1 << 20);
		arm(".sst", EIO, false, false);
		atomic_store(&reads_left, nth);
		rt_err err = ps_store_index_span(store, &span, &found, NULL);
		failed += atomic_exchange(&reads_left, 0) == 0;
		if (nth == failed) {
			assert_err(err, RT_E_IO);
			continue;
		}
		assert_err(err, RT_OK);
		assert_int_equal(found.count, 3);
		assert_int_equal(found.at[0], FROM);
		free(found.at);
	}
	assert_true(failed > 3);
	atomic_store(&store->shards[1].watermark, watermark);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(a_sync_of_the_log_that_fails),
		TEST(a_write_of_the_log_that_fails),
		TEST(a_full_disk_under_the_log),
		TEST(a_full_disk_at_the_sync),
		TEST(a_mark_that_cannot_be_written),
		TEST(the_store_keeps_why_a_mark_was_not_written),
		TEST(a_close_that_cannot_write_table_files),
		TEST(a_close_on_a_full_disk),
		TEST(a_close_that_cannot_write_the_manifest),
		TEST(a_chunk_that_cannot_be_written),
		TEST(a_chunk_without_room),
		TEST(a_pass_that_cannot_write_fails_the_store),
		TEST(a_pass_whose_manifest_is_written_but_not_synced_loses_nothing),
		TEST(a_pass_without_room_is_tried_again),
		TEST(what_meets_a_full_disk_first_tells_the_others),
		TEST(a_wipe_that_is_cut_off_is_ended_by_an_open),
		TEST(an_erase_that_is_cut_off_is_ended_by_an_open),
		TEST(an_erase_that_is_not_in_the_journal_takes_nothing),
		TEST(an_open_that_cannot_write),
		TEST(low_space_is_told_before_writes_fail),
		TEST(a_read_that_fails_once_hides_no_events),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
