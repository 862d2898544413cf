/* slice.c - sorts the records of some shards, and writes their rows of command ids, tags, timers
 * and the entity index. */
#include "persistence/index/slice.h"

#include <stdlib.h>

#include "persistence/index/id_list.h"
#include "persistence/index/timer_write.h"
#include "proto/wire.h"
#include "runtime/base/array.h"

#define KEY_BYTES     6u    /* bytes of the sort key; enough for a command id's whole hash */
#define PAIRS_PER_ROW 1024u /* records per index row; keeps a row within a block or two */

/* A record with a copy of its sort key, so that sorting does not have to read the record. */
struct ps_slice_item {
	uint64_t key;
	const struct ps_staged *staged;
};

/* Sorts a shard's records by the hash of their command id, or of their entity. The radix sort is
 * stable, so records with equal hashes stay in offset order. Space for as many items follows the
 * result. */
static struct ps_slice_item *sort_shard(
	struct ps_slice *slice, uint32_t shard, bool by_id, size_t *out_count)
{
	_Static_assert(KEY_BYTES % 2 == 0, "the last pass must write to the first half");
	const struct ps_staged *const *records = slice->records + slice->start[shard];
	const size_t count = *out_count = slice->start[shard + 1] - slice->start[shard];
	RT_ARRAY_GROW(slice->items, slice->item_cap, 2 * count + 1);
	struct ps_slice_item *from = slice->items, *to = from + count;
	for (size_t i = 0; i < count; i++) {
		from[i] = (struct ps_slice_item){
			by_id ? records[i]->hash : records[i]->entity, records[i]};
	}
	for (unsigned shift = 0; count > 1 && shift < 8 * KEY_BYTES; shift += 8) {
		size_t start[UINT8_MAX + 2] = {0};
		for (size_t i = 0; i < count; i++) {
			start[(uint8_t)(from[i].key >> shift) + 1]++;
		}
		for (unsigned i = 0; i < UINT8_MAX; i++) {
			start[i + 1] += start[i];
		}
		for (size_t i = 0; i < count; i++) {
			to[start[(uint8_t)(from[i].key >> shift)]++] = from[i];
		}
		struct ps_slice_item *done = to;
		to = from;
		from = done;
	}
	return from;
}

static rt_err slice_added(struct ps_slice *slice, struct rt_errinfo *info)
{
	return rocksdb_writebatch_count(slice->batch) < (int)PS_ROWS_PER_BATCH
		       ? RT_OK
		       : ps_db_write(slice->store, slice->batch, info);
}

static bool same_entity(const struct ps_staged *a, const struct ps_staged *b)
{
	return a->entity == b->entity && a->pid_size == b->pid_size &&
	       memcmp(a->bytes, b->bytes, a->pid_size) == 0;
}

/* Encodes one index row from consecutive records of items[0]'s entity. Returns how many it used. */
static size_t index_row(
	const struct ps_slice_item *items, size_t count, uint8_t *value, size_t *size)
{
	uint8_t *at = value;
	uint64_t offset = 0;
	uint64_t seq = items[0].staged->first_seq;
	size_t used = 0;
	while (used < count && used < PAIRS_PER_ROW &&
		same_entity(items[0].staged, items[used].staged) &&
		items[used].staged->first_seq == seq) {
		at = pr_varint_put(at, items[used].staged->offset - offset);
		at = pr_varint_put(at, items[used].staged->events);
		offset = items[used].staged->offset;
		seq += items[used].staged->events;
		used++;
		RT_ASSERT(used == count || items[used].staged->offset > offset ||
			  items[used].staged->shard != items[0].staged->shard ||
			  !same_entity(items[0].staged, items[used].staged));
	}
	*size = (size_t)(at - value);
	return used;
}

/* `items` are the records that one new index row covers. A row's key is that of its first record.
 * Deletes any row whose key is that of a later item: a crash may have left such rows above the
 * watermark, and they would overlap the new row. */
static rt_err drop_stale(struct ps_slice *slice, const struct ps_slice_item *items, size_t count,
	struct rt_errinfo *info)
{
	uint64_t end = slice->store->shards[items[0].staged->shard].chunk_end;
	for (size_t i = 1; i < count && items[i].staged->offset <= end; i++) {
		uint8_t key[PS_KEY_NAMED];
		size_t size = ps_key_named(key, items[i].staged->shard,
			rt_bytes_of(items[i].staged->bytes, items[i].staged->pid_size),
			items[i].staged->first_seq);
		rocksdb_writebatch_delete_cf(slice->batch, slice->store->rocks.family[PS_INDEX],
			(const char *)key, size);
		RT_TRY(slice_added(slice, info));
	}
	return RT_OK;
}

static rt_err write_index(struct ps_slice *slice, const struct ps_slice_item *items, size_t count,
	struct rt_errinfo *info)
{
	uint8_t key[PS_KEY_NAMED];
	uint8_t value[PAIRS_PER_ROW * 16];
	for (size_t i = 0; i < count;) {
		size_t size;
		const struct ps_staged *first = items[i].staged;
		if (first->events == 0) {
			/* A record without events needs no row in the entity index; its command id
			 * is in the column family for deduplication. */
			i++;
			continue;
		}
		size_t used = index_row(&items[i], count - i, value, &size);
		size_t key_size = ps_key_named(key, first->shard,
			rt_bytes_of(first->bytes, first->pid_size), first->first_seq);
		rocksdb_writebatch_put_cf(slice->batch, slice->store->rocks.family[PS_INDEX],
			(const char *)key, key_size, (const char *)value, size);
		RT_TRY(slice_added(slice, info));
		RT_TRY(drop_stale(slice, &items[i], used, info));
		i += used;
	}
	return RT_OK;
}

static int by_pid(const void *left, const void *right)
{
	const struct ps_staged *a = ((const struct ps_slice_item *)left)->staged;
	const struct ps_staged *b = ((const struct ps_slice_item *)right)->staged;
	return rt_bytes_compare(
		rt_bytes_of(a->bytes, a->pid_size), rt_bytes_of(b->bytes, b->pid_size));
}

/* Writes the entities in the order of their keys. Neighbours in the memtable's skip list share most
 * of their search path, which is then in the CPU's cache. */
static rt_err write_shard_index(struct ps_slice *slice, uint32_t shard, struct rt_errinfo *info)
{
	size_t count, entities = 0;
	struct ps_slice_item *items = sort_shard(slice, shard, false, &count);
	struct ps_slice_item *firsts = items + count; /* `key` is a position in `items` here */
	for (size_t i = 0; i < count; i++) {
		if (i == 0 || items[i].key != items[i - 1].key) {
			firsts[entities++] = (struct ps_slice_item){i, items[i].staged};
		}
	}
	qsort(firsts, entities, sizeof(*firsts), by_pid);
	for (const struct ps_slice_item *first = firsts; first < firsts + entities; first++) {
		size_t end = first->key + 1;
		while (end < count && items[end].key == first->staged->entity) {
			end++;
		}
		RT_TRY(write_index(slice, items + first->key, end - first->key, info));
	}
	return RT_OK;
}

static void write_shard_ids(struct ps_slice *slice, struct ps_table *table, uint32_t shard)
{
	uint8_t key[PS_KEY_ID_LIST];
	const size_t begin = slice->start[shard];
	size_t count = slice->start[shard + 1] - begin;
	const struct rt_bytes list = ps_id_list_encode(
		ps_store_index_watermark(slice->store, shard), slice->records + begin, count);
	const struct ps_slice_item *items = sort_shard(slice, shard, true, &count);
	for (size_t i = 0; i < count; i++) {
		if (items[i].staged->has_id) {
			ps_table_put(table,
				ps_key_dedupe(
					key, shard, items[i].staged->hash, items[i].staged->offset),
				rt_bytes_of(items[i].staged->is_lasting ? "\2" : "\1", 1));
		}
	}
	ps_table_put(table, ps_key_id_list(key, shard, slice->last[shard]), list);
	rt_bytes_free(list);
}

struct tag_row {
	struct rt_bytes tag;
	uint32_t shard;
	uint64_t offset;
};

static int by_tag(const void *left, const void *right)
{
	const struct tag_row *a = left;
	const struct tag_row *b = right;
	if (a->shard != b->shard) {
		return a->shard < b->shard ? -1 : 1;
	}
	int order = rt_bytes_compare(a->tag, b->tag);
	if (order != 0) {
		return order;
	}
	return a->offset < b->offset ? -1 : a->offset > b->offset;
}

static size_t collect_tags(const struct ps_slice *slice, struct tag_row *rows)
{
	size_t count = 0;
	for (size_t i = slice->start[slice->from]; i < slice->start[slice->to]; i++) {
		const struct ps_staged *item = slice->records[i];
		const uint8_t *at = item->bytes + item->pid_size;
		const uint8_t *end = at + item->tags_size;
		for (; at < end; at += 1 + *at) {
			if (rows != NULL) {
				rows[count] = (struct tag_row){
					rt_bytes_of(at + 1, *at), item->shard, item->offset};
			}
			count++;
		}
	}
	return count;
}

static rt_err write_tags(struct ps_slice *slice, struct ps_table *table, struct rt_errinfo *info)
{
	size_t count = collect_tags(slice, NULL);
	if (count == 0) {
		return RT_OK;
	}
	struct tag_row *rows = calloc(count, sizeof(*rows));
	if (rows == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	(void)collect_tags(slice, rows);
	qsort(rows, count, sizeof(*rows), by_tag);
	ps_table_init(table, slice->store, PS_TAGS, count);
	for (size_t i = 0; i < count; i++) {
		if (i > 0 && by_tag(&rows[i - 1], &rows[i]) == 0) {
			continue; /* two events of one record share this tag; one row is enough */
		}
		uint8_t key[PS_KEY_NAMED];
		size_t size = ps_key_named(key, rows[i].shard, rows[i].tag, rows[i].offset);
		ps_table_put(table, rt_bytes_of(key, size), rt_bytes_of("", 0));
	}
	free(rows);
	return ps_table_end(table, info);
}

rt_err ps_slice_write_tables(struct ps_slice *slice, struct ps_table *ids, struct ps_table *tags,
	struct rt_errinfo *info)
{
	ps_table_init(ids, slice->store, PS_DEDUPE, slice->start[slice->store->log_count] + 1);
	for (uint32_t shard = slice->from; shard < slice->to; shard++) {
		if (slice->last[shard] != 0) {
			write_shard_ids(slice, ids, shard);
		}
	}
	RT_TRY(ps_table_end(ids, info));
	return write_tags(slice, tags, info);
}

rt_err ps_slice_write_rows(struct ps_slice *slice, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	slice->batch = rocksdb_writebatch_create();
	for (uint32_t shard = slice->from; err == RT_OK && shard < slice->to; shard++) {
		const size_t begin = slice->start[shard];
		err = ps_timers_write(slice->store, slice->records + begin,
			slice->start[shard + 1] - begin, info);
		err = err == RT_OK ? write_shard_index(slice, shard, info) : err;
	}
	err = err == RT_OK ? ps_db_write(slice->store, slice->batch, info) : err;
	rocksdb_writebatch_destroy(slice->batch);
	return err;
}

void ps_slice_done(struct ps_slice *slice)
{
	free(slice->items);
}
