/*
 * view.c - measures how fast events are folded into a view, written, and committed with their
 * offsets. For comparison, the same run measures the database's own bulk load.
 *
 * usage: view URL EVENTS    URL is a view's database. The program builds a projection "bench" there
 *                           and does not remove it.
 *
 *   view.bulk  the same rows by the database's bulk path: prepared inserts into a table without a
 *              journal (SQLite), or COPY (PostgreSQL)
 *   view.new   a build in which every event has a new key, in random order, with the batch size of
 *              a rebuild
 *   view.keys  a build with 100,000 keys
 *   view.live  the live view with 100,000 keys, in batches of 500
 *   view.hot   the live view with 1,000 keys, in batches of 500
 *
 * Each event upserts one row: a 16-byte key, a counter, a sum and a 128-byte document. Each
 * measurement prints one JSON line.
 */
#include "persistence/view/view.h"

#include <inttypes.h>
#include <libpq-fe.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "runtime/base/clock.h"

#define SHARDS   16u
#define DOCUMENT 128
#define BUILD \
	262144u /* events of a transaction, as actors/consumer/projection/runner_view.c has it */

static const struct troupe_column columns[] = {
	{"k", TROUPE_TEXT, TROUPE_KEY},
	{"rev", TROUPE_INTEGER, TROUPE_MAX},
	{"balance", TROUPE_INTEGER, TROUPE_ADD},
	{"doc", TROUPE_TEXT, TROUPE_SET},
	{0},
};
static const struct troupe_table tables[] = {{"account", columns, NULL}, {0}};
static char document[DOCUMENT + 1];

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	(void)event;
	(void)tx;
	return true;
}
static const struct troupe_projection projection = {
	.name = "bench", .version = 1, .tables = tables, .project = project};

[[noreturn]] static void fail(const char *what, const char *why)
{
	fprintf(stderr, "view: %s: %s\n", what, why);
	exit(1);
}

static void check(const char *what, rt_err err, const struct rt_errinfo *info)
{
	if (err != RT_OK) {
		fail(what, info->text);
	}
}

/* Every number below the bound once, in an order that has nothing to do with theirs. */
static uint32_t scattered(uint64_t i, uint32_t bound)
{
	return (uint32_t)(i * UINT64_C(2654435761) % bound);
}

static int key_of(uint32_t number, char out[24])
{
	return snprintf(out, 24, "account-%08" PRIu32, number);
}

struct span {
	uint64_t start_ns, cpu_us;
};

/* Of this process: of PostgreSQL the client's part only. */
static uint64_t cpu_us(void)
{
	struct rusage used = {0};
	getrusage(RUSAGE_SELF, &used);
	return (uint64_t)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1000000u +
	       (uint64_t)(used.ru_utime.tv_usec + used.ru_stime.tv_usec);
}

static struct span begin(void)
{
	return (struct span){rt_clock_now_ns(), cpu_us()};
}

static void print(const char *name, uint64_t events, struct span since, uint64_t batch)
{
	double seconds = (double)(rt_clock_now_ns() - since.start_ns) / 1e9;
	printf("{\"bench\":\"view.%s\",\"value\":%.0f,\"unit\":\"/s\",\"count\":%" PRIu64
	       ",\"batch\":%" PRIu64 ",\"cpu_us_per_event\":%.2f}\n",
		name, (double)events / seconds, events, batch,
		(double)(cpu_us() - since.cpu_us) / (double)events);
	(void)fflush(stdout);
}

/* ---- the store alone ---- */
static void sqlite_do(sqlite3 *db, const char *sql)
{
	if (sqlite3_exec(db, sql, NULL, NULL, NULL) != SQLITE_OK) {
		fail(sql, sqlite3_errmsg(db));
	}
}

static void bulk_sqlite(const char *dir, uint64_t events)
{
	char path[4096];
	sqlite3 *db = NULL;
	sqlite3_stmt *insert = NULL;
	snprintf(path, sizeof(path), "%s/bulk.db", dir);
	(void)unlink(path);
	struct span start = begin();
	if (sqlite3_open(path, &db) != SQLITE_OK) {
		fail(path, sqlite3_errmsg(db));
	}
	sqlite_do(db,
		"PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA cache_size=-262144; "
		"PRAGMA locking_mode=EXCLUSIVE; CREATE TABLE account (k TEXT NOT NULL PRIMARY "
		"KEY, rev INTEGER, balance INTEGER, doc TEXT) STRICT");
	sqlite3_prepare_v2(db, "INSERT INTO account VALUES (?, ?, ?, ?)", -1, &insert, NULL);
	for (uint64_t i = 0; i < events; i++) {
		char key[24];
		if (i % 10000 == 0) {
			sqlite_do(db, i == 0 ? "BEGIN" : "COMMIT; BEGIN");
		}
		int size = key_of(scattered(i, (uint32_t)events), key);
		sqlite3_bind_text(insert, 1, key, size, SQLITE_STATIC);
		sqlite3_bind_int64(insert, 2, (int64_t)i);
		sqlite3_bind_int64(insert, 3, 7);
		sqlite3_bind_text(insert, 4, document, DOCUMENT, SQLITE_STATIC);
		if (sqlite3_step(insert) != SQLITE_DONE) {
			fail("insert", sqlite3_errmsg(db));
		}
		sqlite3_reset(insert);
	}
	sqlite_do(db, "COMMIT");
	sqlite3_finalize(insert);
	sqlite3_close(db);
	print("bulk", events, start, 10000);
	(void)unlink(path);
}

static void postgres_do(PGconn *conn, const char *sql, ExecStatusType expected)
{
	PGresult *result = PQexec(conn, sql);
	if (PQresultStatus(result) != expected) {
		fail(sql, PQerrorMessage(conn));
	}
	PQclear(result);
}

static void bulk_postgres(const char *url, uint64_t events)
{
	PGconn *conn = PQconnectdb(url);
	if (PQstatus(conn) != CONNECTION_OK) {
		fail("connect", PQerrorMessage(conn));
	}
	struct span start = begin();
	postgres_do(conn,
		"CREATE TEMPORARY TABLE account (k text COLLATE \"C\" PRIMARY KEY, "
		"rev bigint, balance bigint, doc text)",
		PGRES_COMMAND_OK);
	postgres_do(conn, "COPY account FROM STDIN", PGRES_COPY_IN);
	for (uint64_t i = 0; i < events; i++) {
		char key[24];
		char line[256];
		(void)key_of(scattered(i, (uint32_t)events), key);
		int size =
			snprintf(line, sizeof(line), "%s\t%" PRIu64 "\t7\t%s\n", key, i, document);
		if (PQputCopyData(conn, line, size) != 1) {
			fail("COPY", PQerrorMessage(conn));
		}
	}
	if (PQputCopyEnd(conn, NULL) != 1) {
		fail("COPY", PQerrorMessage(conn));
	}
	for (PGresult *result; (result = PQgetResult(conn)) != NULL; PQclear(result)) {
		if (PQresultStatus(result) != PGRES_COMMAND_OK) {
			fail("COPY", PQerrorMessage(conn));
		}
	}
	PQfinish(conn);
	print("bulk", events, start, events);
}

/* ---- through a view ---- */
static void put(struct ps_view *view, uint64_t i, uint32_t keys)
{
	char key[24];
	int size = key_of(scattered(i, keys), key);
	struct troupe_value values[] = {troupe_bytes(TROUPE_TEXT, key, (size_t)size),
		troupe_integer((int64_t)i), troupe_integer(7),
		troupe_bytes(TROUPE_TEXT, document, DOCUMENT)};
	ps_view_mark(view);
	if (!troupe_tx_put(ps_view_tx(view), 0, values)) {
		fail("put", ps_view_failure(view));
	}
}

static void write_events(
	struct ps_view *view, uint64_t first, uint64_t events, uint32_t keys, uint64_t batch)
{
	struct rt_errinfo info = {0};
	for (uint64_t i = first; i < first + events;) {
		check("begin", ps_view_begin(view, &info), &info);
		for (uint64_t n = 0; n < batch && i < first + events; n++, i++) {
			put(view, i, keys);
			ps_view_advance(view, (uint32_t)(i % SHARDS), i + 1, 0);
		}
		check("commit", ps_view_commit(view, &info), &info);
	}
}

static void build(
	const struct ps_view_options *options, const char *name, uint64_t events, uint32_t keys)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	check("build", ps_view_build(options, &view, &info), &info);
	struct span start = begin();
	write_events(view, 0, events, keys, BUILD);
	check("seal", ps_view_seal(view, &info), &info);
	print(name, events, start, BUILD);
	check("swap", ps_view_swap(view, &info), &info);
	ps_view_close(view);
}

static void live(const struct ps_view_options *options, uint64_t events)
{
	struct ps_view *view = NULL;
	struct rt_errinfo info = {0};
	bool mine[SHARDS];
	check("open", ps_view_open(options, &view, NULL, &info), &info);
	check("share", ps_view_share(view, 60000, mine, NULL, &info), &info);
	struct span start = begin();
	write_events(view, 10000000, events, 100000, 500);
	print("live", events, start, 500);
	start = begin();
	write_events(view, 20000000, events, 1000, 500);
	print("hot", events, start, 500);
	ps_view_close(view);
}

int main(int argc, char **argv)
{
	if (argc != 3) {
		fail("usage", "view URL EVENTS");
	}
	uint64_t events = strtoull(argv[2], NULL, 10);
	struct ps_view_options options = {.url = argv[1],
		.projection = &projection,
		.shard_count = SHARDS,
		.instance = "bench"};
	memset(document, 'd', DOCUMENT);
	if (strncmp(argv[1], "sqlite:", 7) == 0) {
		bulk_sqlite(argv[1] + 7, events);
	} else {
		bulk_postgres(argv[1], events);
	}
	build(&options, "new", events, (uint32_t)events);
	build(&options, "keys", events, 100000);
	live(&options, events / 5);
	return 0;
}
