/* sqlite_sql.c - a connection to one SQLite file, with a cache of prepared statements. */
#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/view/page_checksums.h"
#include "persistence/view/sqlite.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/memory.h"

#define APPLICATION_ID 1414682192 /* "TRVP" */
#define FORMAT_VERSION 1
#define STATEMENTS     64u
#define BUSY_MS        5000
#define COLUMNS_MAX    256
#define PROGRESS_STEPS 2000 /* SQLite virtual machine steps between deadline checks */

struct statement {
	uint64_t hash;
	char *text;
	sqlite3_stmt *stmt;
};

struct sqlite {
	struct ps_sql sql;
	sqlite3 *db;
	char *path;
	bool guarded;
	/* for a reader: no table has a BLOB column, whose zeros could fill a page, so an all-zero
	 * page is damage */
	bool lacks_blobs;
	uint64_t deadline_ns;
	uint32_t next; /* selects the cached statement to evict next */
	struct statement statements[STATEMENTS];
};

static struct sqlite *sqlite_sql_from(struct ps_sql *sql)
{
	return RT_CONTAINER(sql, struct sqlite, sql);
}

/* ---- errors ---- */
static rt_err sqlite_sql_code_of(struct sqlite *sqlite, int rc)
{
	switch (rc == SQLITE_IOERR_DATA ? SQLITE_CORRUPT : rc & 0xff) {
	case SQLITE_OK:
	case SQLITE_DONE:
	case SQLITE_ROW:
		return RT_OK;
	case SQLITE_NOMEM:
		return RT_E_NOMEM;
	case SQLITE_FULL:
		return RT_E_NOSPACE;
	case SQLITE_BUSY:
	case SQLITE_LOCKED:
	case SQLITE_SCHEMA:
	case SQLITE_PROTOCOL:
		return RT_E_AGAIN;
	case SQLITE_INTERRUPT:
		return RT_E_TIMEOUT;
	case SQLITE_CORRUPT:
	case SQLITE_NOTADB:
		sqlite->sql.lost = true;
		return RT_E_CORRUPT;
	case SQLITE_IOERR:
	case SQLITE_CANTOPEN:
	case SQLITE_READONLY:
	case SQLITE_PERM:
		sqlite->sql.lost = true;
		return RT_E_IO;
	default:
		return RT_E_INVAL;
	}
}

static bool sqlite_sql_is_of_rows(int rc)
{
	int code = rc & 0xff;
	return code == SQLITE_CONSTRAINT || code == SQLITE_MISMATCH || code == SQLITE_TOOBIG ||
	       code == SQLITE_RANGE;
}

/* Maps an SQLite error to an rt_err. The message names the file unless the statement is at
 * fault. */
static rt_err sqlite_sql_failed(struct sqlite *sqlite, int rc, struct rt_errinfo *info)
{
	rt_err err = sqlite_sql_code_of(sqlite, rc);
	sqlite->sql.blameless = !sqlite_sql_is_of_rows(rc);
	RT_ASSERT(err != RT_OK);
	if (err == RT_E_TIMEOUT) {
		return rt_errinfo_set(info, err, "the query took longer than its timeout");
	}
	if (err == RT_E_INVAL) {
		return rt_errinfo_set(info, err, "%s", sqlite3_errmsg(sqlite->db));
	}
	int os = sqlite3_system_errno(sqlite->db);
	char text[64] = "";
	if (err == RT_E_IO && os != 0) {
		uv_strerror_r(-os, text, sizeof(text));
	}
	const char *what = rc == SQLITE_IOERR_DATA ? "checksum mismatch in a page"
						   : sqlite3_errmsg(sqlite->db);
	if (err == RT_E_CORRUPT) {
		(void)rt_errinfo_set(sqlite->sql.damage, err, "%s: %s", sqlite->path, what);
	}
	return rt_errinfo_set(
		info, err, "%s: %s%s%s", sqlite->path, what, text[0] == '\0' ? "" : ": ", text);
}

/* ---- statements ---- */
static bool sqlite_sql_blank(const char *text)
{
	return text[strspn(text, " \t\r\n;")] == '\0';
}

static rt_err sqlite_sql_prepare(
	struct sqlite *sqlite, const char *text, sqlite3_stmt **out, struct rt_errinfo *info)
{
	const char *tail = "";
	int rc = sqlite3_prepare_v3(sqlite->db, text, -1, SQLITE_PREPARE_PERSISTENT, out, &tail);
	if (rc != SQLITE_OK) {
		return sqlite_sql_failed(sqlite, rc, info);
	}
	const char *fault = *out == NULL              ? "the SQL contains no statement"
			    : !sqlite_sql_blank(tail) ? "the SQL contains more than one statement"
			    : sqlite->guarded && sqlite3_stmt_readonly(*out) == 0
				    ? "the statement must be read-only"
				    : NULL;
	if (fault != NULL) {
		sqlite3_finalize(*out);
		*out = NULL;
		return rt_errinfo_set(info, RT_E_INVAL, "%s", fault);
	}
	return RT_OK;
}

static void sqlite_sql_forget(struct statement *statement)
{
	sqlite3_finalize(statement->stmt);
	free(statement->text);
	*statement = (struct statement){0};
}

/* Returns a prepared statement from a cache of the last STATEMENTS texts. A text is cached
 * separately for use under ps_sqlite_restrict, because preparing checks that it is read-only. */
static rt_err sqlite_sql_statement_of(
	struct sqlite *sqlite, const char *text, sqlite3_stmt **out, struct rt_errinfo *info)
{
	uint64_t hash = rt_hash(text, strlen(text)) ^ (sqlite->guarded ? 1 : 0);
	for (uint32_t i = 0; i < STATEMENTS; i++) {
		const struct statement *known = &sqlite->statements[i];
		if (known->stmt != NULL && known->hash == hash && strcmp(known->text, text) == 0) {
			*out = known->stmt;
			return RT_OK;
		}
	}
	RT_TRY(sqlite_sql_prepare(sqlite, text, out, info));
	struct statement *place = &sqlite->statements[sqlite->next++ % STATEMENTS];
	sqlite_sql_forget(place);
	*place = (struct statement){.hash = hash, .text = RT_MUST(strdup(text)), .stmt = *out};
	return RT_OK;
}

static int bind_value(sqlite3_stmt *stmt, int at, const struct troupe_value *value)
{
	const void *data = "";
	switch (value->type) {
	case TROUPE_INTEGER:
		return sqlite3_bind_int64(stmt, at, value->integer);
	case TROUPE_REAL:
		return sqlite3_bind_double(stmt, at, value->real);
	case TROUPE_TEXT:
		data = value->bytes.data != NULL ? value->bytes.data : data;
		return sqlite3_bind_text64(
			stmt, at, data, value->bytes.size, SQLITE_STATIC, SQLITE_UTF8);
	case TROUPE_BLOB:
		data = value->bytes.data != NULL ? value->bytes.data : data;
		return sqlite3_bind_blob64(stmt, at, data, value->bytes.size, SQLITE_STATIC);
	case TROUPE_NULL:
		break;
	}
	return sqlite3_bind_null(stmt, at);
}

/* Binds by name, because SQLite treats "$1" as a name, and numbers names by first appearance. */
static rt_err bind_all(struct sqlite *sqlite, sqlite3_stmt *stmt, const struct ps_sql_query *query,
	struct rt_errinfo *info)
{
	int wanted = sqlite3_bind_parameter_count(stmt);
	if (wanted != (int)query->count) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the statement has %d parameters, but %zu were given", wanted,
			query->count);
	}
	for (size_t i = 0; i < query->count; i++) {
		char name[24];
		snprintf(name, sizeof(name), "$%zu", i + 1);
		int at = sqlite3_bind_parameter_index(stmt, name);
		if (at == 0) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "the statement has no parameter %s", name);
		}
		int rc = bind_value(stmt, at, &query->parameters[i]);
		if (rc != SQLITE_OK) {
			return sqlite_sql_failed(sqlite, rc, info);
		}
	}
	return RT_OK;
}

static struct troupe_value sqlite_sql_column(sqlite3_stmt *stmt, int at)
{
	switch (sqlite3_column_type(stmt, at)) {
	case SQLITE_INTEGER:
		return troupe_integer(sqlite3_column_int64(stmt, at));
	case SQLITE_FLOAT:
		return troupe_real(sqlite3_column_double(stmt, at));
	case SQLITE_TEXT: {
		const void *text = sqlite3_column_text(stmt, at);
		return troupe_bytes(TROUPE_TEXT, text, (size_t)sqlite3_column_bytes(stmt, at));
	}
	case SQLITE_BLOB: {
		const void *data = sqlite3_column_blob(stmt, at);
		return troupe_bytes(TROUPE_BLOB, data, (size_t)sqlite3_column_bytes(stmt, at));
	}
	default:
		return (struct troupe_value){.type = TROUPE_NULL};
	}
}

static bool sqlite_sql_give_row(sqlite3_stmt *stmt, const struct ps_sql_query *query)
{
	struct troupe_value values[COLUMNS_MAX];
	const char *names[COLUMNS_MAX];
	int count = sqlite3_column_count(stmt);
	for (int i = 0; i < count; i++) {
		names[i] = sqlite3_column_name(stmt, i);
		values[i] = sqlite_sql_column(stmt, i);
	}
	struct ps_view_row row = {.count = (size_t)count, .names = names, .values = values};
	return query->each(query->arg, &row);
}

static rt_err step_all(struct sqlite *sqlite, sqlite3_stmt *stmt, struct ps_sql_query *query,
	struct rt_errinfo *info)
{
	int rc = SQLITE_ROW;
	if (sqlite3_column_count(stmt) > COLUMNS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the query's result has more than %d columns", COLUMNS_MAX);
	}
	while (rc == SQLITE_ROW) {
		rc = sqlite3_step(stmt);
		if (rc == SQLITE_ROW && query->each != NULL && !sqlite_sql_give_row(stmt, query)) {
			return RT_OK;
		}
	}
	if (rc != SQLITE_DONE) {
		return sqlite_sql_failed(sqlite, rc, info);
	}
	query->changed = (uint64_t)sqlite3_changes64(sqlite->db);
	return RT_OK;
}

static rt_err sqlite_sql_run(
	struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	sqlite3_stmt *stmt;
	RT_TRY(sqlite_sql_statement_of(sqlite, query->text, &stmt, info));
	rt_err err = bind_all(sqlite, stmt, query, info);
	if (err == RT_OK) {
		err = step_all(sqlite, stmt, query, info);
	}
	sqlite3_reset(stmt);
	sqlite3_clear_bindings(stmt);
	return err;
}

static rt_err sqlite_sql_script(struct ps_sql *sql, const char *text, struct rt_errinfo *info)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	int rc = sqlite3_exec(sqlite->db, text, NULL, NULL, NULL);
	return rc == SQLITE_OK ? RT_OK : sqlite_sql_failed(sqlite, rc, info);
}

static rt_err sqlite_sql_write_row(struct sqlite *sqlite, sqlite3_stmt *stmt,
	const struct troupe_value *values, uint32_t count, struct rt_errinfo *info)
{
	int rc = SQLITE_OK;
	for (uint32_t i = 0; i < count && rc == SQLITE_OK; i++) {
		rc = bind_value(stmt, (int)i + 1, &values[i]);
	}
	if (rc == SQLITE_OK) {
		rc = sqlite3_step(stmt);
	}
	rt_err err = rc == SQLITE_DONE ? RT_OK : sqlite_sql_failed(sqlite, rc, info);
	sqlite3_reset(stmt);
	return err;
}

static rt_err sqlite_sql_write_rows(struct ps_sql *sql, const struct ps_view_table *table,
	enum ps_write how, struct ps_write_set_row *const *rows, size_t count,
	struct rt_errinfo *info)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	sqlite3_stmt *stmt;
	uint32_t columns = how == PS_WRITE_DELETE ? table->key_count : table->column_count;
	RT_TRY(sqlite_sql_statement_of(sqlite, table->write[how], &stmt, info));
	for (size_t i = 0; i < count; i++) {
		RT_TRY(sqlite_sql_write_row(sqlite, stmt, rows[i]->values, columns, info));
	}
	return RT_OK;
}

static void sqlite_sql_rollback(struct ps_sql *sql)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	if (sqlite3_get_autocommit(sqlite->db) == 0 &&
		sqlite3_exec(sqlite->db, "ROLLBACK", NULL, NULL, NULL) != SQLITE_OK) {
		sql->lost = true;
	}
}

static void sqlite_sql_close(struct ps_sql *sql)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	for (uint32_t i = 0; i < STATEMENTS; i++) {
		sqlite_sql_forget(&sqlite->statements[i]);
	}
	int rc = sqlite3_close(sqlite->db);
	RT_ASSERT(rc == SQLITE_OK);
	free(sqlite->path);
	free(sqlite);
}

static const struct ps_sql_ops ops = {
	.begin = "BEGIN IMMEDIATE",
	.purge = "PRAGMA wal_checkpoint(TRUNCATE)",
	.lock = NULL,
	.now_ms = "CAST((julianday('now') - 2440587.5) * 86400000.0 AS INTEGER)",
	.run = sqlite_sql_run,
	.script = sqlite_sql_script,
	.write = sqlite_sql_write_rows,
	.rollback = sqlite_sql_rollback,
	.close = sqlite_sql_close,
};

/* ---- restricting queries ---- */
static int sqlite_sql_authorize(
	void *arg, int action, const char *a, const char *b, const char *c, const char *d)
{
	const struct sqlite *sqlite = arg;
	(void)a;
	(void)b;
	(void)c;
	(void)d;
	bool reads = action == SQLITE_SELECT || action == SQLITE_READ ||
		     action == SQLITE_FUNCTION || action == SQLITE_RECURSIVE;
	return !sqlite->guarded || reads ? SQLITE_OK : SQLITE_DENY;
}

static int sqlite_sql_late(void *arg)
{
	const struct sqlite *sqlite = arg;
	return sqlite->guarded && rt_clock_now_ns() > sqlite->deadline_ns;
}

void ps_sqlite_restrict(struct ps_sql *sql, uint64_t deadline_ns)
{
	struct sqlite *sqlite = sqlite_sql_from(sql);
	sqlite->guarded = deadline_ns != 0;
	sqlite->deadline_ns = deadline_ns;
	ps_pages_reject_zeros(sqlite->db, sqlite->guarded && sqlite->lacks_blobs);
}

/* ---- opening ---- */
static rt_err check_ours(struct sqlite *sqlite, struct rt_errinfo *info)
{
	int64_t id = 0;
	int64_t version = 0;
	RT_TRY(ps_sql_ask(&sqlite->sql, "PRAGMA application_id", NULL, 0, &id, info));
	RT_TRY(ps_sql_ask(&sqlite->sql, "PRAGMA user_version", NULL, 0, &version, info));
	if (id != APPLICATION_ID) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: this SQLite database is not a Troupe view", sqlite->path);
	}
	if (version != FORMAT_VERSION) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"%s: the view has format %lld, but this build supports only format %d",
			sqlite->path, (long long)version, FORMAT_VERSION);
	}
	return RT_OK;
}

/* Reads every page that is in use, and checks the file's structure. */
static rt_err check_whole(struct sqlite *sqlite, struct rt_errinfo *info)
{
	char *result = NULL;
	(void)ps_pages_take_failure(sqlite->db);
	RT_TRY(ps_sql_ask_text(&sqlite->sql, "PRAGMA quick_check(1)", NULL, &result, info));
	const char *text = result != NULL ? result : "";
	/* quick_check's text does not always say why a page could not be read. */
	const int failure = ps_pages_take_failure(sqlite->db);
	if (failure == SQLITE_IOERR_DATA) {
		text = "checksum mismatch in a page";
	} else if (strchr(text, '\n') != NULL) {
		/* Skip the first line: it only names the database. */
		text = strchr(text, '\n') + 1;
	}
	rt_err err = strcmp(text, "ok") == 0 ? RT_OK
		     : failure == SQLITE_IOERR_READ
			     ? rt_errinfo_set(info, RT_E_IO, "%s: disk I/O error", sqlite->path)
			     : rt_errinfo_set(info, RT_E_CORRUPT,
				       "%s: the database is damaged: %.255s", sqlite->path, text);
	free(result);
	return err;
}

static rt_err sqlite_sql_find_blobs(struct sqlite *sqlite, struct rt_errinfo *info)
{
	int64_t count = 0;
	RT_TRY(ps_sql_ask(&sqlite->sql,
		"SELECT count(*) FROM sqlite_master WHERE type = 'table' AND "
		"name NOT GLOB 'troupe_*' AND upper(sql) GLOB '*BLOB*'",
		NULL, 0, &count, info));
	sqlite->lacks_blobs = count == 0;
	return RT_OK;
}

/* Settings for a view generation that is being built. Transactions can roll back, since SQLite
 * keeps its rollback journal in memory, but a crash leaves the file unreadable. Such a database
 * also gets a large page cache, because keys arrive in random order. */
static const char build_set_up[] =
	"PRAGMA journal_mode=MEMORY; PRAGMA synchronous=OFF; PRAGMA locking_mode=EXCLUSIVE; "
	"PRAGMA application_id=1414682192; PRAGMA user_version=1";
static const char write_set_up[] =
	"PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; PRAGMA wal_autocheckpoint=1000; "
	"PRAGMA journal_size_limit=16777216";
static const char read_set_up[] =
	"PRAGMA wal_autocheckpoint=0; PRAGMA query_only=1; PRAGMA case_sensitive_like=1";
static const char *const set_up[] = {[PS_SQLITE_BUILD] = build_set_up,
	[PS_SQLITE_WRITE] = write_set_up,
	[PS_SQLITE_READ] = read_set_up};

/* The size of the page cache. Readers use SQLite's default. */
static const uint32_t cache_bytes[] = {
	[PS_SQLITE_BUILD] = 256u << 20, [PS_SQLITE_WRITE] = 32u << 20, [PS_SQLITE_READ] = 0};

static rt_err size_cache(struct sqlite *sqlite, enum ps_sqlite_mode mode, struct rt_errinfo *info)
{
	/* The limit covers all databases together. Above it, each cache reuses its oldest pages. */
	(void)sqlite3_soft_heap_limit64((sqlite3_int64)rt_budget(RT_BUDGET_VIEWS));
	unsigned long long kib = rt_memory_share(cache_bytes[mode]) / 1024;
	return cache_bytes[mode] == 0
		       ? RT_OK
		       : ps_sql_printf(&sqlite->sql, info, "PRAGMA cache_size=-%llu", kib);
}

static rt_err sqlite_sql_configure(
	struct sqlite *sqlite, enum ps_sqlite_mode mode, struct rt_errinfo *info)
{
	sqlite3_extended_result_codes(sqlite->db, 1);
	sqlite3_busy_timeout(sqlite->db, BUSY_MS);
	/* Otherwise SQLite would read the quoted name of a missing column as a string literal. */
	sqlite3_db_config(sqlite->db, SQLITE_DBCONFIG_DQS_DML, 0, NULL);
	sqlite3_db_config(sqlite->db, SQLITE_DBCONFIG_DQS_DDL, 0, NULL);
	if (mode == PS_SQLITE_READ) {
		sqlite3_db_config(sqlite->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
	}
	if (mode != PS_SQLITE_BUILD) {
		RT_TRY(check_ours(sqlite, info));
	} else {
		const int rc = ps_pages_reserve(sqlite->db);
		RT_TRY(rc == SQLITE_OK ? RT_OK : sqlite_sql_failed(sqlite, rc, info));
	}
	RT_TRY(ps_sql_script(&sqlite->sql, set_up[mode], info));
	RT_TRY(size_cache(sqlite, mode, info));
	if (mode == PS_SQLITE_READ) {
		RT_TRY(sqlite_sql_find_blobs(sqlite, info));
		sqlite3_set_authorizer(sqlite->db, sqlite_sql_authorize, sqlite);
		sqlite3_progress_handler(sqlite->db, PROGRESS_STEPS, sqlite_sql_late, sqlite);
	}
	return RT_OK;
}

static int flags_of(enum ps_sqlite_mode mode)
{
	int flags = SQLITE_OPEN_NOMUTEX;
	if (mode == PS_SQLITE_READ) {
		return flags | SQLITE_OPEN_READONLY;
	}
	return flags | SQLITE_OPEN_READWRITE | (mode == PS_SQLITE_BUILD ? SQLITE_OPEN_CREATE : 0);
}

rt_err ps_sqlite_open(
	const char *path, enum ps_sqlite_mode mode, struct ps_sql **out, struct rt_errinfo *info)
{
	if (mode != PS_SQLITE_BUILD && access(path, F_OK) != 0 && errno == ENOENT) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "%s: the file is missing", path);
	}
	bool crashed = mode == PS_SQLITE_WRITE && ps_file_size(path, "-wal") > 0;
	struct sqlite *sqlite = RT_MUST(calloc(1, sizeof(*sqlite)));
	sqlite->sql.ops = &ops;
	sqlite->path = RT_MUST(strdup(path));
	int rc = sqlite3_open_v2(path, &sqlite->db, flags_of(mode), ps_pages_vfs());
	RT_ASSERT(sqlite->db != NULL);
	rt_err err = rc == SQLITE_OK ? sqlite_sql_configure(sqlite, mode, info)
				     : sqlite_sql_failed(sqlite, rc, info);
	if (err == RT_OK && crashed) {
		err = check_whole(sqlite, info);
	}
	if (err != RT_OK) {
		sqlite_sql_close(&sqlite->sql);
		return err;
	}
	*out = &sqlite->sql;
	return RT_OK;
}

/* ---- checksums ---- */
rt_err ps_sqlite_verify(const char *path, bool *out_checked, struct rt_errinfo *info)
{
	struct ps_sql *sql = NULL;
	rt_err err = ps_sqlite_open(path, PS_SQLITE_READ, &sql, info);
	if (err == RT_OK) {
		*out_checked = ps_pages_are_checked(sqlite_sql_from(sql)->db);
		err = check_whole(sqlite_sql_from(sql), info);
	}
	ps_sql_close(&sql);
	return err == RT_E_NOTFOUND ? RT_E_CORRUPT : err;
}

bool ps_sqlite_scrub(struct ps_sql *sql, uint32_t pages)
{
	const struct sqlite *sqlite = sqlite_sql_from(sql);
	struct rt_errinfo info = {0};
	bool checked;
	if (ps_exists(sqlite->path) && ps_pages_scrub(sqlite->db, pages)) {
		return true;
	}
	/* Before reporting damage, verify the pages that are in use: the page that failed the scrub
	 * may be a free page, or one that another program wrote. */
	if (ps_sqlite_verify(sqlite->path, &checked, &info) == RT_E_CORRUPT) {
		(void)rt_errinfo_set(sql->damage, RT_E_CORRUPT, "%s", info.text);
	}
	return false;
}
