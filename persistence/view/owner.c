/* owner.c - each cluster that shares a database has its own slot: a separate set of a view's
 * generations. This file names the slots, and stores and reads the text that says which cluster
 * owns a generation. */
#include <stdio.h>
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

/* Reads the stored owner into a malloc'd string, which is empty if none is stored. */
static rt_err owner_read(struct ps_sql *sql, char **out, struct rt_errinfo *info)
{
	RT_TRY(ps_meta_get(sql, "owner", out, info));
	*out = *out != NULL ? *out : RT_MUST(strdup(""));
	return RT_OK;
}

rt_err ps_view_owner_get(struct ps_view *view, char **out, struct rt_errinfo *info)
{
	*out = NULL;
	RT_TRY(ps_view_connect(view, info));
	return owner_read(view->sql, out, info);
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

/* ---- probing ---- */
static rt_err owner_probe_snapshot(struct ps_view_reader *reader, uint32_t ttl_ms,
	struct ps_view_probe *probe, struct rt_errinfo *info)
{
	/* Views created by early versions have no `mark` column, hence "SELECT *". PostgreSQL
	 * rejects such a prepared statement once its result columns change, and they may differ
	 * between slots. So the SQL comment names the slot, which gives each slot its own
	 * statement. */
	char query[PS_SLOT_NAME_MAX + 48];
	snprintf(query, sizeof(query), "SELECT * FROM troupe_offsets /* %s */", reader->name);
	uint64_t shards = 0;
	RT_TRY(ps_meta_get_u64(reader->sql, "shards", &shards, info));
	probe->shard_count = (uint32_t)shards;
	if (probe->shard_count == reader->shard_count) {
		RT_TRY(ps_meta_position(reader->sql, query, reader->shard_count, reader->instance,
			&probe->position, info));
	}
	RT_TRY(reader->backend->in_use(reader, ttl_ms, &probe->in_use, info));
	probe->generation = reader->generation;
	return owner_read(reader->sql, &probe->owner, info);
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
	} else if (err == RT_E_AGAIN && reader->lacks_file) {
		err = RT_E_CORRUPT;
	}
	reader->backend->release(reader);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "view of %s", reader->name);
}
