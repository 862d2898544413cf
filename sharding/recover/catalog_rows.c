/* catalog_rows.c - loads and saves the node's copy of the catalog, and turns it into log records
 * for a recovery. */
#include "sharding/recover/catalog_rows.h"

#include "actors/catalog/example_names.h"
#include "persistence/key.h"
#include "proto/pack.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"

#define PID AC_CATALOG_TYPE "|" AC_CATALOG_ID

/* A row's key is this prefix with its NUL, then the catalog entry's sequence number as a u64. A row
 * with an empty value ends the catalog: any later rows are left over from a discarded history. */
static const char prefix[] = "catalog";

static bool catalog_rows_take(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	struct rt_byte_list *rows = arg;
	if (key.size != sizeof(prefix) + 8 || value.size == 0 ||
		ps_get_u64(key.data + sizeof(prefix)) != rows->count + 1) {
		return false;
	}
	rt_byte_list_add(rows, rt_bytes_dup(value));
	return true;
}

static rt_err catalog_rows_scan(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	struct rt_byte_list rows = {0};
	rt_err err = ps_store_meta_scan(
		store, rt_bytes_of(prefix, sizeof(prefix)), catalog_rows_take, &rows, info);
	if (err == RT_OK) {
		ac_catalog_load(registry, rows.at, rows.count);
	}
	rt_byte_list_done(&rows);
	return err;
}

rt_err sh_catalog_rows_load(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	RT_TRY(catalog_rows_scan(store, registry, info));
	ac_catalog_save(registry, NULL, NULL);
	return RT_OK;
}

static struct rt_bytes catalog_rows_key(uint8_t key[sizeof(prefix) + 8], uint64_t seq)
{
	memcpy(key, prefix, sizeof(prefix));
	ps_put_u64(key + sizeof(prefix), seq);
	return rt_bytes_of(key, sizeof(prefix) + 8);
}

static void catalog_rows_keep(void *arg, uint64_t seq, struct rt_bytes entry)
{
	uint8_t key[sizeof(prefix) + 8];
	sh_region_put_meta(arg, catalog_rows_key(key, seq), entry);
}

void sh_catalog_rows_save(struct sh_region *region, const struct ac_registry *registry)
{
	ac_catalog_save(registry, catalog_rows_keep, region);
}

/* Adds the catalog entry in a record of the meta group's log to this node's catalog. Returns false,
 * to stop reading, if the node has stored a different entry with that number: the record was then
 * never committed, nor were the records after it. */
static bool catalog_rows_take_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	bool entry = ps_record_decode(bytes, &record) == RT_OK && rt_bytes_is(record.pid, PID) &&
		     ps_record_next_event(&record.events, &event);
	return !entry || ac_catalog_take(arg, record.first_seq, event.payload);
}

struct catalog_recovery {
	struct ps_store *store;
	struct sh_meta_log *log;
	struct rt_errinfo *info;
	uint64_t rows; /* number of catalog entries that the store already has as metadata rows */
	rt_err err;
};

static void catalog_rows_add_record(void *arg, uint64_t seq, struct rt_bytes entry)
{
	struct catalog_recovery *to = arg;
	uint8_t key[sizeof(prefix) + 8];
	const struct ps_meta_row row = {catalog_rows_key(key, seq), entry};
	if (to->err == RT_OK && seq > to->rows + (entry.size == 0)) {
		to->err = ps_store_append(to->store, NULL, 0, &row, 1, to->info);
	}
	if (entry.size > 0) {
		sh_meta_log_add_event(to->log, PID, seq, AC_CATALOG_EVENT, entry);
	}
}

/* The key prefix of the metadata rows in which a shard stores how many catalog entries a node must
 * know to read its records (actors/entity/catalog_mark.c). The key has three more bytes if the
 * number comes from a fence record, which stops a built-in example from writing because a worker is
 * taking over its type name (example_names.h). */
static const char mark_prefix[] = "catalog-mark";

struct catalog_marks {
	uint64_t highest;
	bool has_fence;
};

static bool catalog_rows_take_mark(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	struct catalog_marks *marks = arg;
	const uint64_t mark = value.size == sizeof(mark) ? ps_get_u64(value.data) : 0;
	marks->highest = mark > marks->highest ? mark : marks->highest;
	marks->has_fence = marks->has_fence || key.size == sizeof(mark_prefix) + 3;
	return true;
}

/* Turns all built-in examples off if two things hold: some shard has a fence record, which shows
 * that a worker has begun to take over an example's type name; and the shards' records need catalog
 * entries that this node lacks. The worker may have written events under that name, and without
 * those entries the name is unknown. */
static rt_err catalog_rows_end_examples(
	struct ps_store *store, const struct ac_registry *registry, struct rt_errinfo *info)
{
	struct catalog_marks marks = {0};
	const uint64_t count = ac_catalog_count(registry);
	RT_TRY(ps_store_meta_scan(store, rt_bytes_of(mark_prefix, sizeof(mark_prefix)),
		catalog_rows_take_mark, &marks, info));
	if (marks.has_fence && marks.highest > count) {
		Troupe__Work__Type all = TROUPE__WORK__TYPE__INIT;
		Troupe__Work__CatalogEntry entry = TROUPE__WORK__CATALOG_ENTRY__INIT;
		entry.example = AC_EXAMPLE_TAKEN;
		all.catalog = &entry;
		const struct rt_bytes packed = pr_pack(&all.base);
		(void)ac_catalog_take(registry, count + 1, packed);
		rt_bytes_free(packed);
		rt_log(RT_LOG_WARN, "recover",
			"a worker may have taken an example's type name, and this node's catalog "
			"is incomplete: the built-in examples are off in the new cluster");
	}
	return RT_OK;
}

rt_err sh_catalog_rows_records(
	struct ps_store *store, struct sh_meta_log *log, struct rt_errinfo *info)
{
	struct ac_registry *registry = ac_registry_new();
	rt_err err = catalog_rows_scan(store, registry, info);
	struct catalog_recovery to = {store, log, info, ac_catalog_count(registry), RT_OK};
	if (err == RT_OK) {
		err = sh_meta_log_read(store, catalog_rows_take_record, registry, info);
	}
	err = err == RT_OK ? catalog_rows_end_examples(store, registry, info) : err;
	if (err == RT_OK) {
		ac_catalog_save(registry, catalog_rows_add_record, &to);
		err = to.err;
	}
	ac_registry_free(registry);
	return err;
}
