/* Records on their way from the journal into RocksDB. */
#include <dlfcn.h>
#include <sched.h>

#include "persistence/index/indexer.h"
#include "persistence/read/reader.h"
#include "tests/unit/persistence/world.h"

#define PASS_BYTES (128u * 1024u)
#define LAST_LEVEL 6

/* The functions below stand before the libraries': they call this between the steps of a pass. */
static void (*between)(const char *before);
static struct world *the_world;
static _Atomic int made; /* segments */

static void step(const char *before)
{
	void (*run)(const char *) = between;
	if (run != NULL) {
		between = NULL;
		run(before);
		between = run;
	}
}

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

void rocksdb_sstfilewriter_finish(rocksdb_sstfilewriter_t *writer, char **message)
{
	step("finish");
	REAL(rocksdb_sstfilewriter_finish)(writer, message);
}

void rocksdb_flush_cf(rocksdb_t *db, const rocksdb_flushoptions_t *options,
	rocksdb_column_family_handle_t *family, char **message)
{
	step("flush");
	REAL(rocksdb_flush_cf)(db, options, family, message);
	step("more");
}

int uv_fs_rename(uv_loop_t *loop, uv_fs_t *req, const char *from, const char *to, uv_fs_cb done)
{
	step("rename");
	made += strstr(from, PS_SEGMENT_FRESH) != NULL;
	return REAL(uv_fs_rename)(loop, req, from, to, done);
}

static int setup(void **state)
{
	struct world *world = world_new();
	world->journal_bytes = PASS_BYTES;
	world_open(world);
	*state = the_world = world;
	return 0;
}

static int teardown(void **state)
{
	between = NULL;
	world_free(*state);
	return 0;
}

/* Appends, syncs and commits; and takes the step that the settler would. */
static void work(struct world *world, uint32_t shard, uint32_t count)
{
	assert_err(world_append(world, shard, count), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, shard, world->offset[shard]);
	assert_err(ps_checkpoint_step(world->store, false, NULL, NULL), RT_OK);
}

static void then_all_is_there(struct world *world)
{
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		assert_int_equal(world_readable(world, shard), world->offset[shard]);
	}
}

static void crash_and_open(struct world *world)
{
	world_crash(world);
	const struct ps_store_options options = {
		.dir = world->dir, .journal_bytes = PASS_BYTES, .leave_tail = true};
	assert_err(ps_store_open(&options, &world->store, NULL), RT_OK);
	then_all_is_there(world);
}

/* Table files of the log, which all have to be of one shard and at the last level. */
static int files_at_the_bottom(struct world *world)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(world->store->rocks.db);
	int count = 0;
	for (int i = 0; i < rocksdb_livefiles_count(files); i++) {
		size_t size;
		if (strcmp(rocksdb_livefiles_column_family_name(files, i), "log") == 0) {
			assert_int_equal(rocksdb_livefiles_level(files, i), LAST_LEVEL);
			assert_memory_equal(rocksdb_livefiles_smallestkey(files, i, &size),
				rocksdb_livefiles_largestkey(files, i, &size), 2);
			count++;
		}
	}
	rocksdb_livefiles_destroy(files);
	return count;
}

static void each_shard_gets_a_file_at_the_last_level(void **state)
{
	struct world *world = *state;
	for (int pass = 1; pass <= 3; pass++) {
		world_fill(world, 100);
		for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
			world_commit(world, shard, world->offset[shard] - shard);
		}
		assert_err(ps_checkpoint_step(world->store, false, NULL, NULL), RT_OK);
		assert_int_equal(files_at_the_bottom(world), pass * (int)WORLD_LOGS);
		for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
			assert_int_equal(
				world_rows(world, PS_LOG, shard), world->offset[shard] - shard);
		}
		then_all_is_there(world);
	}
	crash_and_open(world);
}

static void a_wiped_log_goes_to_the_last_level_again(void **state)
{
	struct world *world = *state;
	const struct ps_log_row wipe = {.shard = 1, .kind = PS_ROW_WIPE, .offset = 1};
	work(world, 1, 500);
	assert_int_equal(files_at_the_bottom(world), 1);
	assert_err(ps_store_append(world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
	assert_int_equal(files_at_the_bottom(world), 0);
	world->offset[1] = 0;
	assert_err(world_append(world, 1, 500), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_settle(world);
	assert_int_equal(files_at_the_bottom(world), 0); /* what was committed was the old log */
	work(world, 1, 500);
	assert_int_equal(files_at_the_bottom(world), 1);
	crash_and_open(world);
	assert_int_equal(world_rows(world, PS_LOG, 1), 1000);
}

/* Shard 1 has no majority; shard 2 has had one command, and no more. */
static void silent_shards_do_not_keep_the_journal_long(void **state)
{
	struct world *world = *state;
	assert_err(world_append(world, 1, 20), RT_OK);
	work(world, 2, 1);
	for (int turn = 0; turn < 200; turn++) {
		work(world, 0, 20);
		assert_true(turn < 100 || world->store->journal->bytes < 3 * PASS_BYTES);
	}
	assert_int_equal(world_rows(world, PS_LOG, 1), 0);
	assert_int_equal(world_rows(world, PS_LOG, 2), 0); /* not worth a file */
	assert_true(world->store->shards[0].tail.cap < 1000);
	crash_and_open(world);
	assert_err(world_cut(world, 1, 11), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world->offset[1] = 10;
	crash_and_open(world);
}

static void a_steady_load_needs_no_new_files(void **state)
{
	struct world *world = *state;
	for (int turn = 0; turn < 300; turn++) {
		made = turn < 150 ? 0 : made;
		work(world, 0, 20);
	}
	assert_int_equal(made, 0);
}

static void a_long_tail_is_not_written_again_with_each_pass(void **state)
{
	struct world *world = *state;
	assert_err(world_append(world, 1, 2000), RT_OK);
	uint64_t place = world->store->shards[1].tail.places[0];
	int turns = 0;
	for (; world->store->shards[1].tail.places[0] == place; turns++) {
		assert_true(turns < 1000);
		work(world, 0, 50);
	}
	assert_in_range(turns * 50, 1000, 3000); /* about as much as it is itself */
	crash_and_open(world);
}

/* As those that a new replica fetches, which nobody stages before the last one is there. */
static void records_that_say_that_they_are_committed_move(void **state)
{
	struct world *world = *state;
	for (uint64_t offset = 1; offset <= 10; offset++) {
		struct ps_log_row row = {.shard = 3,
			.offset = ++world->offset[3],
			.record = world_record(3, 1, offset, offset, 1),
			.committed = offset <= 7};
		assert_err(ps_store_append(world->store, &row, 1, NULL, 0, NULL), RT_OK);
		rt_bytes_free(row.record);
	}
	world_settle(world);
	assert_int_equal(world_rows(world, PS_LOG, 3), 0); /* they were not durable then */
	crash_and_open(world);
	assert_err(world_cut(world, 3, 7), RT_E_INVAL);
	world_settle(world);
	assert_int_equal(world_rows(world, PS_LOG, 3), 7);
}

/* ---- in the middle of a pass ---- */

static int crashes;

static void crash_here(const char *before)
{
	struct world after = *the_world;
	char copy[80];
	struct rt_bytes vote;
	(void)before;
	world_crash_copy(the_world, copy);
	snprintf(after.dir, sizeof(after.dir), "%.63s", copy);
	world_open(&after);
	then_all_is_there(&after);
	assert_err(ps_store_meta_get(after.store, rt_bytes_str("vote"), &vote, NULL), RT_OK);
	rt_bytes_free(vote);
	ps_store_close(after.store);
	crashes++;
}

static void a_crash_at_any_step_loses_nothing(void **state)
{
	struct world *world = *state;
	const struct ps_meta_row vote = {rt_bytes_str("vote"), rt_bytes_str("7")};
	const struct ps_log_row wipe = {.shard = 3, .kind = PS_ROW_WIPE, .offset = 1};
	for (int turn = 0; turn < 30; turn++) {
		work(world, 3, 50);
	}
	assert_err(ps_store_append(world->store, &wipe, 1, &vote, 1, NULL), RT_OK);
	world->offset[3] = 0;
	memset(world->seq[3], 0, sizeof(world->seq[3]));
	assert_err(world_append(world, 1, 5), RT_OK);
	uint64_t current = world->store->journal->segments[world->store->journal->current]->number;
	between = crash_here;
	while (world->store->journal->segments[0]->number <= current) {
		work(world, 3, 20);
	}
	assert_true(crashes > 10);
}

static void wipe_here(const char *before)
{
	const struct ps_log_row wipe = {.shard = 1, .kind = PS_ROW_WIPE, .offset = 1};
	if (strcmp(before, "finish") == 0 && the_world->offset[1] > 3) {
		assert_err(ps_store_append(the_world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
		the_world->offset[1] = 0;
		assert_err(world_append(the_world, 1, 3), RT_OK);
	}
}

static void the_file_of_a_log_that_is_wiped_meanwhile_is_dropped(void **state)
{
	struct world *world = *state;
	between = wipe_here;
	work(world, 1, 500);
	between = NULL;
	assert_int_equal(world->offset[1], 3);
	assert_int_equal(files_at_the_bottom(world), 0);
	crash_and_open(world);
}

/* ---- the writer's limit ---- */

static void the_writer_waits_for_a_pass_but_not_for_room(void **state)
{
	struct world *world = *state;
	struct ps_store *store = world->store;
	while (!ps_checkpoint_is_behind(store)) {
		assert_err(world_append(world, 0, 1), RT_OK);
	}
	assert_in_range(store->journal->at, 2 * PASS_BYTES, 2 * PASS_BYTES + 2 * PS_PAGE);
	world_little_room(world);
	struct ps_checkpointer *settler = ps_checkpointer_start(store);
	uv_mutex_lock(&store->lock);
	while (ps_checkpoint_is_behind(store)) {
		uv_cond_wait(&store->space, &store->lock);
	}
	uv_mutex_unlock(&store->lock);
	ps_checkpointer_stop(settler);
	assert_true(store->checkpoint.waits);
	assert_true(store->checkpoint.fresh >= 2 * PASS_BYTES);
}

static void a_disk_with_little_room_has_a_short_journal(void **state)
{
	struct world *world = *state;
	world->store->checkpoint.most = PS_CHECKPOINT_BYTES;
	ps_checkpoint_fit(world->store, UINT64_C(100) << 30);
	assert_int_equal(world->store->checkpoint.bytes, PS_CHECKPOINT_BYTES);
	ps_checkpoint_fit(world->store, 80 << 20);
	assert_int_equal(world->store->checkpoint.bytes, 10 << 20);
}

/* ---- all at once ---- */

struct watcher {
	struct ps_store *store;
	uv_thread_t thread;
	_Atomic bool stop;
	uint64_t next, reads, wrong;
};

static bool watch_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct watcher *watcher = arg;
	struct ps_record record;
	watcher->wrong += offset != watcher->next++ || ps_record_peek(bytes, &record) != RT_OK ||
			  record.time_ms != 1790000000000u + offset;
	return true;
}

static void watch(void *arg)
{
	struct watcher *watcher = arg;
	for (; !watcher->stop; watcher->reads++) {
		uint64_t last = ps_store_durable_offset(watcher->store, 0);
		watcher->next = last > 900 ? last - 900 : 1;
		rt_err err = ps_store_read(
			watcher->store, 0, watcher->next, last, watch_record, watcher, NULL);
		watcher->wrong += err != RT_OK || watcher->next != last + 1;
	}
}

static void a_reader_misses_nothing_while_records_move(void **state)
{
	struct world *world = *state;
	struct ps_store *store = world->store;
	struct watcher watcher = {.store = store};
	struct ps_checkpointer *settler = ps_checkpointer_start(store);
	assert_int_equal(uv_thread_create(&watcher.thread, watch, &watcher), 0);
	assert_err(world_append(world, 1, 5), RT_OK);
	for (int turn = 0; turn < 300; turn++) {
		while (ps_checkpoint_is_behind(store)) {
			sched_yield();
		}
		assert_err(world_append(world, 0, 20), RT_OK);
		assert_err(ps_store_sync(store, NULL), RT_OK);
		world_commit(world, 0, world->offset[0]);
	}
	watcher.stop = true;
	uv_thread_join(&watcher.thread);
	ps_checkpointer_stop(settler);
	assert_int_equal(watcher.wrong, 0);
	assert_true(watcher.reads > 0 && files_at_the_bottom(world) > 3);
	crash_and_open(world);
}

struct staging {
	struct ps_stage *stage;
	uint32_t shard;
};

static bool stage_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct staging *staging = arg;
	struct ps_record record;
	assert_err(ps_record_decode(bytes, &record), RT_OK);
	ps_stage_record(staging->stage, staging->shard, offset, &record);
	return true;
}

static void helper_threads_write_the_same_files_and_rows(void **state)
{
	struct world *world = *state;
	struct ps_store *store = world->store;
	struct ps_indexer *indexer;
	store->checkpoint_pool.limit = 3;
	struct ps_checkpointer *checkpointer = ps_checkpointer_start(store);
	assert_err(ps_indexer_start(store, 9, &indexer, NULL), RT_OK);
	for (uint32_t turn = 0; turn < 60 * WORLD_LOGS; turn++) {
		const uint32_t shard = turn % WORLD_LOGS;
		while (ps_checkpoint_is_behind(store)) {
			sched_yield();
		}
		assert_err(world_append(world, shard, 20), RT_OK);
		assert_err(ps_store_sync(store, NULL), RT_OK);
		assert_err(ps_store_read(store, shard, world->offset[shard] - 19, UINT64_MAX,
				   stage_record,
				   &(struct staging){ps_indexer_stage(indexer, 0), shard}, NULL),
			RT_OK);
	}
	ps_stage_flush(ps_indexer_stage(indexer, 0));
	ps_indexer_stop(indexer);
	ps_checkpointer_stop(checkpointer);
	assert_int_equal(store->checkpoint_pool.thread_count, 3);
	assert_int_equal(store->index_pool.thread_count, 3);
	for (uint32_t shard = 0; shard < WORLD_LOGS; shard++) {
		char pid[32], id[32];
		uint64_t found;
		struct ps_offsets offsets = {.max = 1000};
		const struct ps_id entity = {.shard = shard, .pid = world_pid(pid, 1)};
		assert_err(ps_store_index(store, &entity, 1, &offsets, NULL), RT_OK);
		assert_int_equal(offsets.count, 1200 / 8);
		free(offsets.at);
		snprintf(id, sizeof(id), "s%u-o1200", shard);
		assert_err(world_find_id(store, shard, id, &found), RT_OK);
		assert_int_equal(world_rows(world, PS_TAGS, shard), 1200 + 600);
		assert_in_range(world_rows(world, PS_LOG, shard), 600, 1200);
	}
	crash_and_open(world);
}

static void load_entities(void *arg)
{
	struct watcher *watcher = arg;
	for (uint32_t turn = 0; turn < 40; turn++) {
		char pid[32];
		struct ps_load load = {.pid = world_pid(pid, turn % 8),
			.from_seq = 1 + turn,
			.upto_seq = UINT64_MAX};
		ps_load_run(&load, watcher->store); /* checks that the numbers follow each other */
		watcher->wrong +=
			load.err != RT_OK || load.next_seq != the_world->seq[0][turn % 8] + 1;
		ps_load_clear(&load);
	}
}

static void from_a_slow_disk_records_are_read_side_by_side(void **state)
{
	struct world *world = *state;
	work(world, 0, 700);
	work(world, 0, 50);
	ps_store_close(world->store);
	world_open(world); /* indexes */
	struct watcher watchers[2] = {{.store = world->store}, {.store = world->store}};
	world->store->slow_read_ns = UINT32_MAX;
	load_entities(&watchers[0]);
	assert_int_equal(world->store->read_pool.thread_count, 0);
	world->store->slow_read_ns = 0;
	assert_int_equal(uv_thread_create(&watchers[1].thread, load_entities, &watchers[1]), 0);
	load_entities(&watchers[0]);
	uv_thread_join(&watchers[1].thread);
	assert_int_equal(watchers[0].wrong + watchers[1].wrong, 0);
	assert_int_equal(world->store->read_pool.thread_count, PS_READ_POOL_THREADS);
}

struct cutting {
	struct world *world;
	uint64_t seen;
};

static bool cut_behind_the_reader(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct cutting *cutting = arg;
	(void)record;
	cutting->seen = offset;
	if (offset == 10) {
		assert_err(world_cut(cutting->world, 0, 5), RT_OK);
		cutting->world->offset[0] = 4;
		assert_err(world_append(cutting->world, 0, 300), RT_OK);
	}
	return true;
}

static void a_reader_never_sees_half_of_the_old_tail_and_half_of_the_new(void **state)
{
	struct cutting cutting = {*state, 0};
	assert_err(world_append(cutting.world, 0, 200), RT_OK);
	assert_err(ps_store_read(
			   cutting.world->store, 0, 1, 200, cut_behind_the_reader, &cutting, NULL),
		RT_OK);
	assert_int_equal(cutting.seen, PS_FETCH_MAX); /* what it had in memory */
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(each_shard_gets_a_file_at_the_last_level),
		TEST(a_wiped_log_goes_to_the_last_level_again),
		TEST(silent_shards_do_not_keep_the_journal_long),
		TEST(a_steady_load_needs_no_new_files),
		TEST(a_long_tail_is_not_written_again_with_each_pass),
		TEST(records_that_say_that_they_are_committed_move),
		TEST(a_crash_at_any_step_loses_nothing),
		TEST(the_file_of_a_log_that_is_wiped_meanwhile_is_dropped),
		TEST(the_writer_waits_for_a_pass_but_not_for_room),
		TEST(a_disk_with_little_room_has_a_short_journal),
		TEST(a_reader_misses_nothing_while_records_move),
		TEST(helper_threads_write_the_same_files_and_rows),
		TEST(from_a_slow_disk_records_are_read_side_by_side),
		TEST(a_reader_never_sees_half_of_the_old_tail_and_half_of_the_new),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
