/*
 * postgres.c - generations in PostgreSQL. Each is a schema, listed in troupe.generations. The set
 * of generations changes in one transaction under one lock, so no step is left half done.
 */
#include "persistence/view/postgres.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "proto/json.h"
#include "runtime/base/hash.h"

/* The printf format of a generation's quoted schema. Its arguments are the slot's name and the
 * generation's number. SCHEMA_MAX bytes hold the result and a dot. */
#define SCHEMA     "\"%s_%" PRIu64 "\""
#define SCHEMA_MAX 80

static const char *const state_words[] = {
	[PS_PHASE_BUILDING] = "building", [PS_PHASE_SEALED] = "sealed", [PS_PHASE_LIVE] = "live"};

static rt_err connect_for(struct ps_view *view, struct rt_errinfo *info)
{
	char purpose[PS_SLOT_NAME_MAX + 16];
	snprintf(purpose, sizeof(purpose), "troupe %s", view->name);
	return ps_postgres_connect(view->url, purpose, &view->sql, info);
}

/* Releases the builder's lock before disconnecting. The server notices a closed connection only
 * later, so the next builder would find the view still locked. */
static void postgres_close_view(struct ps_view *view)
{
	if (view->sql != NULL && !view->sql->lost && view->phase != PS_PHASE_LIVE) {
		rt_err err = ps_sql_script(view->sql, "SELECT pg_advisory_unlock_all()", NULL);
		(void)err; /* An error means that the connection was lost, and the lock with it. */
	}
	ps_sql_close(&view->sql);
}

/* ---- the list of generations: the table troupe.generations ---- */
static rt_err catalog_set_state(struct ps_sql *sql, const char *projection, uint64_t generation,
	const char *state, struct rt_errinfo *info)
{
	struct troupe_value values[] = {
		troupe_text(projection), troupe_integer((int64_t)generation), troupe_text(state)};
	return ps_sql_change(sql,
		"INSERT INTO troupe.generations (projection, generation, state) "
		"VALUES ($1, $2, $3) ON CONFLICT (projection, generation) "
		"DO UPDATE SET state = excluded.state",
		values, 3, info);
}

/* Finds the projection's generation in the given state. *out is 0 if there is none. */
static rt_err catalog_find(struct ps_sql *sql, const char *projection, const char *state,
	int64_t *out, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(projection), troupe_text(state)};
	return ps_sql_ask(sql,
		"SELECT generation FROM troupe.generations WHERE projection = $1 AND state = $2",
		values, 2, out, info);
}

/* Sets the search_path to a generation's schema: for the current transaction if `local` is true,
 * and otherwise for the session. */
static rt_err catalog_enter(struct ps_sql *sql, const char *projection, uint64_t generation,
	bool local, struct rt_errinfo *info)
{
	return ps_sql_printf(sql, info, "SET %s search_path TO " SCHEMA,
		local ? "LOCAL" : "SESSION", projection, generation);
}

static rt_err catalog_make(struct ps_sql *sql, struct rt_errinfo *info)
{
	int64_t there = 0;
	RT_TRY(ps_sql_ask(sql, "SELECT to_regclass('troupe.generations') IS NOT NULL", NULL, 0,
		&there, info));
	if (there != 0) {
		return RT_OK;
	}
	return ps_sql_script(sql,
		"CREATE SCHEMA IF NOT EXISTS troupe; "
		"CREATE TABLE troupe.generations (projection text COLLATE \"C\", generation "
		"bigint, "
		"state text NOT NULL, PRIMARY KEY (projection, generation)); "
		"CREATE UNIQUE INDEX generations_state ON troupe.generations (projection, state)",
		info);
}

/* Begins a transaction during which no other connection changes the list of generations. */
static rt_err catalog_begin(struct ps_sql *sql, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(sql,
		"BEGIN; SET LOCAL lock_timeout = 10000; SELECT pg_advisory_xact_lock(1414682192)",
		info));
	return catalog_make(sql, info);
}

/* ---- making and dropping a generation, in a transaction ---- */
static rt_err next_generation(struct ps_view *view, struct rt_errinfo *info)
{
	int64_t number = 0;
	struct troupe_value values[] = {troupe_text(view->name)};
	rt_err err = ps_sql_ask(view->sql,
		"SELECT coalesce(max(generation), 0) + 1 FROM troupe.generations "
		"WHERE projection = $1",
		values, 1, &number, info);
	view->generation = (uint64_t)number;
	return err;
}

static rt_err postgres_create(struct ps_view *view, struct rt_errinfo *info)
{
	const char *name = view->name;
	RT_TRY(next_generation(view, info));
	RT_TRY(ps_sql_printf(view->sql, info, "CREATE SCHEMA " SCHEMA, name, view->generation));
	RT_TRY(catalog_enter(view->sql, name, view->generation, true, info));
	RT_TRY(ps_meta_create(view, info));
	return catalog_set_state(view->sql, name, view->generation, state_words[view->phase], info);
}

static rt_err postgres_drop(
	struct ps_sql *sql, const char *name, uint64_t generation, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_printf(
		sql, info, "DROP SCHEMA IF EXISTS " SCHEMA " CASCADE", name, generation));
	struct troupe_value values[] = {troupe_text(name), troupe_integer((int64_t)generation)};
	return ps_sql_change(sql,
		"DELETE FROM troupe.generations WHERE projection = $1 AND generation = $2", values,
		2, info);
}

static rt_err find_or_create(struct ps_view *view, struct rt_errinfo *info)
{
	int64_t live = 0;
	RT_TRY(catalog_find(view->sql, view->name, "live", &live, info));
	view->generation = (uint64_t)live;
	return live == 0 ? postgres_create(view, info) : RT_OK;
}

/* Runs `step` in a transaction during which no other connection changes the generations. */
static rt_err postgres_in_catalog(struct ps_view *view,
	rt_err (*step)(struct ps_view *view, struct rt_errinfo *info), struct rt_errinfo *info)
{
	rt_err err = catalog_begin(view->sql, info);
	return ps_sql_end(view->sql, err == RT_OK ? step(view, info) : err, info);
}

/* Points the session at the view's generation. A build commits asynchronously, so a server crash
 * may lose the last transactions, but always offsets and rows together. */
static rt_err postgres_set_session(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(catalog_enter(view->sql, view->name, view->generation, false, info));
	return view->phase == PS_PHASE_BUILDING
		       ? ps_sql_script(view->sql, "SET synchronous_commit = off", info)
		       : RT_OK;
}

static rt_err postgres_open_view(struct ps_view *view, struct rt_errinfo *info)
{
	view->phase = PS_PHASE_LIVE;
	RT_TRY(connect_for(view, info));
	RT_TRY(postgres_in_catalog(view, find_or_create, info));
	return postgres_set_session(view, info);
}

/* ---- building ---- */
/* Returns the key of the PostgreSQL advisory lock that is held while the view `name` is rebuilt. */
static struct troupe_value postgres_lock_key(const char *name)
{
	return troupe_integer((int64_t)rt_hash(name, strlen(name)));
}

/* Takes the builder's lock with `query`, which calls one of the pg_try_advisory functions. */
static rt_err postgres_try_lock(
	struct ps_sql *sql, const char *query, const char *name, struct rt_errinfo *info)
{
	struct troupe_value key = postgres_lock_key(name);
	int64_t locked = 0;
	RT_TRY(ps_sql_ask(sql, query, &key, 1, &locked, info));
	return locked != 0 ? RT_OK
			   : rt_errinfo_set(info, RT_E_AGAIN,
				     "another instance is rebuilding the view of %s", name);
}

/* Takes the builder's lock for the session, so that it is released if the builder dies. */
static rt_err lock_build(struct ps_view *view, struct rt_errinfo *info)
{
	return postgres_try_lock(view->sql, "SELECT pg_try_advisory_lock($1)", view->name, info);
}

static rt_err postgres_drop_state(
	struct ps_sql *sql, const char *name, const char *state, struct rt_errinfo *info)
{
	int64_t found = 0;
	RT_TRY(catalog_find(sql, name, state, &found, info));
	return found != 0 ? postgres_drop(sql, name, (uint64_t)found, info) : RT_OK;
}

/* Resumes building an unfinished generation of the view if it was begun with the same declaration
 * of the projection, and drops that generation otherwise. */
static rt_err postgres_resume(
	struct ps_view *view, enum ps_view_phase phase, bool *out_resumed, struct rt_errinfo *info)
{
	int64_t begun = 0;
	const char *name = view->name;
	*out_resumed = false;
	RT_TRY(catalog_find(view->sql, name, state_words[phase], &begun, info));
	if (begun == 0) {
		return RT_OK;
	}
	view->generation = (uint64_t)begun;
	RT_TRY(catalog_enter(view->sql, name, view->generation, true, info));
	RT_TRY(ps_meta_same(view, out_resumed, info));
	if (!*out_resumed) {
		return postgres_drop(view->sql, name, view->generation, info);
	}
	view->phase = phase;
	return ps_meta_own(view, info);
}

static rt_err begin_build(struct ps_view *view, struct rt_errinfo *info)
{
	bool resumed = false;
	int64_t live = 0;
	RT_TRY(catalog_find(view->sql, view->name, "live", &live, info));
	RT_TRY(ps_view_still_wanted(view, (uint64_t)live, info));
	RT_TRY(postgres_drop_state(view->sql, view->name, "kept", info));
	RT_TRY(postgres_resume(view, PS_PHASE_SEALED, &resumed, info));
	if (!resumed) {
		RT_TRY(postgres_resume(view, PS_PHASE_BUILDING, &resumed, info));
	}
	return !resumed ? postgres_create(view, info) : RT_OK;
}

static rt_err postgres_build_view(struct ps_view *view, struct rt_errinfo *info)
{
	view->phase = PS_PHASE_BUILDING;
	RT_TRY(connect_for(view, info));
	RT_TRY(lock_build(view, info));
	RT_TRY(postgres_in_catalog(view, begin_build, info));
	return postgres_set_session(view, info);
}

static rt_err postgres_reopen(struct ps_view *view, struct rt_errinfo *info)
{
	rt_err err = connect_for(view, info);
	/* Another process may have written rows meanwhile, so stop using the Bloom filter of
	 * keys. */
	ps_write_set_unwatch(&view->tx.write_set);
	if (err == RT_OK && view->phase != PS_PHASE_LIVE) {
		err = lock_build(view, info);
	}
	if (err == RT_OK) {
		err = postgres_set_session(view, info);
	}
	if (err != RT_OK) {
		ps_sql_close(&view->sql);
	}
	return err;
}

/* ---- fencing ---- */
static rt_err postgres_check(struct ps_view *view, struct rt_errinfo *info)
{
	int64_t found = 0;
	const char *state = state_words[view->phase];
	RT_TRY(catalog_find(view->sql, view->name, state, &found, info));
	if ((uint64_t)found != view->generation) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"the view's generation %" PRIu64 " is no longer %s", view->generation,
			state);
	}
	return RT_OK;
}

static void list_moved(const struct ps_view *view, struct pr_buffer *shards,
	struct pr_buffer *offsets, struct pr_buffer *marks)
{
	for (uint32_t i = 0; i < view->moved_count; i++) {
		uint32_t shard = view->moved[i];
		pr_buffer_printf(shards, "%c%u", i == 0 ? '{' : ',', shard);
		pr_buffer_printf(offsets, "%c%" PRIu64, i == 0 ? '{' : ',', view->advanced[shard]);
		pr_buffer_printf(marks, "%c%" PRId64, i == 0 ? '{' : ',', view->marks[shard]);
	}
	pr_buffer_add(shards, "}", 1);
	pr_buffer_add(offsets, "}", 1);
	pr_buffer_add(marks, "}", 1);
}

static const char advance_text[] =
	"UPDATE troupe_offsets AS o SET pos = v.pos, mark = v.mark "
	"FROM unnest(CAST($1::text AS bigint[]), CAST($2::text AS bigint[]), "
	"CAST($8::text AS bigint[])) AS v(shard, pos, mark) "
	"WHERE o.shard = v.shard AND o.owner = $3 AND o.pos <= v.pos "
	"AND EXISTS (SELECT 1 FROM troupe.generations WHERE projection = $4 AND generation = $5 "
	"AND state = $6) "
	"AND EXISTS (SELECT 1 FROM troupe_view WHERE name = 'version' AND value = $7)";

static rt_err postgres_advance(struct ps_view *view, struct rt_errinfo *info)
{
	struct pr_buffer shards = {0};
	struct pr_buffer offsets = {0};
	struct pr_buffer marks = {0};
	char version[16];
	list_moved(view, &shards, &offsets, &marks);
	snprintf(version, sizeof(version), "%u", view->projection->version);
	struct troupe_value values[] = {troupe_bytes(TROUPE_TEXT, shards.data, shards.size),
		troupe_bytes(TROUPE_TEXT, offsets.data, offsets.size), troupe_text(view->instance),
		troupe_text(view->name), troupe_integer((int64_t)view->generation),
		troupe_text(state_words[view->phase]), troupe_text(version),
		troupe_bytes(TROUPE_TEXT, marks.data, marks.size)};
	struct ps_sql_query query = {.text = advance_text,
		.parameters = values,
		.count = sizeof(values) / sizeof(values[0])};
	rt_err err = ps_sql_run(view->sql, &query, info);
	pr_buffer_clear(&shards);
	pr_buffer_clear(&offsets);
	pr_buffer_clear(&marks);
	if (err == RT_E_INVAL) { /* The generation's schema may have been dropped. */
		view->sql->ops->rollback(view->sql);
		rt_err why = postgres_check(view, info);
		return why == RT_OK ? err : why;
	}
	if (err == RT_OK && query.changed != view->moved_count) {
		err = rt_errinfo_set(info, RT_E_FENCED,
			"cannot commit: one of %u shards is no longer assigned to instance %s, or "
			"the view's generation %" PRIu64 " is no longer %s, or has another version",
			view->moved_count, view->instance, view->generation,
			state_words[view->phase]);
	}
	return err;
}

/* ---- seal and swap ---- */
static rt_err postgres_finish(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(view->sql, view->schema.indexes, info));
	for (uint32_t i = 0; i < view->schema.table_count; i++) {
		RT_TRY(ps_sql_printf(
			view->sql, info, "ANALYZE \"%s\"", view->schema.tables[i].declared->name));
	}
	return catalog_set_state(
		view->sql, view->name, view->generation, state_words[PS_PHASE_SEALED], info);
}

/* Seals the build with a synchronous commit, which also makes its asynchronous commits durable. */
static rt_err postgres_seal(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(view->sql, "SET synchronous_commit = on; BEGIN", info));
	return ps_sql_end(view->sql, postgres_finish(view, info), info);
}

static rt_err postgres_compare_with(struct ps_view *view, uint64_t live, struct rt_errinfo *info)
{
	char query[SCHEMA_MAX + 48];
	snprintf(query, sizeof(query), "SELECT shard, pos FROM " SCHEMA ".troupe_offsets",
		view->name, live);
	/* Wait for open transactions that write the live generation. Later writers are fenced. */
	RT_TRY(ps_sql_printf(view->sql, info, "LOCK TABLE " SCHEMA ".troupe_offsets IN SHARE MODE",
		view->name, live));
	return ps_meta_compare(view, view->sql, query, info);
}

/* Copies the settings of generation `from` to generation `to`. The table lock waits for open
 * transactions that write these settings. Later writers are rejected (fenced), because `from` is
 * then no longer live. */
static rt_err postgres_carry_settings(struct ps_sql *sql, const char *projection, int64_t from,
	int64_t to, struct rt_errinfo *info)
{
	char source[SCHEMA_MAX];
	char target[SCHEMA_MAX];
	snprintf(source, sizeof(source), SCHEMA ".", projection, (uint64_t)from);
	snprintf(target, sizeof(target), SCHEMA ".", projection, (uint64_t)to);
	RT_TRY(ps_sql_printf(sql, info, "LOCK TABLE %stroupe_settings IN SHARE MODE", source));
	return ps_meta_carry(&(struct ps_settings_place){sql, source},
		&(struct ps_settings_place){sql, target}, info);
}

/* Makes the built generation live. Only one can be live, so the old generation first gets the state
 * "kept", from which it can be swapped back. */
static rt_err postgres_swap_in(struct ps_view *view, struct rt_errinfo *info)
{
	const char *name = view->name;
	int64_t live = 0;
	RT_TRY(catalog_find(view->sql, name, "live", &live, info));
	if (live != 0 && !view->apart) {
		RT_TRY(postgres_compare_with(view, (uint64_t)live, info));
	}
	if (live != 0) {
		RT_TRY(postgres_carry_settings(
			view->sql, name, live, (int64_t)view->generation, info));
		RT_TRY(catalog_set_state(view->sql, name, (uint64_t)live, "kept", info));
	}
	return catalog_set_state(view->sql, name, view->generation, "live", info);
}

static rt_err postgres_swap(struct ps_view *view, struct rt_errinfo *info)
{
	struct troupe_value key = postgres_lock_key(view->name);
	RT_TRY(postgres_in_catalog(view, postgres_swap_in, info));
	return ps_sql_change(view->sql, "SELECT pg_advisory_unlock($1)", &key, 1, info);
}

static rt_err postgres_exchange(struct ps_sql *sql, const char *name, struct rt_errinfo *info)
{
	int64_t live = 0;
	int64_t kept = 0;
	RT_TRY(catalog_begin(sql, info));
	RT_TRY(catalog_find(sql, name, "live", &live, info));
	RT_TRY(catalog_find(sql, name, "kept", &kept, info));
	if (kept == 0) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"cannot swap back: no previous generation of the view %s is kept", name);
	}
	RT_TRY(postgres_carry_settings(sql, name, live, kept, info));
	RT_TRY(catalog_set_state(sql, name, (uint64_t)live, "leaving", info));
	RT_TRY(catalog_set_state(sql, name, (uint64_t)kept, "live", info));
	return catalog_set_state(sql, name, (uint64_t)live, "kept", info);
}

static rt_err postgres_swap_back(const char *url, const char *name, struct rt_errinfo *info)
{
	struct ps_sql *sql = NULL;
	RT_TRY(ps_postgres_connect(url, "troupe", &sql, info));
	rt_err err = ps_sql_end(sql, postgres_exchange(sql, name, info), info);
	ps_sql_close(&sql);
	return err;
}

/* ---- sizes, and dropping old generations ---- */
static bool postgres_take_size(void *arg, const struct ps_view_row *row)
{
	*(struct ps_view_sizes *)arg =
		(struct ps_view_sizes){.live = (uint64_t)row->values[0].integer,
			.old = (uint64_t)row->values[1].integer,
			.building = (uint64_t)row->values[2].integer,
			.others = (uint64_t)row->values[3].integer};
	return true;
}

/* pg_total_relation_size counts a table's indexes and TOAST data too. */
static const char sizes_text[] =
	"SELECT coalesce(sum(size) FILTER (WHERE own AND state = 'live'), 0), "
	"coalesce(sum(size) FILTER (WHERE own AND state = 'kept'), 0), "
	"coalesce(sum(size) FILTER (WHERE own AND state IN ('building', 'sealed')), 0), "
	"coalesce(sum(size) FILTER (WHERE NOT own), 0) "
	"FROM (SELECT g.projection = $1 AS own, g.state, pg_total_relation_size(c.oid) AS size "
	"FROM troupe.generations g "
	"JOIN pg_namespace n ON n.nspname = g.projection || '_' || g.generation "
	"JOIN pg_class c ON c.relnamespace = n.oid AND c.relkind IN ('r', 'm') "
	"WHERE split_part(g.projection, '@', 1) = $2) AS tables";

static rt_err postgres_sizes(
	struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info)
{
	struct troupe_value values[] = {
		troupe_text(view->name), troupe_text(view->projection->name)};
	struct ps_sql_query query = {.text = sizes_text,
		.parameters = values,
		.count = 2,
		.each = postgres_take_size,
		.arg = out};
	/* Measuring locks each table. The short timeout keeps the projection from waiting for a
	 * lock on an old generation's table. */
	rt_err err = ps_sql_script(view->sql, "BEGIN; SET LOCAL lock_timeout = 100", info);
	return ps_sql_end(
		view->sql, err == RT_OK ? ps_sql_run(view->sql, &query, info) : err, info);
}

/* Drops the generations of the view `name`, but the live one only if with_live is true. */
static rt_err postgres_drop_states(
	struct ps_sql *sql, const char *name, bool with_live, struct rt_errinfo *info)
{
	static const char *const states[] = {"kept", "building", "sealed", "live"};
	RT_TRY(catalog_begin(sql, info));
	RT_TRY(postgres_try_lock(sql, "SELECT pg_try_advisory_xact_lock($1)", name, info));
	for (size_t i = 0; i < (with_live ? 4u : 3u); i++) {
		RT_TRY(postgres_drop_state(sql, name, states[i], info));
	}
	return RT_OK;
}

static rt_err postgres_drop_old(struct ps_view *view, struct rt_errinfo *info)
{
	return ps_sql_end(
		view->sql, postgres_drop_states(view->sql, view->name, false, info), info);
}

static rt_err postgres_drop_slot(struct ps_view *view, const char *name, struct rt_errinfo *info)
{
	return ps_sql_end(view->sql, postgres_drop_states(view->sql, name, true, info), info);
}

/* ---- reading ---- */
static rt_err postgres_in_use(
	struct ps_view_reader *reader, uint32_t ttl_ms, bool *out, struct rt_errinfo *info)
{
	char text[256];
	int64_t count = 0;
	struct troupe_value values[] = {troupe_text(reader->instance), troupe_integer(ttl_ms)};
	snprintf(text, sizeof(text),
		"SELECT count(*) FROM troupe_instances WHERE name <> $1 AND abs(seen_ms - %s) <= "
		"$2",
		reader->sql->ops->now_ms);
	rt_err err = ps_sql_ask(reader->sql, text, values, 2, &count, info);
	*out = count > 0;
	return err;
}

static rt_err begin_reading(
	struct ps_view_reader *reader, uint32_t timeout_ms, struct rt_errinfo *info)
{
	return ps_sql_printf(reader->sql, info,
		"BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; "
		"SET LOCAL statement_timeout = %u; SET LOCAL search_path TO " SCHEMA,
		timeout_ms, reader->name, reader->generation);
}

/* Points the reader at the generation that is live within its snapshot. */
static rt_err postgres_follow(struct ps_view_reader *reader, struct rt_errinfo *info)
{
	int64_t live = 0;
	rt_err err = catalog_find(reader->sql, reader->name, "live", &live, info);
	reader->empty = err == RT_E_INVAL || (err == RT_OK && live == 0);
	if (reader->empty) {
		return rt_errinfo_set(info, RT_E_AGAIN, "the view has not been created yet");
	}
	if (err == RT_OK && (uint64_t)live != reader->generation) {
		reader->generation = (uint64_t)live;
		err = catalog_enter(reader->sql, reader->name, reader->generation, true, info);
	}
	return err;
}

static void postgres_release_reader(struct ps_view_reader *reader)
{
	if (reader->sql != NULL) {
		reader->sql->ops->rollback(reader->sql);
		ps_sql_close_if_lost(&reader->sql);
	}
}

static rt_err postgres_snapshot(
	struct ps_view_reader *reader, uint32_t timeout_ms, struct rt_errinfo *info)
{
	char purpose[PS_SLOT_NAME_MAX + 16];
	snprintf(purpose, sizeof(purpose), "troupe %s reader", reader->name);
	reader->empty = false;
	if (reader->sql == NULL) {
		RT_TRY(ps_postgres_connect(reader->url, purpose, &reader->sql, info));
	}
	rt_err err = begin_reading(reader, timeout_ms == 0 ? 1 : timeout_ms, info);
	if (err == RT_OK) {
		err = postgres_follow(reader, info);
	}
	if (err != RT_OK) {
		/* The connection may have died while idle. RT_E_AGAIN makes the caller retry on a
		 * new connection. */
		bool lost = reader->sql->lost;
		postgres_release_reader(reader);
		return lost ? RT_E_AGAIN : err;
	}
	return RT_OK;
}

const struct ps_view_backend ps_backend_postgres = {
	.dialect = PS_POSTGRES,
	.open = postgres_open_view,
	.build = postgres_build_view,
	.reopen = postgres_reopen,
	.close = postgres_close_view,
	.advance = postgres_advance,
	.check = postgres_check,
	.seal = postgres_seal,
	.swap = postgres_swap,
	.swap_back = postgres_swap_back,
	.sizes = postgres_sizes,
	.drop_old = postgres_drop_old,
	.drop_slot = postgres_drop_slot,
	.in_use = postgres_in_use,
	.snapshot = postgres_snapshot,
	.release = postgres_release_reader,
};
