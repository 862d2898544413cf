/* meta.c - the sorted in-memory table of meta rows. */
#include "persistence/meta.h"

#include "persistence/db.h"

struct ps_meta_kept {
	struct ps_meta_row row; /* key and value share one allocation, freed through the key */
	bool is_new;            /* true if not yet written to RocksDB */
};

void ps_meta_init(struct ps_meta *meta)
{
	*meta = (struct ps_meta){0};
	int failed = uv_mutex_init(&meta->lock);
	RT_ASSERT(failed == 0);
}

void ps_meta_done(struct ps_meta *meta)
{
	for (size_t i = 0; i < meta->count; i++) {
		rt_bytes_free(meta->rows[i].row.key);
	}
	free(meta->rows);
	uv_mutex_destroy(&meta->lock);
}

static struct ps_meta_row meta_copy(const struct ps_meta_row *row)
{
	uint8_t *bytes = RT_MUST(malloc(row->key.size + row->value.size + 1));
	rt_bytes_put(rt_bytes_put(bytes, row->key), row->value);
	return (struct ps_meta_row){rt_bytes_of(bytes, row->key.size),
		rt_bytes_of(bytes + row->key.size, row->value.size)};
}

/* Returns the index of the first row at or after `key`, and sets *same if its key is equal. */
static size_t meta_find(const struct ps_meta *meta, struct rt_bytes key, bool *same)
{
	size_t low = 0;
	for (size_t high = meta->count; low < high;) {
		size_t middle = low + (high - low) / 2;
		if (rt_bytes_compare(meta->rows[middle].row.key, key) < 0) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	*same = low < meta->count && rt_bytes_equal(meta->rows[low].row.key, key);
	return low;
}

static void meta_keep(struct ps_meta *meta, const struct ps_meta_row *row, bool is_new)
{
	struct ps_meta_kept kept = {meta_copy(row), is_new};
	bool same;
	uv_mutex_lock(&meta->lock);
	size_t at = meta_find(meta, row->key, &same);
	if (same) {
		rt_bytes_free(meta->rows[at].row.key);
	} else {
		RT_ARRAY_GROW(meta->rows, meta->cap, meta->count + 1);
		memmove(&meta->rows[at + 1], &meta->rows[at], (meta->count++ - at) * sizeof(kept));
	}
	meta->rows[at] = kept;
	uv_mutex_unlock(&meta->lock);
}

void ps_meta_put(struct ps_store *store, const struct ps_meta_row *row)
{
	meta_keep(&store->meta, row, true);
}

rt_err ps_meta_load(struct ps_store *store, struct rt_errinfo *info)
{
	uint8_t above[PS_KEY_NAMED];
	memset(above, 0xff, sizeof(above));
	struct ps_range range = {rt_bytes_of("", 1), rt_bytes_of(above, sizeof(above)), true, 0};
	struct ps_iter iter;
	ps_iter_init(&iter, store, PS_META, &range);
	for (ps_iter_rewind(&iter); ps_iter_valid(&iter); ps_iter_next(&iter)) {
		struct ps_meta_row row = {ps_iter_key(&iter), ps_iter_value(&iter)};
		meta_keep(&store->meta, &row, false);
	}
	return ps_iter_done(&iter, info, "read meta");
}

void ps_meta_take_new(struct ps_store *store, rocksdb_writebatch_t *batch)
{
	struct ps_meta *meta = &store->meta;
	uv_mutex_lock(&meta->lock);
	for (size_t i = 0; i < meta->count; i++) {
		if (meta->rows[i].is_new) {
			meta->rows[i].is_new = false;
			ps_batch_put(store, batch, PS_META, &meta->rows[i].row);
		}
	}
	uv_mutex_unlock(&meta->lock);
}

rt_err ps_store_meta_get(
	struct ps_store *store, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct ps_meta *meta = &store->meta;
	bool same;
	(void)info;
	uv_mutex_lock(&meta->lock);
	size_t at = meta_find(meta, key, &same);
	if (same) {
		*out = rt_bytes_dup(meta->rows[at].row.value);
	}
	uv_mutex_unlock(&meta->lock);
	return same ? RT_OK : RT_E_NOTFOUND;
}

/* Returns a copy of the first row at or after `key`, or strictly after it if `after` is set. The
 * result has an empty key if there is no such row. */
static struct ps_meta_row meta_next(struct ps_meta *meta, struct rt_bytes key, bool after)
{
	struct ps_meta_row row = {0};
	bool same;
	uv_mutex_lock(&meta->lock);
	size_t at = meta_find(meta, key, &same);
	at += same && after;
	if (at < meta->count) {
		row = meta_copy(&meta->rows[at].row);
	}
	uv_mutex_unlock(&meta->lock);
	return row;
}

rt_err ps_store_meta_scan(struct ps_store *store, struct rt_bytes prefix, ps_visit_row_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	(void)info;
	struct ps_meta_row row = meta_next(&store->meta, prefix, false);
	while (row.key.size > 0 && row.key.size >= prefix.size &&
		memcmp(row.key.data, prefix.data, prefix.size) == 0 &&
		visit(arg, row.key, row.value)) {
		struct ps_meta_row next = meta_next(&store->meta, row.key, true);
		rt_bytes_free(row.key);
		row = next;
	}
	rt_bytes_free(row.key);
	return RT_OK;
}

struct rt_bytes ps_meta_key(uint8_t out[PS_META_SHARD], const char name[6], uint32_t shard)
{
	memcpy(out, name, 6);
	ps_put_u16(out + 6, shard);
	return rt_bytes_of(out, PS_META_SHARD);
}

void ps_meta_put_number(struct ps_store *store, const char name[6], uint32_t shard, uint64_t number)
{
	uint8_t key[PS_META_SHARD];
	uint8_t value[8];
	ps_put_u64(value, number);
	ps_meta_put(store, &(struct ps_meta_row){ps_meta_key(key, name, shard),
				   rt_bytes_of(value, sizeof(value))});
}

rt_err ps_meta_get_number(struct ps_store *store, const char name[6], uint32_t shard, uint64_t *out,
	struct rt_errinfo *info)
{
	uint8_t key[PS_META_SHARD];
	struct rt_bytes value;
	if (ps_store_meta_get(store, ps_meta_key(key, name, shard), &value, info) != RT_OK) {
		return RT_OK;
	}
	rt_err err = ps_db_decode_number(store, value, out, info);
	rt_bytes_free(value);
	return err;
}
