/* The steps of a scrub find any damage in live files, and blame no file that the store has dropped. */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/log/merge.h"
#include "persistence/repair/footer.h"
#include "persistence/repair/repair.h"
#include "persistence/repair/scrub.h"
#include "runtime/base/hash.h"
#include "tests/unit/persistence/world.h"

#define RECORDS 600u
#define FLIPS   40u /* in each file */
#define SEQNO   "global_seqno"

#define ALL_FILES UINT64_MAX

/* So many reads of this inode fail with EIO. Only the test's own thread is affected. */
static _Thread_local uint64_t bad_inode, bad_reads;

ssize_t __real_pread(int fd, void *out, size_t size, off_t at);
ssize_t __wrap_pread(int fd, void *out, size_t size, off_t at);
ssize_t __wrap___pread_chk(int fd, void *out, size_t size, off_t at, size_t capacity);

ssize_t __wrap_pread(int fd, void *out, size_t size, off_t at)
{
	struct stat status;
	if (bad_reads > 0 && fstat(fd, &status) == 0 &&
		(bad_inode == ALL_FILES || bad_inode == status.st_ino)) {
		bad_reads--;
		errno = EIO;
		return -1;
	}
	return __real_pread(fd, out, size, at);
}

/* _FORTIFY_SOURCE may turn a pread into this. */
ssize_t __wrap___pread_chk(int fd, void *out, size_t size, off_t at, size_t capacity)
{
	assert_true(size <= capacity);
	return __wrap_pread(fd, out, size, at);
}

/* `path` is NULL for the whole disk. */
static void fail_reads(const char *path, uint64_t count)
{
	struct stat status;
	assert_true(path == NULL || stat(path, &status) == 0);
	bad_inode = path == NULL ? ALL_FILES : status.st_ino;
	bad_reads = count;
}

static void reopen(struct world *world)
{
	ps_store_close(world->store);
	world_open(world);
}

/* The store gets tables of most families, with all kinds of index, filter and compression. */
static int setup(void **state)
{
	struct world *world = *state = world_new();
	world->journal_bytes = 512 * 1024;
	world_open(world);
	assert_err(world_append(world, 0, RECORDS), RT_OK);
	world_fill(world, 20);
	for (uint32_t i = 0; i < RECORDS; i++) {
		char pid[32];
		static const uint8_t bytes[400];
		const struct ps_snapshot snapshot = {1, 1, 1, {bytes, sizeof(bytes)}};
		assert_err(
			ps_store_snapshot_put(world->store, 0, world_pid(pid, i), &snapshot, NULL),
			RT_OK);
	}
	reopen(world);
	world_settle(world);
	const struct ps_log_row wipe = {.shard = 3, .kind = PS_ROW_WIPE, .offset = 1};
	assert_err(ps_store_append(world->store, &wipe, 1, NULL, 0, NULL), RT_OK);
	assert_err(world_append(world, 1, 20), RT_OK);
	assert_err(ps_store_sync(world->store, NULL), RT_OK);
	for (int family = 0; family < PS_FAMILIES; family++) {
		char *message = NULL;
		rocksdb_set_options_cf(world->store->rocks.db, world->store->rocks.family[family],
			1, (const char *[]){"disable_auto_compactions"}, (const char *[]){"true"},
			&message);
		assert_null(message);
		assert_err(ps_db_flush(world->store, (enum ps_family)family, NULL), RT_OK);
	}
	while (ps_db_property(world->store, PS_LOG, "rocksdb.num-running-compactions") > 0) {
		uv_sleep(1);
	}
	return 0;
}

static int teardown(void **state)
{
	bad_reads = 0;
	world_free(*state);
	return 0;
}

static const char *path_of(const struct world *world, const struct ps_scrub_file *file)
{
	static char path[128];
	snprintf(path, sizeof(path), "%s/db/%06llu.%s", world->dir,
		(unsigned long long)file->number, file->used > 0 ? "journal" : "sst");
	return path;
}

static void flip(int fd, uint64_t at)
{
	uint8_t byte;
	assert_int_equal(pread(fd, &byte, 1, (off_t)at), 1);
	byte ^= (uint8_t)(1u << at % 8);
	assert_int_equal(pwrite(fd, &byte, 1, (off_t)at), 1);
}

static void assert_found(struct world *world, const struct ps_scrub_file *file, uint64_t at)
{
	struct rt_errinfo info = {0};
	const rt_err err = ps_scrub_read(world->store, file, NULL, &info);
	if (err != RT_E_CORRUPT || strstr(info.text, path_of(world, file)) == NULL) {
		fail_msg("%s, byte %llu: %s %s", path_of(world, file), (unsigned long long)at,
			rt_err_name(err), info.text);
	}
}

/* Only the footer's padding and an ingested table's sequence number have no checksum. */
static void flip_in_table(struct world *world, const struct ps_scrub_file *file, int fd)
{
	uint8_t *bytes = malloc(file->size);
	assert_int_equal(pread(fd, bytes, file->size, 0), file->size);
	const uint8_t *name = memmem(bytes, file->size, SEQNO, strlen(SEQNO));
	const uint64_t number = name == NULL ? file->size : (size_t)(name - bytes) + strlen(SEQNO);
	free(bytes);
	/* The steps shrink towards the end, where the small blocks are. */
	for (uint64_t left = file->size; left > PS_FOOTER_BYTES - 4; left -= 1 + left * 6 / FLIPS) {
		const uint64_t at = file->size - left;
		if (at < number || at >= number + 8) {
			flip(fd, at);
			assert_found(world, file, at);
			flip(fd, at);
		}
	}
}

static void a_flipped_bit_is_found_in_any_file(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	size_t count;
	assert_int_equal(world_readable(world, 0), RECORDS + 20); /* The block cache has them. */
	struct ps_scrub_file *files = ps_scrub_list(world->store, &count);
	assert_true(count > PS_FAMILIES);
	for (size_t i = 0; i < count; i++) {
		assert_err(ps_scrub_read(world->store, &files[i], NULL, &info), RT_OK);
	}
	assert_string_equal(ps_health_damage(world->store), "");
	for (const struct ps_scrub_file *file = files; file < files + count; file++) {
		const int fd = open(path_of(world, file), O_RDWR);
		const uint64_t places[] = {20, PS_SEGMENT_HEAD + 9, file->used - PS_GROUP_ALIGN};
		for (size_t i = 0; file->used > PS_SEGMENT_HEAD && i < 3; i++) {
			flip(fd, places[i]);
			assert_found(world, file, places[i]);
			flip(fd, places[i]);
		}
		if (file->used == 0) {
			flip_in_table(world, file, fd);
		}
		close(fd);
	}
	assert_string_not_equal(ps_health_damage(world->store), "");
	free(files);
}

static void a_file_that_is_missing_or_cut_is_noticed_by_its_size(void **state)
{
	struct world *world = *state;
	char aside[128];
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(world->store, &count);
	snprintf(aside, sizeof(aside), "%s/aside", world->dir);
	for (const struct ps_scrub_file *file = files; file < files + count; file++) {
		assert_true(ps_scrub_check_sizes(world->store));
		assert_int_equal(rename(path_of(world, file), aside), 0);
		assert_false(ps_scrub_check_sizes(world->store));
		const int fd = open(path_of(world, file), O_WRONLY | O_CREAT, 0600);
		assert_int_equal(ftruncate(fd, 100), 0);
		close(fd);
		assert_false(ps_scrub_check_sizes(world->store));
		assert_found(world, file, 100);
		assert_int_equal(rename(aside, path_of(world, file)), 0);
	}
	free(files);
}

static void files_that_were_merged_or_recycled_are_not_blamed(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	size_t count, gone[2] = {0};
	struct ps_scrub_file *files = ps_scrub_list(world->store, &count);
	while (access(path_of(world, &files[0]), F_OK) == 0) {
		assert_err(world_append(world, 2, 100), RT_OK);
		assert_err(ps_store_sync(world->store, NULL), RT_OK);
		world_commit(world, 2, world->offset[2]);
		world_settle(world);
	}
	ps_merge_family(world->store, PS_LOG);
	reopen(world);
	for (size_t i = 0; i < count; i++) {
		gone[files[i].used > 0] += access(path_of(world, &files[i]), F_OK) != 0;
		assert_err(ps_scrub_read(world->store, &files[i], NULL, &info), RT_OK);
	}
	assert_true(gone[0] > 0 && gone[1] > 0);
	assert_int_equal(ps_health_failed_reads(world->store), 0);
	free(files);
}

static void only_committed_records_outside_of_a_sweep_are_hashed(void **state)
{
	struct world *world = *state;
	struct ps_log_hash got;
	assert_err(ps_scrub_hash(world->store, 1, 21, 40, &got), RT_E_NOTFOUND);
	world_commit(world, 1, 30);
	assert_err(ps_scrub_hash(world->store, 1, 11, 40, &got), RT_OK);
	assert_int_equal(got.last, 30);
	struct ps_sweep_state *sweep = &world->store->shards[1].sweep;
	_Atomic uint64_t *const pending[] = {&sweep->newest, &sweep->begun, &sweep->needed};
	for (size_t i = 0; i < 3; i++) {
		*pending[i] = 25;
		assert_err(ps_scrub_hash(world->store, 1, 11, 40, &got), RT_E_AGAIN);
		*pending[i] = 0;
	}
}

static void a_differing_record_is_reported_with_its_file(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	assert_false(ps_scrub_report_record(world->store, 1, 41, &info));
	assert_true(ps_scrub_report_record(world->store, 1, 21, &info));
	assert_non_null(strstr(info.text, ".journal: "));
	assert_true(ps_scrub_report_record(world->store, 1, 20, &info));
	size_t count, named = 0;
	struct ps_scrub_file *files = ps_scrub_list(world->store, &count);
	for (size_t i = 0; i < count; i++) {
		named +=
			files[i].shard == 1 && strstr(info.text, path_of(world, &files[i])) != NULL;
	}
	assert_int_equal(named, 1);
	free(files);
}

static void a_flipped_bit_is_found_in_a_large_snapshot(void **state)
{
	struct world *world = *state;
	static uint64_t words[1024];
	struct rt_errinfo info = {0};
	struct ps_damage damage;
	char name[32], path[128];
	for (size_t i = 0; i < 1024; i++) {
		words[i] = rt_hash_mix(i);
	}
	const struct ps_snapshot snapshot = {1, 1, 1, rt_bytes_of(words, sizeof(words))};
	assert_err(
		ps_store_snapshot_put(world->store, 0, world_pid(name, 7), &snapshot, NULL), RT_OK);
	reopen(world);
	assert_err(ps_db_flush(world->store, PS_SNAPSHOTS, NULL), RT_OK);
	assert_err(ps_scrub_read_blobs(world->store, NULL, &info), RT_OK);
	ps_file_names(world->store->db_dir, ".blob", name, sizeof(name));
	snprintf(path, sizeof(path), "%s/db/%.11s", world->dir, name);
	const int fd = open(path, O_RDWR);
	flip(fd, 4000);
	close(fd);
	assert_err(ps_scrub_read_blobs(world->store, NULL, &info), RT_E_CORRUPT);
	assert_true(ps_health_get_damage(world->store, 0, &damage));
	assert_int_equal(
		ps_repair_find_remedy(world->store, damage.file), PS_REMEDY_DROP_SNAPSHOTS);
}

static void only_a_place_that_keeps_failing_on_a_working_disk_is_a_bad_sector(void **state)
{
	struct world *world = *state;
	struct rt_errinfo info = {0};
	struct ps_damage damage;
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(world->store, &count);
	const struct ps_scrub_file table = files[count - 1];
	const char *path = path_of(world, &table);
	free(files);
	fail_reads(path, 11);
	assert_err(ps_scrub_read(world->store, &table, NULL, &info), RT_OK);
	assert_int_equal(bad_reads, 0);
	fail_reads(NULL, 1000);
	assert_err(ps_scrub_read(world->store, &table, NULL, &info), RT_E_IO);
	assert_int_equal(ps_health_count_damage(world->store), 0);

	/* The file of that failed read is read again without a pass of the scrub. */
	fail_reads(path, 1000);
	assert_false(ps_scrub_check_sizes(world->store));
	assert_true(ps_health_get_damage(world->store, 0, &damage));
	assert_non_null(strstr(damage.text, path));
	assert_non_null(strstr(damage.text, "cannot read this part"));
}

static void a_failed_open_is_blamed_on_a_bad_sector_only_if_its_file_has_one(void **state)
{
	(void)state;
	struct world *world = world_new();
	struct rt_errinfo info = {0};
	char *db_dir = ps_path(world->dir, "db"), *path = ps_path(db_dir, "SYNCED");
	assert_int_equal(mkdir(db_dir, 0700), 0);
	const int fd = open(path, O_WRONLY | O_CREAT, 0600);
	assert_int_equal(write(fd, "x", 1), 1);
	close(fd);
	(void)ps_file_failed(&info, "read", path, -EIO);
	fail_reads(path, 11);
	assert_err(ps_scrub_blame_sector(world->dir, &info), RT_E_IO);
	fail_reads(NULL, 1000);
	assert_err(ps_scrub_blame_sector(world->dir, &info), RT_E_IO);
	fail_reads(path, 1000);
	assert_err(ps_scrub_blame_sector(world->dir, &info), RT_E_CORRUPT);
	assert_non_null(strstr(info.text, path));
	bad_reads = 0;
	free(path);
	free(db_dir);
	world_free(world);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_flipped_bit_is_found_in_any_file),
		TEST(a_file_that_is_missing_or_cut_is_noticed_by_its_size),
		TEST(files_that_were_merged_or_recycled_are_not_blamed),
		TEST(only_committed_records_outside_of_a_sweep_are_hashed),
		TEST(a_differing_record_is_reported_with_its_file),
		TEST(a_flipped_bit_is_found_in_a_large_snapshot),
		TEST(only_a_place_that_keeps_failing_on_a_working_disk_is_a_bad_sector),
		cmocka_unit_test(a_failed_open_is_blamed_on_a_bad_sector_only_if_its_file_has_one),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
