/*
 * iter.c - iterators over a column family, and their handling of range deletions.
 *
 * A RocksDB 7.8 iterator that honours range deletions loses the error of reading a level's next
 * file, and then skips that level's rows. So the main iterator ignores range deletions. In a shard
 * that may have some, a second iterator, `judge`, seeks to each row to check that it is not
 * deleted. A seek to a row that exists hides no error.
 */
#include <stdio.h>

#include "persistence/db.h"
#include "runtime/base/assert.h"

/* RocksDB's bottom level, whose files hold no rows that a range deletion covers */
#define LAST_LEVEL 6

typedef void iter_step_fn(rocksdb_iterator_t *it);

/* ---- range deletions ---- */

static bool iter_level_has_deletions(const struct ps_store *store, int family, int level)
{
	char name[64];
	/* A lenient store assumes deletions, because RocksDB may abort on a truncated file. */
	if (store->is_lenient) {
		return true;
	}
	snprintf(name, sizeof(name), "rocksdb.aggregated-table-properties-at-level%d", level);
	char *text = rocksdb_property_value_cf(store->rocks.db, store->rocks.family[family], name);
	const bool has_some = text == NULL || strstr(text, "# range deletions=0;") == NULL;
	rocksdb_free(text);
	return has_some;
}

void ps_iter_find_deletions(struct ps_store *store)
{
	uint8_t families = 0;
	for (int family = 0; family < PS_FAMILIES; family++) {
		for (int level = 0; level < LAST_LEVEL; level++) {
			families |= iter_level_has_deletions(store, family, level) << family;
		}
	}
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		store->shards[shard].has_deletions = families;
	}
}

rt_err ps_iter_delete_range(struct ps_store *store, enum ps_family family, struct rt_bytes low,
	struct rt_bytes high, struct rt_errinfo *info)
{
	struct ps_iter iter;
	ps_iter_init(&iter, store, family, &(struct ps_range){low, high, true, 0});
	rocksdb_iter_seek(iter.it, (const char *)low.data, low.size);
	const bool has_rows = ps_iter_valid(&iter);
	if (ps_iter_done(&iter, NULL, "delete rows") == RT_OK && !has_rows) {
		return RT_OK;
	}
	/* Flush first: a seek jumps over deleted rows in older memtables and files, but steps
	 * through those in the deletion's own memtable, which would make a scan quadratic. During
	 * open no rows have been written yet. */
	if (store->loaded) {
		RT_TRY(ps_db_flush_soon(store, family, info));
	}
	store->shards[ps_get_u16(low.data)].has_deletions |= 1u << family;
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	rocksdb_writebatch_delete_range_cf(batch, store->rocks.family[family],
		(const char *)low.data, low.size, (const char *)high.data, high.size);
	const rt_err err = ps_db_write(store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err;
}

/* ---- life cycle ---- */

static rocksdb_iterator_t *iter_create(
	struct ps_iter *iter, enum ps_family family, bool ignores_deletions)
{
	const struct ps_rocks *rocks = &iter->store->rocks;
	rocksdb_readoptions_set_ignore_range_deletions(iter->options, ignores_deletions);
	return rocksdb_create_iterator_cf(rocks->db, iter->options, rocks->family[family]);
}

/* Creates the iterators, and retries until no write came between the two, so that both see the same
 * data. A RocksDB snapshot would do that too, but would make compactions keep erased rows. */
static void iter_open(struct ps_iter *iter, enum ps_family family)
{
	const struct ps_store *store = iter->store;
	iter->judge = NULL;
	for (;;) {
		const uint64_t sequence = rocksdb_get_latest_sequence_number(store->rocks.db);
		iter->it = iter_create(iter, family, true);
		if (iter->shard >= store->log_count ||
			(store->shards[iter->shard].has_deletions >> family & 1) == 0) {
			return;
		}
		iter->judge = iter_create(iter, family, false);
		if (rocksdb_get_latest_sequence_number(store->rocks.db) == sequence) {
			return;
		}
		rocksdb_iter_destroy(iter->judge);
		rocksdb_iter_destroy(iter->it);
	}
}

void ps_iter_init(struct ps_iter *iter, struct ps_store *store, enum ps_family family,
	const struct ps_range *range)
{
	RT_ASSERT(range->lower.size <= sizeof(iter->lower));
	RT_ASSERT(range->upper.size <= sizeof(iter->upper));
	memcpy(iter->lower, range->lower.data, range->lower.size);
	memcpy(iter->upper, range->upper.data, range->upper.size);
	iter->lower_size = range->lower.size;
	iter->store = store;
	iter->shard =
		family != PS_META && range->lower.size >= 2 ? ps_get_u16(iter->lower) : PS_NO_SHARD;
	iter->message = NULL;
	iter->options = rocksdb_readoptions_create();
	rocksdb_readoptions_set_iterate_lower_bound(
		iter->options, (const char *)iter->lower, range->lower.size);
	rocksdb_readoptions_set_iterate_upper_bound(
		iter->options, (const char *)iter->upper, range->upper.size);
	rocksdb_readoptions_set_total_order_seek(iter->options, range->total);
	if (range->readahead > 0) {
		rocksdb_readoptions_set_readahead_size(iter->options, range->readahead);
		rocksdb_readoptions_set_fill_cache(iter->options, 0);
	}
	if (family == PS_LOG) {
		uv_rwlock_rdlock(&store->replacing);
	}
	iter_open(iter, family);
	if (family == PS_LOG) {
		uv_rwlock_rdunlock(&store->replacing);
	}
}

void ps_iter_init_log(struct ps_iter *iter, struct ps_store *store, uint32_t shard, uint64_t from,
	uint64_t end, size_t readahead)
{
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
	const struct ps_range range = {
		ps_key_log(low, shard, from), ps_key_log(high, shard, end), true, readahead};
	ps_iter_init(iter, store, PS_LOG, &range);
}

/* The tags family has no prefix extractor, so it is read in total order. */
void ps_iter_init_named(struct ps_iter *iter, struct ps_store *store, enum ps_family family,
	const struct ps_id *name, uint64_t from, uint64_t end)
{
	RT_ASSERT(name->pid.size > 0 && name->pid.size <= PS_PID_MAX);
	uint8_t low[PS_KEY_NAMED], high[PS_KEY_NAMED];
	const size_t size = ps_key_named(low, name->shard, name->pid, from);
	(void)ps_key_named(high, name->shard, name->pid, end);
	const struct ps_range range = {
		rt_bytes_of(low, size), rt_bytes_of(high, size), family == PS_TAGS, 0};
	ps_iter_init(iter, store, family, &range);
}

static void iter_keep_error(struct ps_iter *iter, const rocksdb_iterator_t *it)
{
	if (iter->message == NULL && !rocksdb_iter_valid(it)) {
		rocksdb_iter_get_error(it, &iter->message);
	}
}

rt_err ps_iter_done(struct ps_iter *iter, struct rt_errinfo *info, const char *what)
{
	iter_keep_error(iter, iter->it);
	if (iter->judge != NULL) {
		rocksdb_iter_destroy(iter->judge);
	}
	rocksdb_iter_destroy(iter->it);
	rocksdb_readoptions_destroy(iter->options);
	return iter->message == NULL
		       ? RT_OK
		       : ps_db_read_error(iter->store, iter->shard, iter->message, info, what);
}

/* ---- rows ---- */

bool ps_iter_valid(const struct ps_iter *iter)
{
	return iter->message == NULL && rocksdb_iter_valid(iter->it);
}

static struct rt_bytes iter_key_of(const rocksdb_iterator_t *it)
{
	size_t size;
	const char *key = rocksdb_iter_key(it, &size);
	return rt_bytes_of(key, size);
}

struct rt_bytes ps_iter_key(const struct ps_iter *iter)
{
	return iter_key_of(iter->it);
}

uint64_t ps_iter_number(const struct ps_iter *iter)
{
	const struct rt_bytes key = ps_iter_key(iter);
	return ps_get_u64(key.data + key.size - 8);
}

struct rt_bytes ps_iter_value(const struct ps_iter *iter)
{
	size_t size;
	const char *value = rocksdb_iter_value(iter->it, &size);
	return rt_bytes_of(value, size);
}

/* Steps past rows that a range deletion covers, after the iterator has moved. Saves any error,
 * because the next seek would clear it. */
static void iter_settle(struct ps_iter *iter, iter_step_fn *step)
{
	for (; iter->judge != NULL && ps_iter_valid(iter); step(iter->it)) {
		const struct rt_bytes key = ps_iter_key(iter);
		rocksdb_iter_seek(iter->judge, (const char *)key.data, key.size);
		if (rocksdb_iter_valid(iter->judge) &&
			rt_bytes_equal(iter_key_of(iter->judge), key)) {
			return;
		}
		iter_keep_error(iter, iter->judge);
	}
	iter_keep_error(iter, iter->it);
}

void ps_iter_seek(struct ps_iter *iter, struct rt_bytes key)
{
	rocksdb_iter_seek(iter->it, (const char *)key.data, key.size);
	iter_settle(iter, rocksdb_iter_next);
}

void ps_iter_rewind(struct ps_iter *iter)
{
	ps_iter_seek(iter, rt_bytes_of(iter->lower, iter->lower_size));
}

void ps_iter_next(struct ps_iter *iter)
{
	rocksdb_iter_next(iter->it);
	iter_settle(iter, rocksdb_iter_next);
}

void ps_iter_seek_back(struct ps_iter *iter, struct rt_bytes key)
{
	rocksdb_iter_seek_for_prev(iter->it, (const char *)key.data, key.size);
	iter_settle(iter, rocksdb_iter_prev);
}

void ps_iter_seek_last(struct ps_iter *iter)
{
	rocksdb_iter_seek_to_last(iter->it);
	iter_settle(iter, rocksdb_iter_prev);
}

void ps_iter_prev(struct ps_iter *iter)
{
	rocksdb_iter_prev(iter->it);
	iter_settle(iter, rocksdb_iter_prev);
}
