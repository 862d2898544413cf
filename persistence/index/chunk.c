/*
 * chunk.c - collects staged records, divides them among the threads that write their rows, and
 * advances the index watermarks.
 */
#include "persistence/index/chunk.h"

#include <stdlib.h>

#include "persistence/index/slice.h"
#include "persistence/sweep/sweep.h"
#include "persistence/sweep/sweep_rows.h"
#include "persistence/timer.h"
#include "persistence/together.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"

/* How many records are worth another thread. Tables need more, because each slice adds files. */
#define TABLE_RECORDS 16384u
#define ROW_RECORDS   1024u
_Static_assert(PS_CHUNK_SLICES <= PS_TABLES_MAX, "the tables of a chunk are ingested at once");

struct ps_chunk {
	struct ps_store *store;
	const struct ps_staged **items;  /* in order of arrival */
	const struct ps_staged **sorted; /* by shard, and then by offset */
	size_t count, cap, sorted_cap;
	uint64_t *last;  /* per shard: highest offset added, or 0 if none */
	uint16_t *wipes; /* per shard: its log's wipe count when the added records were queued */
	size_t *start;   /* per shard, and one more: its position in `sorted` */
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

/* An entity's own timers come before the rows of a transaction, so the first row decides. */
static bool has_only_locks(struct rt_bytes timers)
{
	struct rt_bytes packed;
	struct ps_timer first;
	return timers.size > 0 && ps_timers_next(&timers, &packed, &first) &&
	       rt_bytes_is(first.pid, PS_TOGETHER_PID);
}

void ps_staged_put(
	struct ps_staged *at, uint32_t shard, uint64_t offset, const struct ps_record *record)
{
	*at = (struct ps_staged){.offset = offset, .shard = (uint16_t)shard};
	if (record->kind != PS_KIND_COMMAND) {
		at->is_awaited = true;
		(void)staged_put_sweep(at, record);
		return;
	}
	at->first_seq = record->first_seq;
	at->events = record->event_count;
	at->pid_size = (uint16_t)record->pid.size;
	at->entity = rt_hash(record->pid.data, record->pid.size);
	at->has_id = record->command_id.size > 0;
	if (at->has_id) {
		at->is_lasting = ps_id_is_lasting(record->command_id);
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
	at->has_only_locks = has_only_locks(record->timers);
	rt_bytes_put(end, record->timers);
}

struct ps_chunk *ps_chunk_new(struct ps_store *store)
{
	struct ps_chunk *chunk = RT_MUST(calloc(1, sizeof(*chunk)));
	chunk->store = store;
	chunk->last = RT_MUST(calloc(store->log_count, sizeof(*chunk->last)));
	chunk->wipes = RT_MUST(calloc(store->log_count, sizeof(*chunk->wipes)));
	chunk->start = RT_MUST(calloc(store->log_count + 1u, sizeof(*chunk->start)));
	return chunk;
}

void ps_chunk_free(struct ps_chunk *chunk)
{
	free(chunk->items);
	free(chunk->sorted);
	free(chunk->last);
	free(chunk->wipes);
	free(chunk->start);
	free(chunk);
}

static bool chunk_reserve(struct ps_chunk *chunk)
{
	const size_t count = chunk->count + 1;
	return RT_ARRAY_RESERVE(chunk->items, chunk->cap, count) &&
	       RT_ARRAY_RESERVE(chunk->sorted, chunk->sorted_cap, count);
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
		start[chunk->items[i]->shard]++;
	}
	for (uint32_t i = 0; i < shards; i++) {
		start[i + 1] += start[i];
	}
	for (size_t i = chunk->count; i-- > 0;) {
		chunk->sorted[--start[chunk->items[i]->shard]] = chunk->items[i];
	}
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
 * crash slice.c knows how far leftover rows may reach. */
static rt_err write_open(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	for (uint32_t shard = 0; shard < chunk->store->log_count; shard++) {
		uint8_t key[PS_KEY_WATERMARK + 1];
		if (chunk->last[shard] > chunk->store->shards[shard].chunk_end) {
			chunk_put_offset(chunk->store, batch, ps_key_watermark(key, shard, true),
				chunk->last[shard]);
		}
	}
	const rt_err err = ps_db_write(chunk->store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err;
}

struct chunk_job {
	struct ps_slice slices[PS_CHUNK_SLICES];
	struct ps_table ids[PS_CHUNK_SLICES], tags[PS_CHUNK_SLICES];
	rt_err err[PS_CHUNK_SLICES];
	struct rt_errinfo info[PS_CHUNK_SLICES];
};

static void job_write_tables(void *arg, size_t i)
{
	struct chunk_job *job = arg;
	job->err[i] =
		ps_slice_write_tables(&job->slices[i], &job->ids[i], &job->tags[i], &job->info[i]);
}

static void job_write_rows(void *arg, size_t i)
{
	struct chunk_job *job = arg;
	job->err[i] = ps_slice_write_rows(&job->slices[i], &job->info[i]);
}

/* Divides the shards into slices of about equal size, one for every `records` records but no more
 * than there are threads, and runs `write` for each. */
static rt_err chunk_run(const struct ps_chunk *chunk, struct chunk_job *job, size_t records,
	void (*write)(void *job, size_t index), struct rt_errinfo *info)
{
	struct ps_store *store = chunk->store;
	const size_t more = chunk->count / (records + 1), limit = store->index_pool.limit;
	const size_t count = 1 + (more < limit ? more : limit);
	for (uint32_t i = 0, to = 0; i < count; i++) {
		const uint32_t from = to;
		while (to < store->log_count &&
			(i + 1 == count || chunk->start[to] < chunk->count * (i + 1) / count)) {
			to++;
		}
		job->slices[i] = (struct ps_slice){.store = store,
			.from = from,
			.to = to,
			.records = chunk->sorted,
			.start = chunk->start,
			.last = chunk->last};
	}
	ps_pool_run(&store->index_pool, count, write, job);
	rt_err err = RT_OK;
	for (size_t i = 0; i < count; i++) {
		ps_slice_done(&job->slices[i]);
		if (job->err[i] != RT_OK && (err == RT_OK || err == RT_E_NOSPACE)) {
			err = rt_errinfo_set(info, job->err[i], "%s", job->info[i].text);
		}
	}
	return err;
}

/* Writes the tables first: on a full disk they fail without harm, while a memtable that cannot be
 * flushed fails the store. A retry writes everything again, which is idempotent. */
static rt_err chunk_write_rows(struct ps_chunk *chunk, struct rt_errinfo *info)
{
	if (chunk->count == 0 && ps_store_space_low(chunk->store)) {
		/* No record of the chunk needs rows, so only the watermarks advance. Skip the lists
		 * of command ids (id_list.h) rather than block: a gap in them only slows down the
		 * next start. */
		return RT_OK;
	}
	struct chunk_job job = {0};
	rt_err err = chunk_run(chunk, &job, TABLE_RECORDS, job_write_tables, info);
	err = ps_tables_ingest(job.ids, PS_CHUNK_SLICES, err, info);
	err = ps_tables_ingest(job.tags, PS_CHUNK_SLICES, err, info);
	if (err != RT_OK || chunk->count == 0) {
		return err;
	}
	RT_TRY(write_open(chunk, info));
	return chunk_run(chunk, &job, ROW_RECORDS, job_write_rows, info);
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
