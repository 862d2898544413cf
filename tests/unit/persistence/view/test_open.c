/* What is there already when a view is opened: another version, another shape, damage. */
/* Threads: one. */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/support/postgres.h"
#include "tests/support/viewbed.h"

static void fails(struct viewbed *bed, rt_err expected, const char *why)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	rt_err err = ps_view_open(&bed->options, &view, NULL, &info);
	if (err != expected || strstr(info.text, why) == NULL) {
		fail_msg("%s \"%s\", expected %s \"%s\"", rt_err_name(err), info.text,
			rt_err_name(expected), why);
	}
	assert_null(view);
}

static void fill(struct viewbed *bed)
{
	struct ps_view *view = viewbed_alone(bed);
	viewbed_begin(view);
	assert_true(bed_add(view, 1, 42));
	ps_view_advance(view, 2, 9, 0);
	viewbed_commit(view);
	ps_view_close(view);
}

static void what_is_stored_is_there_again(void **state)
{
	struct viewbed *bed = *state;
	uint64_t offsets[BED_SHARDS];
	enum ps_view_state found = PS_VIEW_OLDER;
	struct ps_view *view = NULL;
	fill(bed);
	assert_err(ps_view_open(&bed->options, &view, &found, NULL), RT_OK);
	assert_int_equal(found, PS_VIEW_READY);
	assert_err(ps_view_offsets(view, offsets, NULL), RT_OK);
	assert_int_equal(offsets[2], 9);
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), "1,42");
	ps_view_close(view);
}

static void expect_mark(struct ps_view *view, uint64_t offset, uint32_t mark)
{
	uint64_t offsets[BED_SHARDS];
	uint32_t marks[BED_SHARDS];
	assert_err(ps_view_offsets(view, offsets, NULL), RT_OK);
	assert_err(ps_view_marks(view, marks, NULL), RT_OK);
	assert_int_equal(offsets[2], offset);
	assert_int_equal(marks[2], mark);
	assert_int_equal(marks[1], 0);
}

static void advance_in(struct ps_view *view, uint64_t offset, uint32_t mark)
{
	viewbed_begin(view);
	ps_view_advance(view, 2, offset, mark);
	viewbed_commit(view);
}

static void offsets_know_their_history(void **state)
{
	struct viewbed *bed = *state;
	struct ps_view *view = viewbed_alone(bed);
	advance_in(view, 9, 0xabcdef);
	expect_mark(view, 9, 0xabcdef);
	advance_in(view, 9, 0x123456);
	ps_view_close(view);
	view = viewbed_alone(bed);
	expect_mark(view, 9, 0x123456);
	const uint64_t back[BED_SHARDS] = {[2] = 5};
	assert_err(ps_view_reset(view, back, false, NULL), RT_OK);
	expect_mark(view, 5, 0);
	ps_view_close(view);
}

/* By the side of the view, as programs of before do it. */
static void run_beside(struct viewbed *bed, const char *postgres, const char *sqlite)
{
	char path[300];
	sqlite3 *db = NULL;
	if (bed->postgres) {
		postgres_sql(bed->places, postgres);
		return;
	}
	snprintf(path, sizeof(path), "%s/bed/view-1.db", bed->url + strlen("sqlite:"));
	assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, sqlite, NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(db);
}

static void views_of_before_get_marks(void **state)
{
	struct viewbed *bed = *state;
	fill(bed);
	run_beside(bed, "ALTER TABLE bed_1.troupe_offsets DROP COLUMN mark",
		"ALTER TABLE troupe_offsets DROP COLUMN mark");
	struct ps_view *view = viewbed_alone(bed);
	expect_mark(view, 9, 0);
	advance_in(view, 10, 0xabcdef);
	expect_mark(view, 10, 0xabcdef);
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), "1,42");
	ps_view_close(view);
	/* A program that does not know marks moves the offset alone. */
	run_beside(bed, "UPDATE bed_1.troupe_offsets SET pos = 11 WHERE shard = 2",
		"UPDATE troupe_offsets SET pos = 11 WHERE shard = 2");
	view = viewbed_alone(bed);
	expect_mark(view, 11, 0);
	ps_view_close(view);
}

static void another_number_of_shards_is_told(void **state)
{
	struct viewbed *bed = *state;
	fill(bed);
	bed->options.shard_count = BED_SHARDS * 2;
	fails(bed, RT_E_INVAL, "has offsets of 8 shards, but this store has 16");
}

static void urls_that_are_none_are_told(void **state)
{
	struct viewbed *bed = *state;
	static const char *const urls[] = {"mysql://secret@x/y", "sqlite:", "", "postgresql:x"};
	for (size_t i = 0; i < sizeof(urls) / sizeof(urls[0]); i++) {
		bed->options.url = urls[i];
		fails(bed, RT_E_INVAL,
			"is not a valid view URL; expected sqlite:DIRECTORY or postgresql://");
	}
	bed->options.url = "postgresql:///x?nonsense=1";
	fails(bed, RT_E_INVAL, "nonsense");
	bed->options.url = "postgresql:///x?host=/nowhere";
	fails(bed, RT_E_UNAVAILABLE, "/nowhere");
	bed->options.url = "sqlite:/dev/null/views";
	fails(bed, RT_E_IO, "/dev/null");
	bed->options.url = bed->url;
	bed->options.instance = "";
	fails(bed, RT_E_INVAL, "instance");
}

/* Passwords as people type them, and what libpq would have said of each. */
static void a_password_is_in_no_message(void **state)
{
	struct viewbed *bed = *state;
	static const char *const urls[] = {"postgresql://u:SEC%RET@127.0.0.1:1/db",
		"postgresql://u:SEC/RET@127.0.0.1:1/db", "postgresql://u:SEC@RET@127.0.0.1:1/db",
		"postgresql://u:SEC:RET@127.0.0.1:1/db?x", "postgresql://u:12/RET@127.0.0.1:1/db",
		"postgresql://127.0.0.1:1/db?password=SEC&RET",
		"postgresql://127.0.0.1:1/db?password=SEC&RET=1",
		"postgresql://u:SECRET@127.0.0.1:1/db", "postgresql://u:SEC?RET@127.0.0.1:1/db",
		"postgresql:///db?host=127.0.0.1&port=1&password=SECRET"};
	for (size_t i = 0; i < sizeof(urls) / sizeof(urls[0]); i++) {
		struct ps_view *view = NULL;
		struct rt_errinfo info = {0};
		bed->options.url = urls[i];
		rt_err err = ps_view_open(&bed->options, &view, NULL, &info);
		if ((err != RT_E_INVAL && err != RT_E_UNAVAILABLE) ||
			strstr(info.text, "SEC") != NULL || strstr(info.text, "RET") != NULL) {
			fail_msg("%s: %s: %s", urls[i], rt_err_name(err), info.text);
		}
	}
}

static void tables_change_with_the_version(void **state)
{
	struct viewbed *bed = *state;
	static const struct troupe_column columns[] = {
		{"id", TROUPE_INTEGER, TROUPE_KEY}, {"sum", TROUPE_INTEGER, TROUPE_ADD}, {0}};
	static const struct troupe_table tables[] = {{"item", columns, NULL}, {0}};
	struct troupe_projection changed = bed_projection;
	enum ps_view_state found = PS_VIEW_READY;
	struct ps_view *view = NULL;
	fill(bed);
	changed.tables = tables;
	bed->options.projection = &changed;
	fails(bed, RT_E_INVAL, "differ from those that version 1 was created with");
	/* Without migrations it can be queried, not written. */
	changed.version = 2;
	assert_err(ps_view_open(&bed->options, &view, &found, NULL), RT_OK);
	assert_int_equal(found, PS_VIEW_OLDER);
	assert_err(ps_view_begin(view, NULL), RT_E_VERSION);
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), "1,42");
	ps_view_close(view);
	changed = bed_projection;
	struct ps_view *next = viewbed_build(bed);
	ps_view_close(next);
}

static const struct troupe_column grown[] = {{"id", TROUPE_INTEGER, TROUPE_KEY},
	{"name", TROUPE_TEXT, TROUPE_SET}, {"sum", TROUPE_INTEGER, TROUPE_ADD},
	{"first", TROUPE_TEXT, TROUPE_KEEP}, {"top", TROUPE_INTEGER, TROUPE_MAX},
	{"low", TROUPE_REAL, TROUPE_MIN}, {"weight", TROUPE_REAL, TROUPE_ADD},
	{"data", TROUPE_BLOB, TROUPE_SET}, {"twice", TROUPE_INTEGER, TROUPE_ADD},
	{"share", TROUPE_REAL, TROUPE_SET}, {0}};
static const struct troupe_table grown_tables[] = {{"item", grown, NULL}, {0}};

static void migrations_change_it_in_place(void **state)
{
	struct viewbed *bed = *state;
	static const struct troupe_migration migrations[] = {
		{2, "ALTER TABLE item ADD COLUMN twice {integer}; UPDATE item SET twice = 2 * sum"},
		{3, "ALTER TABLE item ADD COLUMN share {real}; DROP TABLE word;"}, {0}};
	struct troupe_projection changed = bed_projection;
	enum ps_view_state found = PS_VIEW_OLDER;
	struct ps_view *view = NULL;
	fill(bed);
	changed.version = 3;
	changed.tables = grown_tables;
	changed.migrations = migrations;
	bed->options.projection = &changed;
	assert_err(ps_view_open(&bed->options, &view, &found, NULL), RT_OK);
	assert_int_equal(found, PS_VIEW_READY);
	struct troupe_value row[10] = {troupe_integer(1)};
	bool mine[BED_SHARDS];
	assert_err(ps_view_share(view, 1000, mine, NULL, NULL), RT_OK);
	row[8] = troupe_integer(INT64_C(1) << 40);
	viewbed_begin(view);
	assert_true(troupe_tx_put(ps_view_tx(view), 0, row));
	ps_view_advance(view, 2, 10, 0);
	viewbed_commit(view);
	assert_string_equal(
		viewbed_ask(bed, "SELECT sum, twice, share FROM item"), "42,1099511627860,-");
	ps_view_close(view);
	/* A program of the version before finds it newer. */
	bed->options.projection = &bed_projection;
	assert_err(ps_view_open(&bed->options, &view, &found, NULL), RT_OK);
	assert_int_equal(found, PS_VIEW_NEWER);
	assert_err(ps_view_begin(view, NULL), RT_E_VERSION);
	ps_view_close(view);
}

static void a_migration_that_fails_changes_nothing(void **state)
{
	struct viewbed *bed = *state;
	static const struct troupe_migration broken[] = {
		{2, "ALTER TABLE item ADD COLUMN twice {integer}; UPDATE nothing SET x = 1"}, {0}};
	static const struct troupe_migration incomplete[] = {
		{2, "ALTER TABLE item ADD COLUMN twice {integer}"}, {0}};
	struct troupe_projection changed = bed_projection;
	fill(bed);
	changed.version = 2;
	changed.tables = grown_tables;
	changed.migrations = broken;
	bed->options.projection = &changed;
	fails(bed, RT_E_INVAL, "migration to version 2");
	changed.migrations = incomplete;
	fails(bed, RT_E_INVAL, "after the migrations to version 2");
	bed->options.projection = &bed_projection;
	ps_view_close(viewbed_alone(bed));
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), "1,42");
}

/* ---- files ---- */
static void path_of(const struct viewbed *bed, const char *name, char out[256])
{
	snprintf(out, 256, "%s/bed/%s", bed->url + strlen("sqlite:"), name);
}

static void overwrite(const struct viewbed *bed, const char *name, long at, const char *text)
{
	char path[256];
	path_of(bed, name, path);
	FILE *file = fopen(path, at < 0 ? "wb" : "r+b");
	assert_non_null(file);
	assert_int_equal(fseek(file, at < 0 ? 0 : at, SEEK_SET), 0);
	assert_int_equal(fputs(text, file) >= 0, 1);
	assert_int_equal(fclose(file), 0);
}

static void damaged_files_are_told(void **state)
{
	struct viewbed *bed = *state;
	char path[256];
	char error[512];
	char text[64];
	if (bed->postgres) {
		skip();
	}
	fill(bed);
	overwrite(bed, "CURRENT", -1, "troupe view 1\nlive x\n");
	fails(bed, RT_E_CORRUPT, "bed/CURRENT: does not name the live generation");
	overwrite(bed, "CURRENT", -1, "troupe view 1\nlive 7\nkept 0\n");
	fails(bed, RT_E_CORRUPT, "bed/view-7.db: the file is missing");
	struct rt_errinfo info = {0};
	assert_err(
		viewbed_query(bed, "SELECT 1 AS one", text, sizeof(text), NULL, &info), RT_E_AGAIN);
	overwrite(bed, "CURRENT", -1, "troupe view 1\nlive 1\nkept 0\n");
	fill(bed);
	overwrite(bed, "view-1.db", 0, "no database at all, but long enough");
	fails(bed, RT_E_CORRUPT, "view-1.db: file is not a database");
	info = (struct rt_errinfo){0};
	assert_err(viewbed_query(bed, "SELECT 1 AS one", text, sizeof(text), NULL, &info),
		RT_E_CORRUPT);
	path_of(bed, "view-1.db", path);
	sqlite3 *db = NULL;
	assert_int_equal(unlink(path), 0);
	assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db, "CREATE TABLE x (y)", NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_exec(db,
				 "PRAGMA application_id=1414682192;"
				 "PRAGMA user_version=99",
				 NULL, NULL, NULL),
		SQLITE_OK);
	fails(bed, RT_E_VERSION, "format 99");
	assert_int_equal(sqlite3_exec(db, "PRAGMA application_id=5", NULL, NULL, NULL), SQLITE_OK);
	assert_int_equal(sqlite3_close(db), SQLITE_OK);
	fails(bed, RT_E_CORRUPT, "view-1.db: this SQLite database is not a Troupe view");
	(void)error;
}

static void a_lost_pointer_is_found_again(void **state)
{
	struct viewbed *bed = *state;
	char path[256];
	if (bed->postgres) {
		skip();
	}
	fill(bed);
	path_of(bed, "CURRENT", path);
	assert_int_equal(unlink(path), 0);
	ps_view_close(viewbed_alone(bed));
	assert_string_equal(viewbed_ask(bed, "SELECT id, sum FROM item"), "1,42");
}

static void what_may_not_be_written_is_told(void **state)
{
	struct viewbed *bed = *state;
	char path[256];
	if (bed->postgres || geteuid() == 0) {
		skip();
	}
	fill(bed);
	path_of(bed, "", path);
	assert_int_equal(chmod(path, 0500), 0);
	fails(bed, RT_E_IO, "ermission denied");
	assert_int_equal(chmod(path, 0700), 0);
}

static void another_encoding_is_told(void **state)
{
	struct viewbed *bed = *state;
	char url[256];
	if (!bed->postgres) {
		skip();
	}
	postgres_sql(bed->places, "CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' "
				  "TEMPLATE template0");
	snprintf(url, sizeof(url), "postgresql:///latin%s", strchr(bed->url, '?'));
	bed->options.url = url;
	fails(bed, RT_E_INVAL, "database latin uses LATIN1, but its encoding must be UTF8");
	snprintf(url, sizeof(url), "postgresql:///nosuch%s", strchr(bed->url, '?'));
	fails(bed, RT_E_UNAVAILABLE, "database \"nosuch\" does not exist");
}

static void who_may_not_create_is_told(void **state)
{
	struct viewbed *bed = *state;
	char url[300];
	if (!bed->postgres) {
		skip();
	}
	postgres_sql(bed->places, "CREATE ROLE guest LOGIN");
	snprintf(url, sizeof(url), "%s", bed->url);
	strcpy(strstr(url, "user="), "user=guest");
	bed->options.url = url;
	fails(bed, RT_E_INVAL, "permission denied for database");
}

static const struct CMUnitTest tests[] = {
	cmocka_unit_test_setup(what_is_stored_is_there_again, viewbed_setup),
	cmocka_unit_test_setup(offsets_know_their_history, viewbed_setup),
	cmocka_unit_test_setup(views_of_before_get_marks, viewbed_setup),
	cmocka_unit_test_setup(another_number_of_shards_is_told, viewbed_setup),
	cmocka_unit_test_setup(urls_that_are_none_are_told, viewbed_setup),
	cmocka_unit_test_setup(a_password_is_in_no_message, viewbed_setup),
	cmocka_unit_test_setup(tables_change_with_the_version, viewbed_setup),
	cmocka_unit_test_setup(migrations_change_it_in_place, viewbed_setup),
	cmocka_unit_test_setup(a_migration_that_fails_changes_nothing, viewbed_setup),
	cmocka_unit_test_setup(damaged_files_are_told, viewbed_setup),
	cmocka_unit_test_setup(a_lost_pointer_is_found_again, viewbed_setup),
	cmocka_unit_test_setup(what_may_not_be_written_is_told, viewbed_setup),
	cmocka_unit_test_setup(another_encoding_is_told, viewbed_setup),
	cmocka_unit_test_setup(who_may_not_create_is_told, viewbed_setup),
};
VIEWBED_MAIN(tests)
