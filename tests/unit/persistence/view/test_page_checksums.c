/* The checksums of a view's pages in SQLite, and what other programs do to them. */
/* Threads: one. */
#include <errno.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/view/page_checksums.h"
#include "persistence/view/sqlite.h"
#include "tests/support/viewbed.h"

#define PAGE  4096
#define FRAME (PAGE + 24)
#define TOTAL "SELECT sum(sum) AS total FROM item"

struct place {
	char dir[300], file[320], wal[330];
};

static struct place place_of(const struct viewbed *bed)
{
	struct place place;
	snprintf(place.dir, sizeof(place.dir), "%s/bed", bed->url + strlen("sqlite:"));
	snprintf(place.file, sizeof(place.file), "%s/view-1.db", place.dir);
	snprintf(place.wal, sizeof(place.wal), "%s-wal", place.file);
	return place;
}

static void add(struct ps_view *view, int64_t rows, int64_t sum)
{
	viewbed_begin(view);
	for (int64_t id = 1; id <= rows; id++) {
		assert_true(bed_add(view, id, sum));
	}
	viewbed_commit(view);
}

static void fill(struct viewbed *bed, int64_t rows, int64_t sum)
{
	struct ps_view *view = viewbed_alone(bed);
	add(view, rows, sum);
	ps_view_close(view);
}

static void run_plain(const struct viewbed *bed, const char *sql)
{
	sqlite3 *db = NULL;
	assert_int_equal(sqlite3_open(place_of(bed).file, &db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, sql, NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_close(db), SQLITE_OK);
}

static void flip(const char *path, off_t at, int bit)
{
	uint8_t byte;
	const int file = open(path, O_RDWR);
	assert_int_equal(pread(file, &byte, 1, at), 1);
	byte = (uint8_t)(byte ^ 1 << bit);
	assert_int_equal(pwrite(file, &byte, 1, at), 1);
	close(file);
}

/* Returns the offset of the stored number 0x01234567. */
static off_t find_number(const char *path)
{
	static uint8_t bytes[1 << 20];
	const int file = open(path, O_RDONLY);
	const ssize_t size = read(file, bytes, sizeof(bytes));
	close(file);
	const uint8_t *at = memmem(bytes, (size_t)size, "\x01\x23\x45\x67", 4);
	assert_non_null(at);
	return at - bytes;
}

static void expect_sound(const struct viewbed *bed, bool is_checked)
{
	bool checked = !is_checked;
	assert_err(ps_view_verify(place_of(bed).dir, &checked, NULL), RT_OK);
	assert_true(checked == is_checked);
}

static void expect_damage(struct viewbed *bed)
{
	char text[64];
	bool checked;
	struct rt_errinfo info = {0};
	assert_err(viewbed_query(bed, TOTAL " NOT INDEXED", text, sizeof(text), NULL, &info),
		RT_E_CORRUPT);
	assert_non_null(strstr(info.text, "view-1.db: "));
	assert_err(ps_view_verify(place_of(bed).dir, &checked, NULL), RT_E_CORRUPT);
}

/* Runs `work` in a process that ends without closing the view. */
static void crash_after(
	struct viewbed *bed, void (*work)(struct viewbed *bed, struct ps_view *view))
{
	int status;
	const pid_t child = fork();
	if (child == 0) {
		work(bed, viewbed_alone(bed));
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

static void a_changed_number_is_not_served(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	fill(bed, 1, 0x01234567);
	expect_sound(bed, true);
	flip(place.file, find_number(place.file), 6);
	expect_damage(bed);
}

static void no_flip_in_the_header_ends_the_checks(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	bool checked;
	fill(bed, 1, 1);
	for (int bit = 0; bit < 100 * 8; bit++) {
		flip(place.file, bit / 8, bit % 8);
		assert_err(ps_view_verify(place.dir, &checked, NULL), RT_E_CORRUPT);
		flip(place.file, bit / 8, bit % 8);
	}
	expect_sound(bed, true);
}

static void read_page(const char *path, off_t at, uint8_t page[PAGE])
{
	const int file = open(path, O_RDONLY);
	assert_int_equal(pread(file, page, PAGE, at), PAGE);
	close(file);
}

static void write_at(const char *path, off_t at, const void *bytes, size_t size)
{
	const int file = open(path, O_WRONLY);
	assert_int_equal(pwrite(file, bytes, size, at), size);
	close(file);
}

/* Gives each page the checksum of sqlite.org/cksumvfs.html. Returns how many had another one. */
static int convert_to_the_shim(const char *path)
{
	uint32_t words[PAGE / 4];
	int changed = 0;
	write_at(path, 96, "TRVP", 4);
	for (off_t at = 0; at < (off_t)ps_file_size(path, ""); at += PAGE) {
		uint32_t sum[2] = {0, 0};
		read_page(path, at, (uint8_t *)words);
		for (size_t i = 0; i < PAGE / 4 - 2; i += 2) {
			sum[0] += words[i] + sum[1];
			sum[1] += words[i + 1] + sum[0];
		}
		changed += memcmp(sum, &words[PAGE / 4 - 2], sizeof(sum)) != 0;
		write_at(path, at + PAGE - 8, sum, sizeof(sum));
	}
	return changed;
}

static void a_file_of_the_first_format_keeps_it(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	fill(bed, 2000, 7);
	(void)convert_to_the_shim(place.file);
	fill(bed, 3000, 1);
	fill(bed, 1, 0x01234567 - 8);
	expect_sound(bed, true);
	assert_int_equal(convert_to_the_shim(place.file), 0);
	flip(place.file, find_number(place.file), 6);
	expect_damage(bed);
}

static void a_page_at_the_wrong_place_is_not_served(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	char versions[340];
	uint8_t page[PAGE];
	fill(bed, 1, 0x01234567);
	snprintf(versions, sizeof(versions), "%s-versions", place.file);
	(void)unlink(versions); /* The page's number alone must tell. */
	const off_t at = find_number(place.file) / PAGE * PAGE;
	for (off_t from = PAGE; from < (off_t)ps_file_size(place.file, ""); from += PAGE) {
		read_page(place.file, from, page);
		if (from > at) {
			write_at(place.file, at, page, PAGE);
			expect_damage(bed);
		}
	}
}

static void a_lost_write_is_not_served(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	uint8_t page[PAGE];
	fill(bed, 1, 0x01234567);
	const off_t at = find_number(place.file) / PAGE * PAGE;
	read_page(place.file, at, page);
	fill(bed, 1, 1);
	write_at(place.file, at, page, PAGE);
	expect_damage(bed);
}

/* Both passes through the WAL write the same pages to the same frames. */
static void a_lost_write_of_frames_is_not_checkpointed(void **state)
{
	static uint8_t frames[FRAME];
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	struct ps_view *view = viewbed_alone(bed);
	add(view, 1, 1);
	run_plain(bed, "SELECT * FROM item; PRAGMA wal_checkpoint(RESTART)");
	add(view, 1, 1);
	const int file = open(place.wal, O_RDONLY);
	assert_int_equal(pread(file, frames, FRAME, 32), FRAME);
	close(file);
	run_plain(bed, "SELECT * FROM item; PRAGMA wal_checkpoint(RESTART)");
	add(view, 1, 1);
	write_at(place.wal, 32, frames, FRAME);
	expect_damage(bed);
	ps_view_close(view);
	assert_true(ps_file_size(place.wal, "") > 0);
}

/* Each commit adds 1 to one of two distant rows, and to the offset. A reader makes the checkpoints stop
 * halfway. */
static void add_beside_a_reader(struct viewbed *bed, struct ps_view *view)
{
	sqlite3 *db = NULL;
	for (uint64_t i = 1; i <= 300; i++) {
		viewbed_begin(view);
		assert_true(bed_add(view, i <= 20 ? 1 : 2000, 1));
		ps_view_advance(view, 0, i, 0);
		viewbed_commit(view);
		if (i == 20) {
			assert_int_equal(sqlite3_open(place_of(bed).file, &db), SQLITE_OK);
			assert_int_equal(
				sqlite3_exec(db, "BEGIN; SELECT * FROM item", NULL, NULL, NULL), 0);
		}
	}
	assert_true(ps_view_scrub(view, 1000));
}

static void a_damaged_wal_goes_back_with_its_position_or_is_noticed(void **state)
{
	static const off_t places[] = {20, 32 + 20 * FRAME, 32 + 400 * FRAME};
	for (size_t i = 0; i < 3; i++) {
		char text[64];
		uint64_t offsets[BED_SHARDS];
		assert_int_equal(viewbed_setup(state), 0);
		struct viewbed *bed = *state;
		fill(bed, 2000, 0);
		crash_after(bed, add_beside_a_reader);
		flip(place_of(bed).wal, places[i], 0);
		const rt_err err = viewbed_query(bed, TOTAL, text, sizeof(text), offsets, NULL);
		assert_err(err, i < 2 ? RT_E_CORRUPT : RT_OK);
		if (err == RT_OK) {
			assert_in_range(offsets[0], 21, 299);
			assert_int_equal(strtoull(text, NULL, 10), offsets[0]);
		}
	}
}

static void add_often(struct viewbed *bed, struct ps_view *view)
{
	(void)bed;
	for (int i = 0; i < 300; i++) { /* The WAL starts over several times. */
		add(view, 500, 1);
	}
}

static void a_crash_loses_no_commit_and_anybody_may_checkpoint(void **state)
{
	struct viewbed *bed = *state;
	crash_after(bed, add_often);
	assert_string_equal(viewbed_ask(bed, TOTAL), "150000");
	run_plain(bed, "PRAGMA wal_checkpoint(TRUNCATE)");
	assert_string_equal(viewbed_ask(bed, TOTAL), "150000");
	expect_sound(bed, true);
}

/* Under this limit SQLite spills pages into the WAL, and overwrites them there. */
static void add_past_the_cache(struct viewbed *bed, struct ps_view *view)
{
	(void)bed;
	(void)sqlite3_soft_heap_limit64(1);
	viewbed_begin(view);
	for (int64_t id = 1; id <= 20000; id++) {
		struct bed_item item = bed_item(id);
		item.values[ITEM_SUM] = troupe_integer(id * 7919 % 20000);
		assert_true(bed_put(view, &item));
	}
	viewbed_commit(view);
	add(view, 1, 1);
}

static void a_crash_loses_no_transaction_that_outgrew_the_cache(void **state)
{
	struct viewbed *bed = *state;
	crash_after(bed, add_past_the_cache);
	assert_string_equal(viewbed_ask(bed, TOTAL), "199990001");
	expect_sound(bed, true);
}

/* The frames after the rollback take the place of others, and SQLite does not sum them again. */
static void undo_spilled_pages(struct viewbed *bed, struct ps_view *view)
{
	sqlite3 *db = NULL;
	add(view, 100, 1);
	assert_int_equal(
		sqlite3_open_v2(place_of(bed).file, &db, SQLITE_OPEN_READWRITE, ps_pages_vfs()),
		SQLITE_OK);
	assert_int_equal(
		sqlite3_exec(db, "BEGIN; UPDATE item SET sum = 2", NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_db_cacheflush(db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, "SAVEPOINT s; CREATE TABLE undone AS SELECT * FROM item",
				 NULL, NULL, NULL),
		SQLITE_OK);
	assert_int_equal(sqlite3_db_cacheflush(db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, "ROLLBACK TO s; COMMIT", NULL, NULL, NULL), SQLITE_OK);
}

static void a_crash_loses_no_transaction_that_was_undone_in_part(void **state)
{
	struct viewbed *bed = *state;
	crash_after(bed, undo_spilled_pages);
	assert_string_equal(viewbed_ask(bed, TOTAL), "200");
	expect_sound(bed, true);
}

static void add_around_an_index(struct viewbed *bed, struct ps_view *view)
{
	add(view, 100, 1);
	run_plain(bed, "CREATE INDEX mine ON item (top, sum)");
	add(view, 100, 1);
}

static void a_crash_loses_nothing_after_another_writer(void **state)
{
	struct viewbed *bed = *state;
	crash_after(bed, add_around_an_index);
	assert_string_equal(viewbed_ask(bed, TOTAL " INDEXED BY mine"), "200");
	expect_sound(bed, false);
}

static void what_other_programs_write_is_no_damage(void **state)
{
	static const char *const writes[] = {"VACUUM", "ANALYZE", "PRAGMA journal_mode=DELETE",
		"CREATE TABLE mine (x); INSERT INTO mine VALUES (1)",
		"INSERT INTO troupe_view VALUES ('owner', 'x')",
		"INSERT INTO troupe_settings VALUES ('paused', '')",
		"UPDATE troupe_offsets SET owner = NULL"};
	for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++) {
		assert_int_equal(viewbed_setup(state), 0);
		struct viewbed *bed = *state;
		fill(bed, 500, 1);
		run_plain(bed, writes[i]);
		run_plain(bed, "UPDATE item SET sum = 2");
		fill(bed, 500, 1);
		assert_string_equal(viewbed_ask(bed, TOTAL), "1500");
		expect_sound(bed, false);
	}
}

static void the_scrub_finds_damage_that_nobody_reads(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	fill(bed, 1, 0x01234567);
	struct ps_view *view = viewbed_alone(bed);
	assert_true(ps_view_scrub(view, 100));
	flip(place.file, find_number(place.file), 6);
	int steps = 0;
	while (ps_view_scrub(view, 1)) {
		assert_true(++steps < 100);
	}
	assert_non_null(strstr(ps_view_damage(view)->text, "view-1.db"));
	ps_view_close(view);
}

/* Stores a row whose number 0x01234567 lies in an overflow page. */
static void fill_with_a_long_blob(struct viewbed *bed)
{
	static const struct troupe_column columns[] = {
		{"id", TROUPE_INTEGER, TROUPE_KEY}, {"body", TROUPE_BLOB, TROUPE_SET}, {0}};
	static const struct troupe_table tables[] = {{.name = "note", .columns = columns}, {0}};
	static char body[PAGE + 1000];
	static struct troupe_projection notes;
	notes = bed_projection;
	notes.tables = tables;
	notes.queries = NULL;
	bed->options.projection = &notes;
	memset(body, 'x', sizeof(body) - 1);
	memcpy(body + sizeof(body) - 9, "\x01\x23\x45\x67", 4);
	struct ps_view *view = viewbed_alone(bed);
	viewbed_begin(view);
	assert_true(troupe_tx_put(ps_view_tx(view), 0,
		(struct troupe_value[]){
			troupe_integer(1), troupe_bytes(TROUPE_BLOB, body, sizeof(body))}));
	viewbed_commit(view);
	ps_view_close(view);
}

static void zeros_at_the_end_of_a_long_blob_are_not_served(void **state)
{
	static const char zeros[PAGE];
	struct viewbed *bed = *state;
	char text[64];
	fill_with_a_long_blob(bed);
	const struct place place = place_of(bed);
	write_at(place.file, find_number(place.file) / PAGE * PAGE, zeros, PAGE);
	assert_err(viewbed_query(bed, "SELECT hex(substr(body, -2)) AS last FROM note", text,
			   sizeof(text), NULL, NULL),
		RT_E_CORRUPT);
}

static void a_lost_pointer_undoes_no_swap_back(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	fill(bed, 1, 1);
	struct ps_view *view = viewbed_build(bed);
	add(view, 1, 2);
	assert_err(ps_view_seal(view, NULL), RT_OK);
	assert_err(ps_view_swap(view, NULL), RT_OK);
	ps_view_close(view);
	for (int i = 0; i < 3; i++) {
		assert_err(ps_view_swap_back(&bed->options, NULL), RT_OK);
	}
	assert_err(ps_file_write(place.dir, "CURRENT", "x", NULL), RT_OK);
	bed->options.repairs = true;
	view = viewbed_build(bed);
	assert_err(ps_view_seal(view, NULL), RT_OK);
	assert_err(ps_view_replace(view, NULL), RT_OK);
	ps_view_close(view);
	assert_string_equal(viewbed_ask(bed, TOTAL), "1");
}

static void add_at(struct ps_view *view, uint64_t offset)
{
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 1));
	ps_view_advance(view, 0, offset, 0);
	viewbed_commit(view);
}

static void an_old_index_of_the_wal_is_damage(void **state)
{
	struct viewbed *bed = *state;
	uint8_t old[PAGE];
	char text[64], *index = ps_concat(place_of(bed).file, "-shm");
	struct ps_view *view = viewbed_alone(bed);
	add_at(view, 9);
	assert_err(ps_view_reset(view, (uint64_t[BED_SHARDS]){1}, false, NULL), RT_OK);
	assert_string_equal(viewbed_ask(bed, TOTAL), "1");
	read_page(index, 0, old);
	add_at(view, 2);
	write_at(index, 0, old, PAGE);
	assert_err(viewbed_query(bed, TOTAL, text, sizeof(text), NULL, NULL), RT_E_CORRUPT);
	viewbed_begin(view);
	ps_view_advance(view, 0, 3, 0);
	assert_err(ps_view_commit(view, NULL), RT_E_CORRUPT);
	assert_err(ps_view_damage(view)->code, RT_E_CORRUPT);
	ps_view_close(view);
	free(index);
}

static long locked_kib(void)
{
	char line[256];
	long kib = 0;
	FILE *status = fopen("/proc/self/status", "re");
	while (fgets(line, sizeof(line), status) != NULL) {
		kib = strncmp(line, "VmLck:", 6) == 0 ? strtol(line + 6, NULL, 10) : kib;
	}
	fclose(status);
	return kib;
}

static void the_index_of_the_wal_stays_in_memory(void **state)
{
	static uint8_t probe[8 * PAGE];
	/* Sanitizers ignore mlock, and a limit may forbid it. */
	const bool can_lock = mlock(probe, sizeof(probe)) == 0 && locked_kib() > 0;
	munlock(probe, sizeof(probe));
	struct ps_view *view = viewbed_alone(*state);
	assert_true(!can_lock || locked_kib() >= 32);
	ps_view_close(view);
}

static off_t bad_at;
static int failures_left;

static ssize_t read_badly(int file, void *to, size_t size, off_t at)
{
	errno = EIO;
	return at == bad_at && failures_left-- > 0 ? -1 : pread(file, to, size, at);
}

static rt_err verify_with_failures(const char *path, int failures)
{
	bool checked;
	sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
	const char *call = vfs->xGetSystemCall(vfs, "pread") != NULL ? "pread" : "pread64";
	const sqlite3_syscall_ptr real = vfs->xGetSystemCall(vfs, call);
	failures_left = failures;
	vfs->xSetSystemCall(vfs, call, (sqlite3_syscall_ptr)read_badly);
	const rt_err err = ps_sqlite_verify(path, &checked, NULL);
	vfs->xSetSystemCall(vfs, call, real);
	return err;
}

static void expect_a_bad_sector_to_need_a_working_disk(const struct viewbed *bed)
{
	const struct place place = place_of(bed);
	bad_at = find_number(place.file) / PAGE * PAGE;
	assert_err(verify_with_failures(place.file, 1), RT_OK);
	assert_err(verify_with_failures(place.file, 1000), RT_E_CORRUPT);
	assert_err(ps_file_remove(place.dir, "CURRENT", NULL), RT_OK); /* No other read works. */
	assert_err(verify_with_failures(place.file, 1000), RT_E_IO);
}

static void a_bad_sector_is_damage_only_if_the_disk_works(void **state)
{
	fill(*state, 1, 0x01234567);
	expect_a_bad_sector_to_need_a_working_disk(*state);
}

static void a_failing_disk_under_a_long_value_is_no_damage(void **state)
{
	fill_with_a_long_blob(*state);
	expect_a_bad_sector_to_need_a_working_disk(*state);
}

static void files_without_their_database_are_removed(void **state)
{
	struct viewbed *bed = *state;
	const struct place place = place_of(bed);
	struct ps_view *view = viewbed_alone(bed);
	assert_err(ps_file_write(place.dir, "view-7.db-versions", "x", NULL), RT_OK);
	assert_err(ps_file_write(place.dir, "view-8.db-rejected", "x", NULL), RT_OK);
	assert_err(ps_view_drop_old(view, NULL), RT_OK);
	ps_view_close(view);
	assert_int_equal(ps_file_size(place.dir, "/view-7.db-versions"), 0);
	assert_int_equal(ps_file_size(place.dir, "/view-8.db-rejected"), 0);
	assert_true(ps_file_size(place.file, "-versions") > 0);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_changed_number_is_not_served, viewbed_setup),
		cmocka_unit_test_setup(no_flip_in_the_header_ends_the_checks, viewbed_setup),
		cmocka_unit_test_setup(a_file_of_the_first_format_keeps_it, viewbed_setup),
		cmocka_unit_test_setup(a_page_at_the_wrong_place_is_not_served, viewbed_setup),
		cmocka_unit_test_setup(a_lost_write_is_not_served, viewbed_setup),
		cmocka_unit_test_setup(a_lost_write_of_frames_is_not_checkpointed, viewbed_setup),
		cmocka_unit_test_setup(a_lost_pointer_undoes_no_swap_back, viewbed_setup),
		cmocka_unit_test(a_damaged_wal_goes_back_with_its_position_or_is_noticed),
		cmocka_unit_test_setup(
			a_crash_loses_no_commit_and_anybody_may_checkpoint, viewbed_setup),
		cmocka_unit_test_setup(
			a_crash_loses_no_transaction_that_outgrew_the_cache, viewbed_setup),
		cmocka_unit_test_setup(
			a_crash_loses_no_transaction_that_was_undone_in_part, viewbed_setup),
		cmocka_unit_test_setup(a_crash_loses_nothing_after_another_writer, viewbed_setup),
		cmocka_unit_test_setup(an_old_index_of_the_wal_is_damage, viewbed_setup),
		cmocka_unit_test_setup(the_index_of_the_wal_stays_in_memory, viewbed_setup),
		cmocka_unit_test_setup(
			a_bad_sector_is_damage_only_if_the_disk_works, viewbed_setup),
		cmocka_unit_test_setup(
			a_failing_disk_under_a_long_value_is_no_damage, viewbed_setup),
		cmocka_unit_test_setup(files_without_their_database_are_removed, viewbed_setup),
		cmocka_unit_test(what_other_programs_write_is_no_damage),
		cmocka_unit_test_setup(the_scrub_finds_damage_that_nobody_reads, viewbed_setup),
		cmocka_unit_test_setup(
			zeros_at_the_end_of_a_long_blob_are_not_served, viewbed_setup),
	};
	return viewbed_run_sqlite(tests, sizeof(tests) / sizeof(tests[0]));
}
