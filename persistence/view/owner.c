/* owner.c - names slots, and stores and probes the owner of the generation in each. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "runtime/base/assert.h"

#define PROBE_MS 10000u

void ps_view_slot_name(char out[PS_SLOT_NAME_MAX], const char *projection, uint32_t slot)
{
	if (slot == 0) {
		snprintf(out, PS_SLOT_NAME_MAX, "%s", projection);
	} else {
		snprintf(out, PS_SLOT_NAME_MAX, "%s@%u", projection, slot);
	}
}

static bool owner_take_text(void *arg, const struct ps_view_row *row)
{
	*(char **)arg = RT_MUST(strndup(row->values[0].bytes.data, row->values[0].bytes.size));
	return false;
}

/* A row of troupe_view, malloc'd: "" if it is missing, NULL on an error. */
static rt_err owner_read(struct ps_sql *sql, const char *name, char **out, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(name)};
	struct ps_sql_query query = {.text = "SELECT value FROM troupe_view WHERE name = $1",
		.parameters = values,
		.count = 1,
		.each = owner_take_text,
		.arg = out};
	*out = NULL;
	rt_err err = ps_sql_run(sql, &query, info);
	if (err != RT_OK) {
		free(*out);
		*out = NULL;
	} else if (*out == NULL) {
		*out = RT_MUST(strdup(""));
	}
	return err;
}

rt_err ps_view_owner_get(struct ps_view *view, char **out, struct rt_errinfo *info)
{
	*out = NULL;
	RT_TRY(ps_view_connect(view, info));
	return owner_read(view->sql, "owner", out, info);
}

rt_err ps_view_owner_put(
	struct ps_view *view, const char *expected, const char *owner, struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(owner),
		troupe_text(expected != NULL ? expected : ""), troupe_integer(expected == NULL)};
	struct ps_sql_query query = {
		.text = "INSERT INTO troupe_view (name, value) VALUES ('owner', $1) "
			"ON CONFLICT (name) DO UPDATE SET value = excluded.value "
			"WHERE troupe_view.value = $2 OR $3 = 1",
		.parameters = values,
		.count = 3};
	RT_ASSERT(!view->begun);
	RT_TRY(ps_view_connect(view, info));
	RT_TRY(ps_sql_run(view->sql, &query, info));
	return query.changed == 1
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_FENCED, "another instance has claimed the view");
}

/* ---- the position of a snapshot ---- */
struct position_rows {
	const struct ps_view_reader *reader;
	const struct ps_view_position *into;
	uint32_t seen;
};

/* The columns are shard, pos, owner and, but in the oldest views, mark. */
static bool owner_take_shard(void *arg, const struct ps_view_row *row)
{
	struct position_rows *rows = arg;
	const struct ps_view_position *into = rows->into;
	const struct troupe_value *values = row->values;
	uint64_t shard = (uint64_t)values[0].integer, offset = (uint64_t)values[1].integer;
	if (shard >= rows->reader->shard_count) {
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
		into->mine[shard] =
			values[2].type != TROUPE_NULL &&
			rt_bytes_equal(rt_bytes_of(values[2].bytes.data, values[2].bytes.size),
				rt_bytes_str(rows->reader->instance));
	}
	return true;
}

rt_err ps_view_read_position(struct ps_view_reader *reader, bool any_layout,
	const struct ps_view_position *position, struct rt_errinfo *info)
{
	struct position_rows rows = {.reader = reader, .into = position};
	/* PostgreSQL refuses a prepared "SELECT *" once its columns change, as from slot to slot. */
	char text[PS_SLOT_NAME_MAX + 48] = "SELECT shard, pos, owner, mark FROM troupe_offsets";
	if (any_layout) {
		snprintf(text, sizeof(text), "SELECT * FROM troupe_offsets /* %s */", reader->name);
	}
	struct ps_sql_query query = {.text = text, .each = owner_take_shard, .arg = &rows};
	RT_TRY(ps_sql_run(reader->sql, &query, info));
	return rows.seen == reader->shard_count
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT, "offsets of %u shards, %u are wanted",
				 rows.seen, reader->shard_count);
}

/* ---- probing ---- */
static rt_err owner_probe_snapshot(struct ps_view_reader *reader, uint32_t ttl_ms,
	struct ps_view_probe *probe, struct rt_errinfo *info)
{
	char *shards = NULL;
	RT_TRY(owner_read(reader->sql, "shards", &shards, info));
	probe->shard_count = (uint32_t)strtoul(shards, NULL, 10);
	free(shards);
	if (probe->shard_count == reader->shard_count) {
		RT_TRY(ps_view_read_position(reader, true, &probe->position, info));
	}
	RT_TRY(reader->backend->in_use(reader, ttl_ms, &probe->in_use, info));
	probe->generation = reader->generation;
	return owner_read(reader->sql, "owner", &probe->owner, info);
}

rt_err ps_view_probe(struct ps_view_reader *reader, uint32_t ttl_ms, struct ps_view_probe *probe,
	struct rt_errinfo *info)
{
	*probe = (struct ps_view_probe){.position = probe->position};
	rt_err err = reader->backend->snapshot(reader, PROBE_MS, info);
	if (err == RT_OK) {
		err = owner_probe_snapshot(reader, ttl_ms, probe, info);
	} else if (err == RT_E_AGAIN && reader->empty) {
		err = RT_OK;
	}
	reader->backend->release(reader);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "view of %s", reader->name);
}
