/* Threads: one. */
/* Repairs of table files, between real stores. */
#include <fcntl.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/index/chunk.h"
#include "persistence/repair/repair_files.h"
#include "persistence/repair/scrub.h"
#include "persistence/sweep/sweep.h"
#include "persistence/sweep/sweep_rows.h"
#include "persistence/table.h"
#include "tests/unit/persistence/world.h"

#define SHARD    1u
#define RECORDS  3000u
#define REPLICAS 3u
#define SWEEP    RECORDS

struct group {
	struct world *replicas[REPLICAS]; /* the first one repairs */
	char files[REPLICAS][PS_FILE_NAME_BYTES];
	uint64_t hash;
	bool reopens;
};

static void reopen(struct world *world)
{
	ps_store_close(world->store);
	world->store = NULL;
	world_open(world);
}

static struct ps_live_file find_file(struct world *world, enum ps_family family)
{
	size_t count, at = 0;
	struct ps_live_file *files = ps_live_files(world->store, &count);
	while (at < count && files[at].family != family) {
		at++;
	}
	assert_true(at < count);
	const struct ps_live_file file = files[at];
	free(files);
	return file;
}

static void flip(struct world *world, const char *file, off_t at)
{
	char *path = ps_path(world->store->db_dir, file);
	const int fd = open(path, O_RDWR);
	uint8_t byte;
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 1;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	close(fd);
	free(path);
}

static uint64_t hash_of(struct world *world)
{
	struct ps_log_hash hash;
	assert_err(ps_store_hash(world->store, SHARD, UINT64_MAX, &hash, NULL), RT_OK);
	assert_int_equal(hash.last, RECORDS);
	return hash.hash;
}

static int set_up(void **state)
{
	struct group *group = *state = calloc(1, sizeof(*group));
	for (uint32_t i = 0; i < REPLICAS; i++) {
		struct world *world = group->replicas[i] = world_new();
		world_open(world);
		assert_err(world_append(world, SHARD, RECORDS), RT_OK);
		assert_err(ps_store_sync(world->store, NULL), RT_OK);
		world_commit(world, SHARD, RECORDS);
		world_settle(world);
		reopen(world);
		group->hash = hash_of(world);
		reopen(world);
		memcpy(group->files[i], find_file(world, PS_LOG).name, PS_FILE_NAME_BYTES);
	}
	return 0;
}

static int tear_down(void **state)
{
	struct group *group = *state;
	for (uint32_t i = 0; i < REPLICAS; i++) {
		world_free(group->replicas[i]);
	}
	free(group);
	return 0;
}

static bool ask(
	void *arg, const struct ps_piece_request *request, ps_take_piece_fn *take, void *job)
{
	struct group *group = arg;
	bool is_taken = false;
	for (uint32_t i = 1; !is_taken && i < REPLICAS; i++) {
		struct pr_buffer buffer = {0};
		const struct ps_piece piece =
			ps_piece_read(group->replicas[i]->store, request, &buffer);
		is_taken = take(job, &piece);
		pr_buffer_clear(&buffer);
	}
	return is_taken;
}

static bool proceed(void *arg)
{
	return arg != NULL;
}

static uint64_t known_term; /* of all records, as the log's owner knows it; or 0 */

static bool contradicts(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t term)
{
	(void)store, (void)shard, (void)offset;
	return known_term != 0 && term != known_term;
}

static rt_err repair(struct group *group)
{
	struct rt_errinfo info = {0};
	struct ps_damage damage = {0};
	memcpy(damage.file, find_file(group->replicas[0], PS_LOG).name, sizeof(damage.file));
	return ps_repair_log(group->replicas[0]->store, &damage,
		&(struct ps_repair_port){ask, proceed, group, contradicts}, &group->reopens, &info);
}

/* Replaces a record of the log, or removes it, and rewrites its file. */
static void edit(struct world *world, uint64_t offset, struct rt_bytes record)
{
	uint8_t key[PS_KEY_LOG];
	struct ps_table table;
	ps_table_init(&table, world->store, PS_LOG, 0);
	if (record.size == 0) {
		ps_table_delete(&table, ps_key_log(key, SHARD, offset));
	} else {
		ps_table_put(&table, ps_key_log(key, SHARD, offset), record);
	}
	assert_err(ps_table_ingest(&table, NULL), RT_OK);
	rocksdb_compact_range_cf(
		world->store->rocks.db, world->store->rocks.family[PS_LOG], NULL, 0, NULL, 0);
}

/* Leaves the store as a sweep that removes offset 2 does. */
static void sweep(struct world *world)
{
	struct ps_sweep_state *state = &world->store->shards[SHARD].sweep;
	assert_err(ps_store_allow_gaps(world->store, NULL), RT_OK);
	state->newest = state->begun = state->applied = SWEEP;
	state->reach = 2;
	assert_err(ps_sweep_rows_save(world->store, SHARD, NULL), RT_OK);
	edit(world, 2, (struct rt_bytes){0});
	reopen(world);
}

static uint32_t kind_at(struct world *world, uint64_t offset)
{
	struct rt_bytes bytes;
	struct ps_record record;
	assert_err(ps_store_get(world->store, SHARD, offset, &bytes, NULL), RT_OK);
	assert_err(ps_record_decode(bytes, &record), RT_OK);
	rt_bytes_free(bytes);
	return record.kind;
}

static void a_file_is_put_together_from_the_last_good_copy_of_each_block(void **state)
{
	struct group *group = *state;
	for (uint32_t block = 0; block < REPLICAS; block++) {
		for (uint32_t i = 0; i < REPLICAS; i++) {
			if (i != block) {
				flip(group->replicas[i], group->files[i], 2000 + 2000 * block);
			}
		}
	}
	assert_err(repair(group), RT_OK);
	assert_false(group->reopens);
	assert_int_equal(hash_of(group->replicas[0]), group->hash);
	assert_int_equal(
		ps_repair_find_remedy(group->replicas[0]->store, group->files[0]), PS_REMEDY_NONE);
	assert_in_range(ps_repair_read_tally(group->replicas[0]->store).fetched_bytes, 1, 140000);
}

static void a_file_stays_if_no_replica_has_a_block(void **state)
{
	struct group *group = *state;
	for (uint32_t i = 0; i < REPLICAS; i++) {
		flip(group->replicas[i], group->files[i], 2000);
	}
	assert_err(repair(group), RT_E_NOTFOUND);
	assert_int_equal(kind_at(group->replicas[0], RECORDS), PS_KIND_COMMAND);
}

static void a_damaged_first_block_fails_neither_an_open_nor_the_store(void **state)
{
	struct group *group = *state;
	struct world *own = group->replicas[0];
	flip(own, group->files[0], 50);
	reopen(own);
	assert_err(world_append(own, SHARD - 1, 1), RT_OK);
	assert_err(ps_store_sync(own->store, NULL), RT_OK);
	world_commit(own, SHARD - 1, 1);
	assert_err(ps_checkpoint_step(own->store, true, NULL, NULL), RT_E_CORRUPT);
	assert_err(repair(group), RT_OK);
	world_settle(own);
	assert_int_equal(hash_of(own), group->hash);
}

static void erased_records_do_not_return(void **state)
{
	struct group *group = *state;
	struct world *own = group->replicas[0];
	sweep(own);
	flip(own, find_file(own, PS_LOG).name, 50);
	assert_err(repair(group), RT_E_NOTFOUND);
	sweep(group->replicas[2]);
	assert_err(repair(group), RT_OK);
	assert_false(group->reopens);
	assert_int_equal(kind_at(own, 2), PS_KIND_REMOVED);
	assert_int_equal(world_rows(own, PS_LOG, SHARD), RECORDS - 1);
}

static void records_of_a_later_sweep_need_that_sweep_and_a_new_index(void **state)
{
	struct group *group = *state;
	struct world *own = group->replicas[0];
	const uint64_t tags = world_rows(own, PS_TAGS, SHARD);
	sweep(group->replicas[1]);
	flip(own, group->files[0], 50);
	assert_err(repair(group), RT_OK);
	assert_true(group->reopens);
	reopen(own);
	assert_int_equal(kind_at(own, 2), PS_KIND_REMOVED);
	assert_int_equal(own->store->shards[SHARD].sweep.needed, SWEEP);
	assert_int_equal(world_rows(own, PS_TAGS, SHARD), tags - 2);
}

static void a_readable_record_yields_only_to_two_that_agree(void **state)
{
	struct group *group = *state;
	const struct rt_bytes wrong = world_record(SHARD, 0, 7, 1, 1),
			      other = world_record(SHARD, 0, 8, 1, 1);
	edit(group->replicas[0], 1000, wrong);
	edit(group->replicas[1], 2000, wrong);
	edit(group->replicas[2], 2000, other);
	assert_err(repair(group), RT_OK);
	uint64_t outvoted_ms;
	assert_err(ps_scrub_date_outvoted(group->replicas[0]->dir, &outvoted_ms, NULL), RT_OK);
	assert_true(outvoted_ms > 0);
	assert_true(group->reopens);
	assert_int_equal(hash_of(group->replicas[0]), group->hash);
	rt_bytes_free(wrong);
	rt_bytes_free(other);
}

static void two_replicas_of_another_history_change_no_record(void **state)
{
	struct group *group = *state;
	const struct ps_record noop = {.term = 2, .kind = PS_KIND_NOOP};
	uint8_t bytes[32];
	const size_t size = (size_t)(ps_record_encode(bytes, &noop, NULL) - bytes);
	edit(group->replicas[1], RECORDS, rt_bytes_of(bytes, size));
	edit(group->replicas[2], RECORDS, rt_bytes_of(bytes, size));
	assert_err(repair(group), RT_OK);
	assert_false(group->reopens);
	assert_int_equal(hash_of(group->replicas[0]), group->hash);
}

static void the_owner_refuses_a_piece_that_the_log_cannot_contradict(void **state)
{
	struct group *group = *state;
	flip(group->replicas[0], group->files[0], 50);
	known_term = 2;
	assert_err(repair(group), RT_E_NOTFOUND);
	known_term = 0;
	assert_err(repair(group), RT_OK);
}

static void a_file_that_has_failed_the_store_is_named_to_one_start(void **state)
{
	struct group *group = *state;
	struct world *own = group->replicas[0];
	struct rt_errinfo info = {0};
	char *path = ps_path(own->store->db_dir, group->files[0]);
	assert_false(ps_repair_request(own->store, "the journal is damaged"));
	assert_true(ps_repair_request(own->store, path));
	assert_true(ps_repair_take_request(own->store->dir, &info));
	assert_string_equal(info.text, path);
	assert_false(ps_repair_take_request(own->store->dir, &info));
	free(path);
}

static void a_read_notices_damage_at_the_start_of_the_next_file(void **state)
{
	struct world *world = ((struct group *)*state)->replicas[0];
	struct ps_log_hash hash;
	struct ps_damage damage;
	size_t count;
	char second[PS_FILE_NAME_BYTES] = "";
	assert_err(world_append(world, SHARD, RECORDS), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	world_commit(world, SHARD, 2 * RECORDS);
	world_settle(world);
	reopen(world);
	reopen(world);
	struct ps_live_file *files = ps_live_files(world->store, &count);
	for (size_t i = 0; i < count; i++) {
		if (files[i].family == PS_LOG && ps_get_u64(files[i].low + 2) == RECORDS + 1) {
			memcpy(second, files[i].name, sizeof(second));
		}
	}
	free(files);
	flip(world, second, 100);
	assert_err(ps_store_hash(world->store, SHARD, UINT64_MAX, &hash, NULL), RT_E_CORRUPT);
	assert_true(ps_health_get_damage(world->store, 0, &damage));
	assert_string_equal(damage.file, second);
	assert_int_equal(damage.shard, SHARD);

	/* The next file may be another log's. The damage names the file's shard, not the reader's. */
	char message[64];
	snprintf(message, sizeof(message), "Corruption: a block of %s", second);
	ps_health_forget_damage(world->store, 0);
	assert_err(ps_db_read_error(world->store, SHARD - 1, strdup(message), NULL, "scan"),
		RT_E_CORRUPT);
	assert_true(ps_health_is_damaged(world->store, SHARD));
	assert_false(ps_health_is_damaged(world->store, SHARD - 1));
}

static void an_open_completes_a_replacement_that_a_crash_has_interrupted(void **state)
{
	struct group *group = *state;
	for (uint32_t is_deleted = 0; is_deleted < 2; is_deleted++) {
		struct world *world = group->replicas[is_deleted];
		const struct ps_live_file file = find_file(world, PS_LOG);
		char *path = ps_path(world->store->db_dir, file.name);
		char *replacement = ps_concat(path, ".replacement"), *message = NULL;
		assert_int_equal(link(path, replacement), 0);
		if (is_deleted) {
			rocksdb_delete_file_in_range_cf(world->store->rocks.db,
				world->store->rocks.family[PS_LOG], (const char *)file.low,
				PS_KEY_LOG, (const char *)file.high, PS_KEY_LOG, &message);
			assert_false(ps_exists(path));
		}
		reopen(world);
		assert_int_equal(hash_of(world), group->hash);
		assert_int_equal(world_rows(world, PS_LOG, SHARD), RECORDS);
		assert_false(ps_exists(replacement));
		free(path);
		free(replacement);
	}
}

static void a_rebuild_restores_the_derived_rows_and_the_state_of_sweeps(void **state)
{
	struct group *group = *state;
	struct world *world = group->replicas[0];
	struct rt_errinfo info = {0};
	uint64_t offset;
	sweep(world);
	for (uint8_t file = 0; file < 2; file++) {
		const uint8_t key[] = {0, SHARD, file};
		struct ps_table table;
		ps_table_init(&table, world->store, PS_TIMERS, 1);
		ps_table_put(&table, rt_bytes_of(key, sizeof(key)), rt_bytes_str("stale"));
		assert_err(ps_table_ingest(&table, NULL), RT_OK);
		assert_err(ps_db_flush(world->store, PS_TIMERS, NULL), RT_OK);
	}
	assert_err(ps_rebuild_request(world->store, PS_REMEDY_REBUILD, &info), RT_OK);
	reopen(world);
	assert_int_equal(world_rows(world, PS_TIMERS, SHARD), 0);
	assert_int_equal(world->store->shards[SHARD].sweep.applied, SWEEP);
	assert_int_equal(world->store->shards[SHARD].sweep.needed, SWEEP);
	assert_err(world_find_id(world->store, SHARD, "s1-o77", &offset), RT_OK);

	/* The state is lost with the index, if the crash of a rebuild has left none. */
	assert_err(ps_chunk_save(world->store, true, NULL), RT_OK);
	assert_err(ps_rebuild_request(world->store, PS_REMEDY_REBUILD, &info), RT_OK);
	char *message = NULL;
	rocksdb_drop_column_family(
		world->store->rocks.db, world->store->rocks.family[PS_INDEX], &message);
	world->store->failed = true;
	reopen(world);
	assert_int_equal(world->store->shards[SHARD].sweep.applied, 0);
	assert_int_equal(kind_at(world, 2), PS_KIND_REMOVED);
	assert_int_equal(world_readable(world, SHARD), RECORDS);
}

static void a_sweep_that_a_rebuild_had_to_assume_is_not_awaited_for_ever(void **state)
{
	struct group *group = *state;
	struct world *world = group->replicas[0];
	struct rt_errinfo info = {0};
	const struct ps_store_options options = {.dir = world->dir, .leave_tail = true};
	assert_err(ps_store_allow_gaps(world->store, NULL), RT_OK);
	assert_err(ps_rebuild_request(world->store, PS_REMEDY_REBUILD, &info), RT_OK);
	flip(world, group->files[0], 100);
	ps_store_close(world->store);
	assert_err(ps_store_open(&options, &world->store, &info), RT_OK);
	ps_sweep_set_current(world->store, SHARD, true);
	assert_int_not_equal(ps_sweep_status_of(world->store, SHARD).needed, 0);
	flip(world, group->files[0], 100);
	reopen(world);
	ps_sweep_set_current(world->store, SHARD, true);
	assert_int_equal(ps_sweep_status_of(world->store, SHARD).needed, 0);
	assert_int_equal(ps_sweep_state_source(&world->store->shards[SHARD].sweep), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(a_file_is_put_together_from_the_last_good_copy_of_each_block),
		TEST(a_file_stays_if_no_replica_has_a_block),
		TEST(a_damaged_first_block_fails_neither_an_open_nor_the_store),
		TEST(erased_records_do_not_return),
		TEST(records_of_a_later_sweep_need_that_sweep_and_a_new_index),
		TEST(a_readable_record_yields_only_to_two_that_agree),
		TEST(two_replicas_of_another_history_change_no_record),
		TEST(a_file_that_has_failed_the_store_is_named_to_one_start),
		TEST(the_owner_refuses_a_piece_that_the_log_cannot_contradict),
		TEST(a_read_notices_damage_at_the_start_of_the_next_file),
		TEST(an_open_completes_a_replacement_that_a_crash_has_interrupted),
		TEST(a_sweep_that_a_rebuild_had_to_assume_is_not_awaited_for_ever),
		TEST(a_rebuild_restores_the_derived_rows_and_the_state_of_sweeps),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
