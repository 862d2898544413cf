/*
 * chunk.c - sorts a chunk of staged records, writes their derived rows, and advances the index
 * watermarks.
 */
#include "persistence/index/chunk.h"

#include <stdlib.h>

#include "persistence/index/id_list.h"
#include "persistence/index/timer_write.h"
#include "persistence/sweep/sweep.h"
#include "persistence/sweep/sweep_rows.h"
#include "persistence/table.h"
#include "proto/wire.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

#define KEY_BYTES     6u    /* bytes of the sort key; enough for a command id's whole hash */
#define PAIRS_PER_ROW 1024u /* records per index row; keeps a row within a block or two */

/* A record with a copy of its sort key, so that sorting does not have to read the record. */
struct chunk_item {
	uint64_t key;
	const struct ps_staged *staged;
};

/* The chunk's records sorted by shard. Within a shard they are in offset order until sort_shard
 * sorts them by the hash of their command id (`by_id`) or of their entity (`by_entity`). */
struct chunk_order {
	const struct ps_staged **sorted;
	size_t cap;
	struct chunk_item *keyed; /* radix sort buffer, twice the size of a shard's records */
	size_t keyed_cap;
};

struct ps_chunk {
	struct ps_store *store;
	const struct ps_staged **items; /* in order of arrival */
	size_t count, cap;
	struct chunk_order by_id, by_entity;
	uint64_t *last;  /* per shard: highest offset added, or 0 if none */
	uint16_t *wipes; /* per shard: its log's wipe count when the added records were queued */
	size_t *start;   /* per shard: its position for the counting sort */
	rocksdb_writebatch_t *batch;
};

static size_t tags_size(const struct ps_record *record)
{
	size_t size = 0;
	struct rt_bytes events = record->events;
	struct ps_event event;
	while (!record->is_untagged && ps_record_next_event(&events, &event)) {
		struct rt_bytes tag;
		while (ps_record_next_tag(&event.tags, &tag)) {
			size += 1 + tag.size;
		}
	}
	return size;
}

/* Builds the indexer's copy of a sweep's record or a patch. Such a record belongs to no entity and
 * is indexed only by its tags, so the copy gets the dummy persistence id (pid) "$" and no events.
 * Returns the size of the pid and tags, and writes them unless `at` is NULL. */
static size_t staged_put_sweep(struct ps_staged *at, const struct ps_record *record)
{
	struct ps_sweep_tags tags;
	size_t size = 0;
	ps_sweep_tags_of(record, &tags);
	for (uint32_t i = 0; i < tags.count; size += 1 + tags.at[i++].size) {
		if (at != NULL) {
			at->bytes[1 + size] = (uint8_t)tags.at[i].size;
			rt_bytes_put(at->bytes + 2 + size, tags.at[i]);
		}
	}
	if (at != NULL && size > 0) {
		at->bytes[0] = '$';
		at->pid_size = 1;
		at->tags_size = (uint32_t)size;
	}
	return size + (size > 0);
}

size_t ps_staged_size(const struct ps_record *record)
{
	size_t size = sizeof(struct ps_staged);
	if (record->kind == PS_KIND_COMMAND) {
		size += record->pid.size + tags_size(record) + record->timers.size;
	} else {
		size += staged_put_sweep(NULL, record);
	}
	return (size + 7) & ~(size_t)7;
}

size_t ps_staged_bytes(const struct ps_staged *staged)
{
	return (sizeof(*staged) + staged->pid_size + staged->tags_size + staged->timers_size + 7) &
	       ~(size_t)7;
}

void ps_staged_put(
	struct ps_staged *at, uint32_t shard, uint64_t offset, const struct ps_record *record)
{
	*at = (struct ps_staged){.offset = offset, .shard = (uint16_t)shard};
	if (record->kind != PS_KIND_COMMAND) {
		(void)staged_put_sweep(at, record);
		return;
	}
	at->first_seq = record->first_seq;
	at->events = record->event_count;
	at->pid_size = (uint16_t)record->pid.size;
	at->entity = rt_hash(record->pid.data, record->pid.size);
	at->has_id = record->command_id.size > 0;
	if (at->has_id) {
		at->hash = ps_dedupe_hash(at->entity, record->command_id);
	}
	uint8_t *end = rt_bytes_put(at->bytes, record->pid);
	struct rt_bytes events = record->events;
	struct ps_event event;
	while (!record->is_untagged && ps_record_next_event(&events, &event)) {
		struct rt_bytes tag;
		while (ps_record_next_tag(&event.tags, &tag)) {
			*end++ = (uint8_t)tag.size;
			end = rt_bytes_put(end, tag);
		}
	}
	at->tags_size = (uint32_t)(end - (at->bytes + record->pid.size));
	at->timers_size = (uint32_t)record->timers.size;
	rt_bytes_put(end, record->timers);
}

struct ps_chunk *ps_chunk_new(struct ps_store *store)
{
	struct ps_chunk *chunk = RT_MUST(calloc(1, sizeof(*chunk)));
	chunk->store = store;
	chunk->last = RT_MUST(calloc(store->log_count, sizeof(*chunk->last)));
	chunk->wipes = RT_MUST(calloc(store->log_count, sizeof(*chunk->wipes)));
	chunk->start = RT_MUST(calloc(store->log_count + 1u, sizeof(*chunk->start)));
	chunk->batch = rocksdb_writebatch_create();
	return chunk;
}

void ps_chunk_free(struct ps_chunk *chunk)
{
	rocksdb_writebatch_destroy(chunk->batch);
	free(chunk->items);
	free(chunk->by_id.sorted);
	free(chunk->by_id.keyed);
	free(chunk->by_entity.sorted);
	free(chunk->by_entity.keyed);
	free(chunk->last);
	free(chunk->wipes);
	free(chunk->start);
	free(chunk);
}

static bool chunk_reserve(struct ps_chunk *chunk)
{
	const size_t count = chunk->count + 1;
	return RT_ARRAY_RESERVE(chunk->items, chunk->cap, count) &&
	       RT_ARRAY_RESERVE(chunk->by_id.sorted, chunk->by_id.cap, count) &&
	       RT_ARRAY_RESERVE(chunk->by_entity.sorted, chunk->by_entity.cap, count);
}

/* Takes the records of a shard out of the chunk. */
static void chunk_forget(struct ps_chunk *chunk, uint32_t shard)
{
	if (chunk->last[shard] == 0) {
		return;
	}
	size_t kept = 0;
	for (size_t i = 0; i < chunk->count; i++) {
		if (chunk->items[i]->shard != shard) {
			chunk->items[kept++] = chunk->items[i];
		}
	}
	chunk->count = kept;
	chunk->last[shard] = 0;
}

/* Drops the records whose log was wiped after they were queued for the indexer. The caller holds
 * the lock `indexing`, so no log is wiped until the rows are written. */
static void forget_wiped(struct ps_chunk *chunk)
{
	for (uint32_t shard = 0; shard < chunk->store->log_count; shard++) {
		uint32_t wipes = atomic_load_explicit(
			&chunk->store->shards[shard].wipes, memory_order_relaxed);
		if (chunk->wipes[shard] != (uint16_t)wipes) {
			chunk_forget(chunk, shard);
		}
	}
}

rt_err ps_chunk_add(struct ps_chunk *chunk, const struct ps_staged *staged)
{
	RT_ASSERT(staged->shard < chunk->store->log_count);
	if (staged->wipes != chunk->wipes[staged->shard]) {
		chunk_forget(chunk, staged->shard);
		chunk->wipes[staged->shard] = staged->wipes;
	}
	RT_ASSERT(staged->offset > chunk->last[staged->shard]);
	if (staged->pid_size > 0) {
		if (!chunk_reserve(chunk)) {
			return RT_E_NOMEM;
		}
		chunk->items[chunk->count++] = staged;
	}
	chunk->last[staged->shard] = staged->offset;
	return RT_OK;
}

void ps_chunk_clear(struct ps_chunk *chunk)
{
	memset(chunk->last, 0, chunk->store->log_count * sizeof(*chunk->last));
	chunk->count = 0;
}

static void sort_by_shard(struct ps_chunk *chunk)
{
	size_t *start = chunk->start;
	uint32_t shards = chunk->store->log_count;
	memset(start, 0, (shards + 1u) * sizeof(*start));
	for (size_t i = 0; i < chunk->count; i++) {
		start[chunk->items[i]->shard + 1u]++;
	}
	for (uint32_t i = 0; i < shards; i++) {
		start[i + 1] += start[i];
	}
	for (size_t i = 0; i < chunk->count; i++) {
		const size_t at = start[chunk->items[i]->shard]++;
		chunk->by_id.sorted[at] = chunk->by_entity.sorted[at] = chunk->items[i];
	}
	/* start[i] is now the index after shard i's last record. */
}

/* Sorts a shard's records by the hash of their command id, or of their entity. The radix sort is
 * stable, so records with equal hashes stay in offset order. */
static const struct ps_staged **sort_shard(
	struct ps_chunk *chunk, uint32_t shard, bool by_id, size_t *out_count)
{
	size_t begin = shard == 0 ? 0 : chunk->start[shard - 1];
	size_t count = *out_count = chunk->start[shard] - begin;
	struct chunk_order *order = by_id ? &chunk->by_id : &chunk->by_entity;
	const struct ps_staged **items = &order->sorted[begin];
	if (count < 2) {
		return items;
	}
	RT_ARRAY_GROW(order->keyed, order->keyed_cap, 2 * count);
	struct chunk_item *from = order->keyed;
	struct chunk_item *to = from + count;
	for (size_t i = 0; i < count; i++) {
		from[i] = (struct chunk_item){by_id ? items[i]->hash : items[i]->entity, items[i]};
	}
	for (unsigned shift = 0; shift < 8 * KEY_BYTES; shift += 8) {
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
		struct chunk_item *done = to;
		to = from;
		from = done;
	}
	for (size_t i = 0; i < count; i++) {
		items[i] = from[i].staged;
	}
	return items;
}

static rt_err chunk_added(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	return rocksdb_writebatch_count(chunk->batch) < (int)PS_ROWS_PER_BATCH
		       ? RT_OK
		       : ps_db_write(chunk->store, chunk->batch, info);
}

static bool same_entity(const struct ps_staged *a, const struct ps_staged *b)
{
	return a->entity == b->entity && a->pid_size == b->pid_size &&
	       memcmp(a->bytes, b->bytes, a->pid_size) == 0;
}

/* Encodes one index row from consecutive records of items[0]'s entity. Returns how many it used. */
static size_t index_row(const struct ps_staged **items, size_t count, uint8_t *value, size_t *size)
{
	uint8_t *at = value;
	uint64_t offset = 0;
	uint64_t seq = items[0]->first_seq;
	size_t used = 0;
	while (used < count && used < PAIRS_PER_ROW && same_entity(items[0], items[used]) &&
		items[used]->first_seq == seq) {
		at = pr_varint_put(at, items[used]->offset - offset);
		at = pr_varint_put(at, items[used]->events);
		offset = items[used]->offset;
		seq += items[used]->events;
		used++;
		RT_ASSERT(used == count || items[used]->offset > offset ||
			  items[used]->shard != items[0]->shard ||
			  !same_entity(items[0], items[used]));
	}
	*size = (size_t)(at - value);
	return used;
}

/* `items` are the records that one new index row covers. A row's key is that of its first record.
 * Deletes any row whose key is that of a later item: a crash may have left such rows above the
 * watermark, and they would overlap the new row. */
static rt_err drop_stale(struct ps_chunk *chunk, const struct ps_staged **items, size_t count,
	struct rt_errinfo *info)
{
	uint64_t end = chunk->store->shards[items[0]->shard].chunk_end;
	for (size_t i = 1; i < count && items[i]->offset <= end; i++) {
		uint8_t key[PS_KEY_NAMED];
		size_t size = ps_key_named(key, items[i]->shard,
			rt_bytes_of(items[i]->bytes, items[i]->pid_size), items[i]->first_seq);
		rocksdb_writebatch_delete_cf(chunk->batch, chunk->store->rocks.family[PS_INDEX],
			(const char *)key, size);
		RT_TRY(chunk_added(chunk, info));
	}
	return RT_OK;
}

static rt_err write_index(struct ps_chunk *chunk, const struct ps_staged **items, size_t count,
	struct rt_errinfo *info)
{
	uint8_t key[PS_KEY_NAMED];
	uint8_t value[PAIRS_PER_ROW * 16];
	for (size_t i = 0; i < count;) {
		size_t size;
		const struct ps_staged *first = items[i];
		if (first->events == 0) {
			/* A record without events needs no row in the entity index; its command id
			 * is in the column family for deduplication. */
			i++;
			continue;
		}
		size_t used = index_row(&items[i], count - i, value, &size);
		size_t key_size = ps_key_named(key, first->shard,
			rt_bytes_of(first->bytes, first->pid_size), first->first_seq);
		rocksdb_writebatch_put_cf(chunk->batch, chunk->store->rocks.family[PS_INDEX],
			(const char *)key, key_size, (const char *)value, size);
		RT_TRY(chunk_added(chunk, info));
		RT_TRY(drop_stale(chunk, &items[i], used, info));
		i += used;
	}
	return RT_OK;
}

static int by_pid(const void *left, const void *right)
{
	const struct ps_staged *a = ((const struct chunk_item *)left)->staged;
	const struct ps_staged *b = ((const struct chunk_item *)right)->staged;
	return rt_bytes_compare(
		rt_bytes_of(a->bytes, a->pid_size), rt_bytes_of(b->bytes, b->pid_size));
}

/* Writes the entities in the order of their keys. Neighbours in the memtable's skip list share most
 * of their search path, which is then in the CPU's cache. */
static rt_err write_shard_index(struct ps_chunk *chunk, uint32_t shard, struct rt_errinfo *info)
{
	size_t count, entities = 0;
	const struct ps_staged **items = sort_shard(chunk, shard, false, &count);
	if (count < 2) {
		return write_index(chunk, items, count, info);
	}
	struct chunk_item *firsts =
		chunk->by_entity.keyed; /* `key` is a position in `items` here */
	for (size_t i = 0; i < count; i++) {
		if (i == 0 || items[i]->entity != items[i - 1]->entity) {
			firsts[entities++] = (struct chunk_item){i, items[i]};
		}
	}
	qsort(firsts, entities, sizeof(*firsts), by_pid);
	for (const struct chunk_item *first = firsts; first < firsts + entities; first++) {
		size_t end = first->key + 1;
		while (end < count && items[end]->entity == first->staged->entity) {
			end++;
		}
		RT_TRY(write_index(chunk, items + first->key, end - first->key, info));
	}
	return RT_OK;
}

static void write_shard_ids(struct ps_chunk *chunk, struct ps_table *table, uint32_t shard)
{
	uint8_t key[PS_KEY_ID_LIST];
	const size_t begin = shard == 0 ? 0 : chunk->start[shard - 1];
	size_t count = chunk->start[shard] - begin;
	/* Encode the list first, while the records are still in the order of their offsets. */
	const struct rt_bytes list = ps_id_list_encode(
		ps_store_index_watermark(chunk->store, shard), &chunk->by_id.sorted[begin], count);
	const struct ps_staged **items = sort_shard(chunk, shard, true, &count);
	for (size_t i = 0; i < count; i++) {
		if (items[i]->has_id) {
			ps_table_put(table,
				ps_key_dedupe(key, shard, items[i]->hash, items[i]->offset),
				rt_bytes_of("\1", 1));
		}
	}
	ps_table_put(table, ps_key_id_list(key, shard, chunk->last[shard]), list);
	rt_bytes_free(list);
}

static rt_err write_dedupe(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	struct ps_table table;
	ps_table_init(&table, chunk->store, PS_DEDUPE, chunk->count + 1);
	for (uint32_t shard = 0; shard < chunk->store->log_count; shard++) {
		if (chunk->last[shard] != 0) {
			write_shard_ids(chunk, &table, shard);
		}
	}
	return ps_table_ingest(&table, info);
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

static size_t collect_tags(const struct ps_chunk *chunk, struct tag_row *rows)
{
	size_t count = 0;
	for (size_t i = 0; i < chunk->count; i++) {
		const struct ps_staged *item = chunk->items[i];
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

static rt_err write_tags(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	size_t count = collect_tags(chunk, NULL);
	if (count == 0) {
		return RT_OK;
	}
	struct tag_row *rows = calloc(count, sizeof(*rows));
	if (rows == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	(void)collect_tags(chunk, rows);
	qsort(rows, count, sizeof(*rows), by_tag);
	struct ps_table table;
	ps_table_init(&table, chunk->store, PS_TAGS, count);
	for (size_t i = 0; i < count; i++) {
		if (i > 0 && by_tag(&rows[i - 1], &rows[i]) == 0) {
			continue; /* two events of one record share this tag; one row is enough */
		}
		uint8_t key[PS_KEY_NAMED];
		size_t size = ps_key_named(key, rows[i].shard, rows[i].tag, rows[i].offset);
		ps_table_put(&table, rt_bytes_of(key, size), rt_bytes_of("", 0));
	}
	free(rows);
	return ps_table_ingest(&table, info);
}

static void chunk_put_offset(
	struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_bytes key, uint64_t offset)
{
	uint8_t value[8];
	ps_put_u64(value, offset);
	ps_batch_put(store, batch, PS_INDEX,
		&(struct ps_meta_row){key, rt_bytes_of(value, sizeof(value))});
}

/* Stores the chunk's last offset in each shard before any index row is written, so that after a
 * crash drop_stale knows how far leftover rows may reach. */
static rt_err write_open(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	for (uint32_t shard = 0; shard < chunk->store->log_count; shard++) {
		uint8_t key[PS_KEY_WATERMARK + 1];
		if (chunk->last[shard] > chunk->store->shards[shard].chunk_end) {
			chunk_put_offset(chunk->store, chunk->batch,
				ps_key_watermark(key, shard, true), chunk->last[shard]);
		}
	}
	return ps_db_write(chunk->store, chunk->batch, info);
}

static rt_err write_tags_and_timers(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	RT_TRY(write_tags(chunk, info));
	return ps_timers_write(chunk->store, chunk->items, chunk->count, info);
}

static rt_err write_all_index(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	RT_TRY(write_open(chunk, info));
	for (uint32_t shard = 0; shard < chunk->store->log_count; shard++) {
		RT_TRY(write_shard_index(chunk, shard, info));
	}
	return ps_db_write(chunk->store, chunk->batch, info);
}

struct chunk_job {
	struct ps_chunk *chunk;
	_Atomic bool failed;
	rt_err err[PS_CHUNK_PARTS];
	struct rt_errinfo info[PS_CHUNK_PARTS];
};

/* Writes one of the three sets of rows that are derived from a chunk of records: command ids, tags
 * and timers, or the entity index. If the disk was full, all three are written again, which is
 * idempotent. */
static void chunk_write_part(void *arg, size_t index)
{
	static rt_err (*const parts[PS_CHUNK_PARTS])(struct ps_chunk *, struct rt_errinfo *) = {
		write_dedupe, write_tags_and_timers, write_all_index};
	struct chunk_job *job = arg;
	if (!job->failed) {
		job->err[index] = parts[index](job->chunk, &job->info[index]);
	}
	if (job->err[index] != RT_OK) {
		job->failed = true;
	}
}

static rt_err chunk_write_rows(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	if (chunk->start[chunk->store->log_count - 1] == 0) {
		/* No record of the chunk needs rows, so only the watermarks advance. On a full
		 * disk, skip the lists of command ids (id_list.h) rather than block: a gap in them
		 * only slows down the next start. */
		return ps_store_space_low(chunk->store) ? RT_OK : write_dedupe(chunk, info);
	}
	struct chunk_job job = {.chunk = chunk};
	ps_pool_run(&chunk->store->index_pool, PS_CHUNK_PARTS, chunk_write_part, &job);
	rt_err err = RT_OK;
	for (size_t i = 0; i < PS_CHUNK_PARTS; i++) {
		if (job.err[i] != RT_OK && (err == RT_OK || err == RT_E_NOSPACE)) {
			err = rt_errinfo_set(info, job.err[i], "%s", job.info[i].text);
		}
	}
	return err;
}

static rt_err chunk_write_all(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	struct ps_store *store = chunk->store;
	forget_wiped(chunk);
	sort_by_shard(chunk);
	RT_TRY(chunk_write_rows(chunk, info));
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		if (chunk->last[shard] != 0 && store->shards[shard].sweep.unsaved) {
			RT_TRY(ps_sweep_rows_save(store, shard, info));
		}
		if (chunk->last[shard] != 0) {
			store->shards[shard].unsaved = chunk->last[shard];
			/* Release: a reader that sees the watermark also sees the rows below it. */
			atomic_store_explicit(&store->shards[shard].watermark, chunk->last[shard],
				memory_order_release);
		}
	}
	return RT_OK;
}

rt_err ps_chunk_write(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	struct ps_store *store = chunk->store;
	uv_mutex_lock(&store->indexing);
	rt_err err = chunk_write_all(chunk, info);
	uv_mutex_unlock(&store->indexing);
	if (err == RT_OK) {
		ps_chunk_clear(chunk);
	}
	return err;
}

/* Flushes the other derived families, and then writes the watermarks. These are in the same family
 * as the index rows, so they never reach the disk before those rows. */
static rt_err save_watermarks(struct ps_store *store, struct rt_errinfo *info)
{
	RT_TRY(ps_db_flush(store, PS_DEDUPE, info));
	RT_TRY(ps_db_flush(store, PS_TAGS, info));
	RT_TRY(ps_db_flush(store, PS_TIMERS, info));
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		uint8_t key[PS_KEY_WATERMARK + 1];
		struct ps_shard *at = &store->shards[shard];
		if (at->unsaved != 0) {
			chunk_put_offset(
				store, batch, ps_key_watermark(key, shard, false), at->unsaved);
			at->unsaved = 0;
		}
	}
	rt_err err = ps_db_write(store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err;
}

rt_err ps_chunk_save(struct ps_store *store, bool wait, struct rt_errinfo *info)
{
	uv_mutex_lock(&store->indexing);
	rt_err err = save_watermarks(store, info);
	uv_mutex_unlock(&store->indexing);
	RT_TRY(err);
	return wait ? ps_db_flush(store, PS_INDEX, info) : ps_db_flush_soon(store, PS_INDEX, info);
}
