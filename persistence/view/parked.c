/* parked.c - stores a generation's parked events (dead letters) and settings. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define SETTINGS_MAX 64u /* for each generation; only a handful exist */

rt_err ps_view_park(
	struct ps_view *view, const struct ps_view_parked *parked, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_integer(parked->shard),
		troupe_integer((int64_t)parked->offset), troupe_integer(parked->index),
		troupe_text(parked->type), troupe_text(parked->id),
		troupe_integer((int64_t)parked->seq), troupe_text(parked->manifest),
		troupe_integer(parked->version), troupe_integer((int64_t)parked->time_ms),
		troupe_bytes(TROUPE_BLOB, parked->payload, parked->payload_size),
		troupe_text(parked->error), troupe_integer(parked->attempts),
		troupe_integer((
			int64_t)(parked->parked_ms != 0 ? parked->parked_ms : rt_clock_wall_ms()))};
	struct ps_sql_query query = {
		.text = "INSERT INTO troupe_parked (shard, pos, idx, type, id, seq, manifest, "
			"version, time_ms, payload, error, attempts, parked_ms) VALUES "
			"($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13) "
			"ON CONFLICT (shard, pos, idx) DO UPDATE SET error = excluded.error, "
			"attempts = excluded.attempts, parked_ms = excluded.parked_ms",
		.parameters = values,
		.count = sizeof(values) / sizeof(values[0])};
	RT_TRY(ps_view_enter(view, info));
	return ps_view_classify_error(view, ps_sql_run(view->sql, &query, info));
}

rt_err ps_view_unpark(struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t index)
{
	struct troupe_value values[] = {
		troupe_integer(shard), troupe_integer((int64_t)offset), troupe_integer(index)};
	RT_TRY(ps_view_enter(view, NULL));
	return ps_sql_change(view->sql,
		"DELETE FROM troupe_parked WHERE shard = $1 AND pos = $2 AND idx = $3", values, 3,
		NULL);
}

rt_err ps_view_forget(struct ps_view *view, const char *type, const char *id, uint64_t seq,
	struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(type), troupe_text(id),
		troupe_integer((int64_t)seq), troupe_integer(seq != 0 ? (int64_t)seq : INT64_MAX),
		troupe_text(TROUPE_DELETED), troupe_text(TROUPE_CHANGED)};
	RT_TRY(ps_view_enter(view, info));
	view->forgets = true;
	return ps_sql_change(view->sql,
		"DELETE FROM troupe_parked WHERE type = $1 AND id = $2 AND seq >= $3 AND seq <= $4 "
		"AND manifest NOT IN ($5, $6)",
		values, 6, info);
}

rt_err ps_view_note_skipped(struct ps_view *view, struct rt_errinfo *info)
{
	RT_TRY(ps_view_enter(view, info));
	return ps_view_classify_error(view, ps_meta_set(view->sql, PS_META_SKIPPED, "1", info));
}

rt_err ps_view_has_skipped(struct ps_view *view, bool *out, struct rt_errinfo *info)
{
	uint64_t value = 0;
	RT_TRY(ps_view_connect(view, info));
	RT_TRY(ps_meta_get_u64(view->sql, PS_META_SKIPPED, &value, info));
	*out = value != 0;
	return RT_OK;
}

struct parked_each {
	bool (*each)(void *arg, const struct ps_view_parked *parked);
	void *arg;
};

static bool give_parked(void *arg, const struct ps_view_row *row)
{
	const struct parked_each *to = arg;
	const struct troupe_value *v = row->values;
	char *type = ps_sql_string(&v[3]);
	char *id = ps_sql_string(&v[4]);
	char *manifest = ps_sql_string(&v[6]);
	char *error = ps_sql_string(&v[10]);
	struct ps_view_parked parked = {.shard = (uint32_t)v[0].integer,
		.offset = (uint64_t)v[1].integer,
		.index = (uint32_t)v[2].integer,
		.type = type,
		.id = id,
		.seq = (uint64_t)v[5].integer,
		.manifest = manifest,
		.version = (uint32_t)v[7].integer,
		.time_ms = (uint64_t)v[8].integer,
		.payload = v[9].bytes.data,
		.payload_size = v[9].bytes.size,
		.error = error,
		.attempts = (uint32_t)v[11].integer,
		.parked_ms = (uint64_t)v[12].integer};
	bool more = to->each(to->arg, &parked);
	free(type);
	free(id);
	free(manifest);
	free(error);
	return more;
}

rt_err ps_view_parked_each(struct ps_view *view,
	bool (*each)(void *arg, const struct ps_view_parked *parked), void *arg,
	struct rt_errinfo *info)
{
	struct parked_each to = {each, arg};
	RT_TRY(ps_view_connect(view, info));
	return ps_sql_each(view->sql,
		"SELECT shard, pos, idx, type, id, seq, manifest, version, time_ms, "
		"payload, error, attempts, parked_ms FROM troupe_parked ORDER BY shard, pos, idx",
		give_parked, &to, info);
}

/* ---- settings ---- */

/* The settings that describe one generation, and so stay with it. When a rebuilt generation is
 * swapped in, it gets a copy of all other settings. */
#define STAYS "'gone', 'hold', 'rebuild'"

static bool parked_stays(const char *name)
{
	return strcmp(name, "gone") == 0 || strcmp(name, "hold") == 0 ||
	       strcmp(name, "rebuild") == 0;
}

rt_err ps_view_setting_put(
	struct ps_view *view, const char *name, const char *value, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(name), troupe_text(value)};
	struct ps_sql_query query = {
		.text = value == NULL ? "DELETE FROM troupe_settings WHERE name = $1"
				      : "INSERT INTO troupe_settings (name, value) VALUES ($1, $2) "
					"ON CONFLICT (name) DO UPDATE SET value = excluded.value",
		.parameters = values,
		.count = value == NULL ? 1 : 2};
	RT_ASSERT(!view->begun);
	RT_TRY(ps_view_connect(view, info));
	RT_TRY(ps_sql_script(view->sql, view->sql->ops->begin, info));
	rt_err err = ps_sql_run(view->sql, &query, info);
	/* Check that the generation is still live only after the write. The write may have been
	 * blocked by a swap of generations, which copied the settings without this change. */
	if (err == RT_OK && !parked_stays(name)) {
		err = view->backend->check(view, info);
	}
	return ps_sql_end(view->sql, err, info);
}

#define CARRIED "WHERE name NOT IN (" STAYS ")"

struct settings {
	char *names[SETTINGS_MAX], *values[SETTINGS_MAX];
	size_t count;
};

static bool take_setting(void *arg, const struct ps_view_row *row)
{
	struct settings *settings = arg;
	settings->names[settings->count] = ps_sql_string(&row->values[0]);
	settings->values[settings->count++] = ps_sql_string(&row->values[1]);
	return settings->count < SETTINGS_MAX;
}

static rt_err put_settings(struct ps_sql *sql, const char *schema, const struct settings *settings,
	struct rt_errinfo *info)
{
	char text[192];
	RT_TRY(ps_sql_printf(sql, info, "DELETE FROM %stroupe_settings " CARRIED, schema));
	snprintf(text, sizeof(text), "INSERT INTO %stroupe_settings (name, value) VALUES ($1, $2)",
		schema);
	for (size_t i = 0; i < settings->count; i++) {
		struct troupe_value values[] = {
			troupe_text(settings->names[i]), troupe_text(settings->values[i])};
		RT_TRY(ps_sql_change(sql, text, values, 2, info));
	}
	return RT_OK;
}

rt_err ps_meta_carry(const struct ps_settings_place *from, const struct ps_settings_place *to,
	struct rt_errinfo *info)
{
	char text[192];
	struct settings settings = {.count = 0};
	snprintf(text, sizeof(text), "SELECT name, value FROM %stroupe_settings " CARRIED,
		from->schema);
	rt_err err = ps_sql_each(from->sql, text, take_setting, &settings, info);
	if (err == RT_OK) {
		err = put_settings(to->sql, to->schema, &settings, info);
	}
	for (size_t i = 0; i < settings.count; i++) {
		free(settings.names[i]);
		free(settings.values[i]);
	}
	return err;
}

rt_err ps_view_setting_get(
	struct ps_view *view, const char *name, char **out, struct rt_errinfo *info)
{
	RT_TRY(ps_view_connect(view, info));
	return ps_sql_ask_text(
		view->sql, "SELECT value FROM troupe_settings WHERE name = $1", name, out, info);
}
