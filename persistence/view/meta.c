/* meta.c - creates, checks and migrates a generation's tables, and reads its offsets. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"

static const char meta_tables[] =
	"CREATE TABLE troupe_view (name {text} PRIMARY KEY, value {text} NOT NULL) {strict};\n"
	"CREATE TABLE troupe_offsets (shard {integer} PRIMARY KEY, pos {integer} NOT NULL,"
	" owner {text}, mark {integer} NOT NULL DEFAULT 0) {strict};\n"
	"CREATE TABLE troupe_instances (name {text} PRIMARY KEY, seen_ms {integer} NOT NULL)"
	" {strict};\n"
	"CREATE TABLE troupe_settings (name {text} PRIMARY KEY, value {text} NOT NULL) {strict};\n"
	"CREATE TABLE troupe_parked (shard {integer}, pos {integer}, idx {integer},"
	" type {text} NOT NULL, id {text} NOT NULL, seq {integer} NOT NULL,"
	" manifest {text} NOT NULL, version {integer} NOT NULL, time_ms {integer} NOT NULL,"
	" payload {blob}, error {text} NOT NULL, attempts {integer} NOT NULL,"
	" parked_ms {integer} NOT NULL, PRIMARY KEY (shard, pos, idx)) {strict};\n";

rt_err ps_meta_set(struct ps_sql *sql, const char *name, const char *value, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(name), troupe_text(value)};
	return ps_sql_change(sql,
		"INSERT INTO troupe_view (name, value) VALUES ($1, $2) "
		"ON CONFLICT (name) DO UPDATE SET value = excluded.value",
		values, 2, info);
}

static rt_err put_number(
	struct ps_sql *sql, const char *name, uint64_t number, struct rt_errinfo *info)
{
	char text[24];
	snprintf(text, sizeof(text), "%llu", (unsigned long long)number);
	return ps_meta_set(sql, name, text, info);
}

static rt_err put_version(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(ps_meta_set(view->sql, "tables", view->schema.declaration, info));
	return put_number(view->sql, "version", view->projection->version, info);
}

/* Runs statements in which {integer} and the like are replaced by the database's type names. */
static rt_err meta_script(struct ps_view *view, const char *text, struct rt_errinfo *info)
{
	char *expanded = ps_schema_expand(view->schema.dialect, text);
	rt_err err = ps_sql_script(view->sql, expanded, info);
	free(expanded);
	return err;
}

rt_err ps_meta_get(struct ps_sql *sql, const char *name, char **out, struct rt_errinfo *info)
{
	return ps_sql_ask_text(
		sql, "SELECT value FROM troupe_view WHERE name = $1", name, out, info);
}

rt_err ps_meta_get_u64(struct ps_sql *sql, const char *name, uint64_t *out, struct rt_errinfo *info)
{
	char *text = NULL;
	RT_TRY(ps_meta_get(sql, name, &text, info));
	*out = text == NULL ? 0 : strtoull(text, NULL, 10);
	free(text);
	return RT_OK;
}

rt_err ps_meta_create(struct ps_view *view, struct rt_errinfo *info)
{
	struct ps_sql *sql = view->sql;
	bool building = view->phase == PS_PHASE_BUILDING;
	RT_TRY(meta_script(view, meta_tables, info));
	/* A rebuild creates its indexes only when its tables are filled (at the seal), which is
	 * faster than updating them row by row. */
	RT_TRY(ps_sql_script(sql, building ? view->schema.create : view->schema.declaration, info));
	RT_TRY(ps_meta_set(sql, "projection", view->projection->name, info));
	RT_TRY(put_number(sql, "shards", view->shard_count, info));
	view->created_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	RT_TRY(put_number(sql, "created_ms", view->created_ms, info));
	RT_TRY(put_version(view, info));
	for (uint32_t i = 0; i < view->shard_count; i++) {
		struct troupe_value values[] = {
			troupe_integer(i), troupe_text(building ? view->instance : NULL)};
		RT_TRY(ps_sql_change(sql,
			"INSERT INTO troupe_offsets (shard, pos, owner) VALUES ($1, 0, $2)", values,
			2, info));
	}
	if (building) {
		ps_write_set_watch(&view->tx.write_set);
	}
	return RT_OK;
}

/* ---- opening an existing generation ---- */
static bool find_mark(void *arg, const struct ps_view_row *row)
{
	for (size_t i = 0; i < row->count; i++) {
		*(bool *)arg = *(bool *)arg || strcmp(row->names[i], "mark") == 0;
	}
	return false;
}

/* Adds the column `mark` to a view from an older version. A history mark tells apart logs that have
 * diverged after a restore (proto/position.h). */
static rt_err add_marks(struct ps_view *view, struct rt_errinfo *info)
{
	bool there = false;
	RT_TRY(ps_sql_each(view->sql, "SELECT * FROM troupe_offsets WHERE shard = 0", find_mark,
		&there, info));
	if (there) {
		return RT_OK;
	}
	return meta_script(view,
		"ALTER TABLE troupe_offsets ADD COLUMN mark {integer} NOT NULL DEFAULT 0", info);
}

struct meta {
	char *projection, *tables;
	uint32_t version, shards;
};

static void meta_done(struct meta *meta)
{
	free(meta->projection);
	free(meta->tables);
}

static rt_err read_meta(struct ps_sql *sql, struct meta *out, struct rt_errinfo *info)
{
	uint64_t version = 0, shards = 0;
	*out = (struct meta){0};
	RT_TRY(ps_meta_get(sql, "projection", &out->projection, info));
	RT_TRY(ps_meta_get(sql, "tables", &out->tables, info));
	RT_TRY(ps_meta_get_u64(sql, "version", &version, info));
	RT_TRY(ps_meta_get_u64(sql, "shards", &shards, info));
	out->version = (uint32_t)version;
	out->shards = (uint32_t)shards;
	if (out->projection == NULL || out->tables == NULL || out->version == 0) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the view is damaged: its metadata table troupe_view lacks required rows");
	}
	return RT_OK;
}

rt_err ps_meta_same(struct ps_view *view, bool *out, struct rt_errinfo *info)
{
	struct meta meta;
	rt_err err = read_meta(view->sql, &meta, info);
	*out = err == RT_OK && meta.version == view->projection->version &&
	       meta.shards == view->shard_count &&
	       strcmp(meta.tables, view->schema.declaration) == 0 &&
	       strcmp(meta.projection, view->projection->name) == 0;
	meta_done(&meta);
	return err;
}

static rt_err check_place(
	const struct ps_view *view, const struct meta *meta, struct rt_errinfo *info)
{
	if (strcmp(meta->projection, view->projection->name) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the stored tables belong to another projection, %s", meta->projection);
	}
	if (meta->shards != view->shard_count) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the view has offsets of %u shards, but this store has %u shards, so the "
			"view belongs to another store; remove the view, or keep views elsewhere",
			meta->shards, view->shard_count);
	}
	if (meta->version == view->projection->version &&
		strcmp(meta->tables, view->schema.declaration) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the declared tables differ from those that version %u was created with; "
			"increase the projection's version when its tables change",
			meta->version);
	}
	return RT_OK;
}

static const struct troupe_migration *migration_to(const struct ps_view *view, uint32_t version)
{
	const struct troupe_migration *at = view->projection->migrations;
	for (; at != NULL && at->version != 0; at++) {
		if (at->version == version) {
			return at;
		}
	}
	return NULL;
}

static bool can_migrate(const struct ps_view *view, uint32_t version)
{
	while (version < view->projection->version && migration_to(view, version + 1) != NULL) {
		version++;
	}
	return version == view->projection->version;
}

/* Checks that the migrations have produced all declared tables and columns. */
static rt_err meta_probe(struct ps_view *view, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	for (uint32_t i = 0; i < view->schema.table_count && err == RT_OK; i++) {
		err = ps_sql_change(view->sql, view->schema.tables[i].probe, NULL, 0, info);
	}
	return err == RT_OK ? RT_OK
			    : rt_errinfo_wrap(info, err,
				      "a declared table or column is missing after the migrations "
				      "to version %u",
				      view->projection->version);
}

static rt_err meta_migrate(struct ps_view *view, uint32_t version, struct rt_errinfo *info)
{
	while (version < view->projection->version) {
		version++;
		rt_err err = meta_script(view, migration_to(view, version)->sql, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "migration to version %u", version);
		}
	}
	RT_TRY(meta_probe(view, info));
	return put_version(view, info);
}

static rt_err meta_adopt(struct ps_view *view, struct meta *meta, struct rt_errinfo *info)
{
	uint32_t wanted = view->projection->version;
	RT_TRY(ps_sql_begin_locked(view->sql, info));
	RT_TRY(read_meta(view->sql, meta, info));
	RT_TRY(check_place(view, meta, info));
	RT_TRY(add_marks(view, info));
	RT_TRY(ps_meta_get_u64(view->sql, "created_ms", &view->created_ms, info));
	view->state = meta->version > wanted ? PS_VIEW_NEWER : PS_VIEW_READY;
	if (meta->version < wanted) {
		if (can_migrate(view, meta->version)) {
			return meta_migrate(view, meta->version, info);
		}
		view->state = PS_VIEW_OLDER;
	}
	return RT_OK;
}

rt_err ps_meta_adopt(struct ps_view *view, struct rt_errinfo *info)
{
	struct meta meta = {0};
	rt_err err = ps_sql_end(view->sql, meta_adopt(view, &meta, info), info);
	meta_done(&meta);
	return err == RT_OK ? RT_OK
			    : rt_errinfo_wrap(info, err, "view of %s", view->projection->name);
}

rt_err ps_meta_own(struct ps_view *view, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(view->instance)};
	RT_TRY(add_marks(view, info));
	return ps_sql_change(view->sql, "UPDATE troupe_offsets SET owner = $1", values, 1, info);
}

/* ---- offsets ---- */
struct position_rows {
	const struct ps_view_position *into;
	const char *instance;
	uint32_t shard_count, seen;
};

static bool meta_take_shard(void *arg, const struct ps_view_row *row)
{
	struct position_rows *rows = arg;
	const struct ps_view_position *into = rows->into;
	const struct troupe_value *values = row->values;
	uint64_t shard = (uint64_t)values[0].integer, offset = (uint64_t)values[1].integer;
	if (shard >= rows->shard_count) {
		return true;
	}
	rows->seen++;
	if (into->offsets != NULL) {
		into->offsets[shard] = offset;
	}
	if (into->marks != NULL) {
		into->marks[shard] = row->count > 3 ? ps_meta_unmark(offset, values[3].integer) : 0;
	}
	if (into->mine != NULL) {
		into->mine[shard] = ps_sql_text_is(&values[2], rows->instance);
	}
	return true;
}

rt_err ps_meta_position(struct ps_sql *sql, const char *query, uint32_t shard_count,
	const char *instance, const struct ps_view_position *out, struct rt_errinfo *info)
{
	struct position_rows rows = {.into = out, .instance = instance, .shard_count = shard_count};
	RT_TRY(ps_sql_each(sql, query, meta_take_shard, &rows, info));
	if (rows.seen != shard_count) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the table troupe_offsets has rows for %u shards, expected %u", rows.seen,
			shard_count);
	}
	return RT_OK;
}

static rt_err meta_offsets(const struct ps_view *view, struct ps_sql *sql, const char *query,
	uint64_t *offsets, struct rt_errinfo *info)
{
	return ps_meta_position(sql, query, view->shard_count, NULL,
		&(struct ps_view_position){.offsets = offsets}, info);
}

rt_err ps_meta_compare(struct ps_view *view, struct ps_sql *live_sql, const char *live_query,
	struct rt_errinfo *info)
{
	uint64_t *live = RT_MUST(calloc(2 * (size_t)view->shard_count, sizeof(*live)));
	uint64_t *next = live + view->shard_count;
	rt_err err = meta_offsets(view, live_sql, live_query, live, info);
	if (err == RT_OK) {
		err = meta_offsets(view, view->sql, PS_SELECT_OFFSETS, next, info);
	}
	for (uint32_t i = 0; err == RT_OK && i < view->shard_count; i++) {
		if (next[i] < live[i]) {
			err = rt_errinfo_set(info, RT_E_AGAIN,
				"cannot swap yet: shard %u of the new generation is at %llu, "
				"behind the live generation's offset %llu",
				i, (unsigned long long)next[i], (unsigned long long)live[i]);
		}
	}
	free(live);
	return err;
}

rt_err ps_view_offsets(struct ps_view *view, uint64_t *offsets, struct rt_errinfo *info)
{
	RT_TRY(ps_view_connect(view, info));
	return meta_offsets(view, view->sql, PS_SELECT_OFFSETS, offsets, info);
}

rt_err ps_view_marks(struct ps_view *view, uint32_t *marks, struct rt_errinfo *info)
{
	RT_TRY(ps_view_connect(view, info));
	return ps_meta_position(view->sql, PS_SELECT_POSITION, view->shard_count, NULL,
		&(struct ps_view_position){.marks = marks}, info);
}
