/* catalog_rows.c - loads and saves the node's copy of the catalog, and turns it into log records
 * for a recovery. */
#include "sharding/node/catalog_rows.h"

#include "persistence/key.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define PID AC_CATALOG_TYPE "|" AC_CATALOG_ID

/* With its NUL; then the sequence number as u64. Rows behind an empty one are of another past. */
static const char prefix[] = "catalog";

struct rows {
	struct rt_bytes *at; /* malloc'd, and each of them */
	size_t count, cap;
};

static bool catalog_rows_take(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	struct rows *rows = arg;
	if (key.size != sizeof(prefix) + 8 || value.size == 0 ||
		ps_get_u64(key.data + sizeof(prefix)) != rows->count + 1) {
		return false;
	}
	RT_ARRAY_GROW(rows->at, rows->cap, rows->count + 1);
	rows->at[rows->count++] = rt_bytes_of(
		memcpy(RT_MUST(malloc(value.size)), value.data, value.size), value.size);
	return true;
}

static rt_err catalog_rows_scan(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	struct rows rows = {0};
	rt_err err = ps_store_meta_scan(
		store, rt_bytes_of(prefix, sizeof(prefix)), catalog_rows_take, &rows, info);
	if (err == RT_OK) {
		ac_catalog_load(registry, rows.at, rows.count);
	}
	while (rows.count > 0) {
		rt_bytes_free(rows.at[--rows.count]);
	}
	free(rows.at);
	return err;
}

rt_err sh_catalog_rows_load(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	RT_TRY(catalog_rows_scan(store, registry, info));
	ac_catalog_save(registry, NULL, NULL);
	return RT_OK;
}

static void catalog_rows_keep(void *arg, uint64_t seq, struct rt_bytes entry)
{
	uint8_t key[sizeof(prefix) + 8];
	memcpy(key, prefix, sizeof(prefix));
	ps_put_u64(key + sizeof(prefix), seq);
	sh_region_put_meta(arg, rt_bytes_of(key, sizeof(key)), entry);
}

void sh_catalog_rows_save(struct sh_region *region, const struct ac_registry *registry)
{
	ac_catalog_save(registry, catalog_rows_keep, region);
}

/* A record that differs from its row was never committed, nor are those behind it. */
static bool catalog_rows_take_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	bool entry = ps_record_decode(bytes, &record) == RT_OK &&
		     rt_bytes_equal(record.pid, rt_bytes_str(PID)) &&
		     ps_record_next_event(&record.events, &event);
	return !entry || ac_catalog_take(arg, record.first_seq, event.payload);
}

static void catalog_rows_add_record(void *arg, uint64_t seq, struct rt_bytes entry)
{
	struct sh_catalog_records *records = arg;
	const struct ps_event_out event = {
		.manifest = rt_bytes_str(AC_CATALOG_EVENT), .version = 1, .payload = entry};
	const struct ps_record record = {.term = records->term,
		.kind = PS_KIND_COMMAND,
		.time_ms = rt_clock_wall_ms(),
		.pid = rt_bytes_str(PID),
		.first_seq = seq,
		.event_count = 1};
	if (entry.size > 0) {
		size_t size = ps_record_size(&record, &event);
		uint8_t *bytes = RT_MUST(malloc(size));
		ps_record_encode(bytes, &record, &event);
		RT_ARRAY_GROW(records->at, records->cap, records->count + 1);
		records->at[records->count++] = rt_bytes_of(bytes, size);
	}
}

rt_err sh_catalog_rows_records(
	struct ps_store *store, struct sh_catalog_records *records, struct rt_errinfo *info)
{
	struct ac_registry *registry = ac_registry_new();
	uint32_t meta = ps_store_shard_count(store);
	uint64_t first = ps_store_first_offset(store, meta),
		 last = ps_store_last_offset(store, meta);
	rt_err err = catalog_rows_scan(store, registry, info);
	if (err == RT_OK && last > 0 && first <= last) {
		err = ps_store_read(
			store, meta, first, last, catalog_rows_take_record, registry, info);
	}
	if (err == RT_OK) {
		ac_catalog_save(registry, catalog_rows_add_record, records);
	}
	ac_registry_free(registry);
	return err;
}
