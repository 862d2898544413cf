/* What changes a shard's log: batches of records, cuts and wipes, and the sync. */
#include "persistence/db.h"
#include "persistence/reader.h"
#include "persistence/table.h"
#include "runtime/base/assert.h"

#define ROWS_FEW 65536u /* fewer are deleted one by one, if the disk has room for that */

static uint64_t log_load(const _Atomic uint64_t *position)
{
	return atomic_load_explicit(position, memory_order_acquire);
}

static void mark_dirty(struct ps_store *store, uint32_t shard)
{
	if (!store->shards[shard].dirty) {
		store->shards[shard].dirty = true;
		store->writing.dirty[store->writing.dirty_count++] = shard;
	}
}

static void batch_meta(struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_bytes key,
	struct rt_bytes value)
{
	rocksdb_writebatch_put_cf(batch, store->rocks.family[PS_META], (const char *)key.data,
		key.size, (const char *)value.data, value.size);
}

static void batch_number(struct ps_store *store, rocksdb_writebatch_t *batch, const char *name,
	uint32_t shard, uint64_t number)
{
	uint8_t key[PS_META_SHARD_SIZE];
	uint8_t value[8];
	ps_put_u64(value, number);
	batch_meta(
		store, batch, ps_meta_shard(key, name, shard), rt_bytes_of(value, sizeof(value)));
}

static rt_err log_write_batch(struct ps_store *store, rocksdb_writebatch_t *batch,
	struct rt_errinfo *info, const char *what)
{
	char *message = NULL;
	rocksdb_write(store->rocks.db, store->rocks.wal, batch, &message);
	rocksdb_writebatch_clear(batch);
	return message == NULL ? RT_OK : ps_db_fail(store, message, info, what);
}

static rt_err sync_wal(struct ps_store *store, struct rt_errinfo *info)
{
	char *message = NULL;
	rocksdb_flush_wal(store->rocks.db, 1, &message);
	return message == NULL ? RT_OK : ps_db_fail(store, message, info, "sync");
}

static rt_err log_fail(struct ps_store *store, rt_err err, struct rt_errinfo *info)
{
	/* RocksDB is well, but a file beside it could not be written: the store takes no more
	 * writes either. */
	char *message = RT_MUST(strdup(info->text));
	(void)ps_db_fail(store, message, NULL, "store");
	return err;
}

/* ---- rows into the batch ---- */

static struct ps_run *begin_run(struct ps_store *store, uint32_t shard)
{
	const struct ps_shard *at = &store->shards[shard];
	struct ps_run *run = &store->writing.runs[store->writing.run_count++];
	*run = (struct ps_run){.shard = shard,
		.first = log_load(&at->first),
		.last = log_load(&at->last),
		.watermark = log_load(&at->watermark)};
	run->low = run->had_last = run->last;
	run->had_first = run->first;
	return run;
}

static void log_add_record(struct ps_store *store, struct ps_run *run, const struct ps_log_row *row)
{
	RT_ASSERT(row->offset == run->last + 1);
	uint8_t key[PS_KEY_LOG];
	ps_key_log(key, row->shard, row->offset);
	rocksdb_writebatch_put_cf(store->writing.batch, store->rocks.family[PS_LOG],
		(const char *)key, sizeof(key), (const char *)row->record.data, row->record.size);
	run->last = row->offset;
}

/* Deletes row by row: RocksDB keeps one set of insert hints for the rows and the range deletions of
 * a memtable, and fails when it has both. An uncommitted tail is short. */
static rt_err add_cut(struct ps_store *store, struct ps_run *run, uint64_t from)
{
	if (from <= run->watermark || from < run->first) {
		return RT_E_INVAL;
	}
	for (; run->last >= from; run->last--) {
		uint8_t key[PS_KEY_LOG];
		ps_key_log(key, run->shard, run->last);
		rocksdb_writebatch_delete_cf(store->writing.batch, store->rocks.family[PS_LOG],
			(const char *)key, sizeof(key));
		run->cut = true;
	}
	run->low = run->last < run->low ? run->last : run->low;
	return RT_OK;
}

static void add_wipe(struct ps_run *run, uint64_t first)
{
	/* Rows written earlier in this very batch go with the others, when it is finished. */
	run->erase = run->erase || run->last > 0;
	run->had_first = run->first < run->had_first ? run->first : run->had_first;
	run->had_last = run->last > run->had_last ? run->last : run->had_last;
	run->first = first;
	run->last = run->watermark = first - 1;
	run->wipes++;
}

/* Deletes the derived rows in the batch itself, the watermark among them: their families have no
 * insert hints. Rows of the log cannot go that way (see add_cut), so a meta row says what is left
 * to delete. */
static void batch_wipe(struct ps_store *store, rocksdb_writebatch_t *batch, uint32_t shard,
	uint64_t first, uint64_t last)
{
	static const enum ps_family derived[] = {PS_INDEX, PS_DEDUPE, PS_TAGS, PS_SNAPSHOTS};
	batch_number(store, batch, PS_META_FLOOR, shard, first);
	batch_number(store, batch, PS_META_WIPE, shard, last);
	uint8_t low[2];
	uint8_t high[PS_KEY_NAMED + 1];
	ps_put_u16(low, shard);
	struct rt_bytes end = ps_key_shard_end(high, shard);
	for (size_t i = 0; i < sizeof(derived) / sizeof(derived[0]); i++) {
		rocksdb_writebatch_delete_range_cf(batch, store->rocks.family[derived[i]],
			(const char *)low, sizeof(low), (const char *)end.data, end.size);
	}
}

static rt_err add_rows(struct ps_store *store, const struct ps_log_row *rows, size_t row_count,
	struct rt_errinfo *info)
{
	struct ps_run *run = NULL;
	store->writing.run_count = 0;
	for (size_t i = 0; i < row_count; i++) {
		const struct ps_log_row *row = &rows[i];
		RT_ASSERT(row->shard < store->log_count && row->offset > 0);
		if (run == NULL || run->shard != row->shard) {
			RT_ASSERT(run == NULL || run->shard < row->shard);
			run = begin_run(store, row->shard);
		}
		if (row->kind == PS_ROW_RECORD) {
			log_add_record(store, run, row);
		} else if (row->kind == PS_ROW_WIPE) {
			add_wipe(run, row->offset);
		} else if (add_cut(store, run, row->offset) != RT_OK) {
			rocksdb_writebatch_clear(store->writing.batch);
			return rt_errinfo_set(info, RT_E_INVAL,
				"shard %u: offset %llu is committed and cannot be cut off",
				row->shard, (unsigned long long)row->offset);
		}
	}
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		const struct ps_run *done = &store->writing.runs[i];
		if (done->erase) {
			batch_wipe(
				store, store->writing.batch, done->shard, done->first, done->last);
		} else if (done->wipes > 0) { /* there has never been a record */
			batch_number(store, store->writing.batch, PS_META_FLOOR, done->shard,
				done->first);
		}
	}
	return RT_OK;
}

/* ---- the batch onto the disk ---- */

static rt_err log_save_marks(struct ps_store *store, struct rt_errinfo *info)
{
	rt_err err = ps_highwater_write(store->highwater, info);
	if (err == RT_OK) {
		err = ps_highwater_sync(store->highwater, info);
	}
	return err == RT_OK ? RT_OK : log_fail(store, err, info);
}

/* Lowers the high-water marks, synced, before rows are deleted. After a crash the log ends where it
 * does now or where the batch ends it, so a tail that is cut and written again needs nothing. */
static rt_err lower_marks(struct ps_store *store, struct rt_errinfo *info)
{
	bool lower = false;
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		const struct ps_run *run = &store->writing.runs[i];
		if (run->last < ps_highwater_get(store->highwater, run->shard)) {
			ps_highwater_set(store->highwater, run->shard, run->last);
			lower = true;
		}
	}
	return lower ? log_save_marks(store, info) : RT_OK;
}

static bool takes_away(const struct ps_run *run)
{
	return run->cut || run->wipes > 0;
}

/* Called before and after a batch that deletes rows: `cuts` is odd in between. The first step comes
 * before the write, so a reader that misses a row sees that the number has changed. */
static void step_cuts(struct ps_store *store)
{
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		if (takes_away(&store->writing.runs[i])) {
			atomic_fetch_add(&store->shards[store->writing.runs[i].shard].cuts, 1);
		}
	}
}

/* Stores with release: a thread that sees a position can read the records up to it. */
static void log_publish(struct ps_store *store)
{
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		const struct ps_run *run = &store->writing.runs[i];
		struct ps_shard *at = &store->shards[run->shard];
		if (run->wipes > 0) {
			if (run->erase) {
				at->chunk_end = 0;
			}
			atomic_store_explicit(&at->watermark, run->watermark, memory_order_release);
			atomic_store_explicit(&at->first, run->first, memory_order_release);
			atomic_store_explicit(&at->durable, run->last, memory_order_release);
		} else if (run->cut && log_load(&at->durable) > run->low) {
			atomic_store_explicit(&at->durable, run->low, memory_order_release);
		}
		atomic_store_explicit(&at->last, run->last, memory_order_release);
		mark_dirty(store, run->shard);
	}
}

/* Deletes a range of the log's rows. Whole files go first: a file that held only the range deletion
 * would go with them, and rows in files that lie partly in the range would be back. The range
 * deletion comes in a table file of its own, since it must not meet the memtable's insert hints
 * (see add_cut). */
static rt_err drop_rows(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t end,
	struct rt_errinfo *info)
{
	if (from >= end) {
		return RT_OK;
	}
	uint8_t low[PS_KEY_LOG];
	uint8_t last[PS_KEY_LOG];
	uint8_t high[PS_KEY_LOG];
	ps_key_log(low, shard, from);
	ps_key_log(last, shard, end - 1);
	char *message = NULL;
	/* For this call the range includes its end. */
	rocksdb_delete_file_in_range_cf(store->rocks.db, store->rocks.family[PS_LOG],
		(const char *)low, sizeof(low), (const char *)last, sizeof(last), &message);
	if (message != NULL) {
		return ps_db_fail(store, message, info, "drop files");
	}
	struct ps_table table;
	ps_table_init(&table, store, PS_LOG, 0);
	ps_table_delete_range(&table, rt_bytes_of(low, sizeof(low)), ps_key_log(high, shard, end));
	return ps_table_ingest(&table, info);
}

/* No sync: whatever is appended later stands behind it in the write-ahead log. */
static rt_err end_wipe(struct ps_store *store, rocksdb_writebatch_t *batch, uint32_t shard,
	struct rt_errinfo *info)
{
	uint8_t key[PS_META_SHARD_SIZE];
	struct rt_bytes row = ps_meta_shard(key, PS_META_WIPE, shard);
	rocksdb_writebatch_delete_cf(
		batch, store->rocks.family[PS_META], (const char *)row.data, row.size);
	return log_write_batch(store, batch, info, "wipe");
}

rt_err ps_log_finish_wipe(struct ps_store *store, rocksdb_writebatch_t *batch, uint32_t shard,
	uint64_t first, uint64_t last, struct rt_errinfo *info)
{
	rt_err err = drop_rows(store, shard, 1, first, info);
	if (err == RT_OK) {
		err = drop_rows(store, shard, last + 1, UINT64_MAX, info);
	}
	if (err == RT_E_NOSPACE) {
		return log_fail(
			store, err, info); /* half deleted: the store has to be opened again */
	}
	RT_TRY(err);
	return end_wipe(store, batch, shard, info);
}

/* Deletes row by row: for a table file RocksDB would hold up all writers. */
static rt_err log_delete_rows(struct ps_store *store, rocksdb_writebatch_t *batch, uint32_t shard,
	uint64_t from, uint64_t end, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	uint32_t rows = 0;
	for (uint64_t offset = from; err == RT_OK && offset < end; offset++) {
		uint8_t key[PS_KEY_LOG];
		ps_key_log(key, shard, offset);
		rocksdb_writebatch_delete_cf(
			batch, store->rocks.family[PS_LOG], (const char *)key, sizeof(key));
		if (++rows == PS_ROWS_PER_BATCH) {
			err = log_write_batch(store, batch, info, "erase");
			rows = 0;
		}
	}
	return err == RT_OK && rows > 0 ? log_write_batch(store, batch, info, "erase") : err;
}

/* Deletes the rows that a wiped log had outside of its new first to last. */
static rt_err erase_rows(struct ps_store *store, rocksdb_writebatch_t *batch,
	const struct ps_run *run, struct rt_errinfo *info)
{
	uint64_t end = run->had_last + 1;
	if (end - run->had_first >= ROWS_FEW || ps_store_space_low(store)) {
		return ps_log_finish_wipe(store, batch, run->shard, run->first, run->last, info);
	}
	uint64_t below = run->first < end ? run->first : end;
	uint64_t above = run->last + 1 > run->had_first ? run->last + 1 : run->had_first;
	RT_TRY(log_delete_rows(store, batch, run->shard, run->had_first, below, info));
	RT_TRY(log_delete_rows(store, batch, run->shard, above, end, info));
	return end_wipe(store, batch, run->shard, info);
}

static void log_count_wipes(struct ps_store *store)
{
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		const struct ps_run *run = &store->writing.runs[i];
		if (run->wipes > 0) {
			atomic_fetch_add(&store->shards[run->shard].wipes, run->wipes);
		}
	}
}

/* The batch is durable before the first row of the log is deleted. The caller holds `indexing`:
 * the indexer waits, then finds another number of wipes, and drops what was staged before. */
static rt_err write_wiping(struct ps_store *store, struct rt_errinfo *info)
{
	RT_TRY(log_write_batch(store, store->writing.batch, info, "append"));
	RT_TRY(sync_wal(store, info));
	log_count_wipes(store);
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		const struct ps_run *run = &store->writing.runs[i];
		if (run->erase) {
			RT_TRY(erase_rows(store, store->writing.batch, run, info));
		}
	}
	log_publish(store);
	return RT_OK;
}

static rt_err log_write_rows(struct ps_store *store, struct rt_errinfo *info)
{
	bool erases = false;
	for (uint32_t i = 0; i < store->writing.run_count; i++) {
		erases = erases || store->writing.runs[i].erase;
	}
	rt_err err = lower_marks(store, info);
	if (err != RT_OK) {
		rocksdb_writebatch_clear(store->writing.batch);
		return err;
	}
	step_cuts(store);
	if (erases) {
		uv_mutex_lock(&store->indexing);
		err = write_wiping(store, info);
		uv_mutex_unlock(&store->indexing);
	} else {
		/* A wipe of what never had a record only says where the next one stands. */
		err = log_write_batch(store, store->writing.batch, info, "append");
		if (err == RT_OK) {
			log_count_wipes(store);
			log_publish(store);
		}
	}
	step_cuts(store);
	return err;
}

/* ---- logs that nobody writes ---- */

static void step_erased(struct ps_store *store, const struct ps_erase *erase)
{
	for (uint32_t i = 0; i < erase->count; i++) {
		if (erase->had[i]) {
			atomic_fetch_add(&store->shards[erase->shards[i]].cuts, 1);
		}
	}
}

static rt_err lower_erased(struct ps_store *store, struct ps_erase *erase)
{
	for (uint32_t i = 0; i < erase->count; i++) {
		if (erase->had[i]) {
			ps_highwater_set(store->highwater, erase->shards[i], 0);
		}
	}
	return log_save_marks(store, &erase->info);
}

static void publish_erased(struct ps_store *store, const struct ps_erase *erase)
{
	for (uint32_t i = 0; i < erase->count; i++) {
		struct ps_shard *at = &store->shards[erase->shards[i]];
		if (erase->had[i]) {
			at->chunk_end = 0;
			atomic_fetch_add(&at->wipes, 1);
			atomic_store_explicit(&at->watermark, 0, memory_order_release);
			atomic_store_explicit(&at->first, 1, memory_order_release);
			atomic_store_explicit(&at->durable, 0, memory_order_release);
			atomic_store_explicit(&at->last, 0, memory_order_release);
		}
	}
}

/* Does what write_wiping does, while the writer goes on with other logs. */
static rt_err erase_all(struct ps_store *store, rocksdb_writebatch_t *batch, struct ps_erase *erase)
{
	for (uint32_t i = 0; i < erase->count; i++) {
		if (erase->had[i]) {
			batch_wipe(store, batch, erase->shards[i], 1, 0);
		}
	}
	uv_mutex_lock(&store->indexing);
	rt_err err = log_write_batch(store, batch, &erase->info, "erase");
	if (err == RT_OK) {
		err = sync_wal(store, &erase->info);
	}
	if (err == RT_OK) {
		publish_erased(store, erase);
	}
	uv_mutex_unlock(&store->indexing);
	for (uint32_t i = 0; err == RT_OK && i < erase->count; i++) {
		if (erase->had[i]) {
			struct ps_run run = {.shard = erase->shards[i],
				.first = 1,
				.had_first = erase->first[i],
				.had_last = erase->last[i]};
			err = erase_rows(store, batch, &run, &erase->info);
		}
	}
	return err;
}

void ps_erase_run(struct ps_erase *erase, struct ps_store *store)
{
	bool any = false;
	RT_ASSERT(erase->count <= PS_ERASE_MAX);
	for (uint32_t i = 0; i < erase->count; i++) {
		const struct ps_shard *at = &store->shards[erase->shards[i]];
		RT_ASSERT(erase->shards[i] < store->log_count);
		erase->first[i] = log_load(&at->first);
		erase->last[i] = log_load(&at->last);
		erase->had[i] = erase->first[i] > 1 || erase->last[i] > 0;
		any = any || erase->had[i];
	}
	erase->err = ps_db_writable(store, &erase->info);
	if (erase->err != RT_OK || !any) {
		return;
	}
	erase->err = lower_erased(store, erase);
	if (erase->err != RT_OK) {
		return;
	}
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	step_erased(store, erase);
	erase->err = erase_all(store, batch, erase);
	step_erased(store, erase);
	rocksdb_writebatch_destroy(batch);
}

void ps_erase_done(const struct ps_erase *erase, struct ps_store *store)
{
	for (uint32_t i = 0; erase->err == RT_OK && i < erase->count; i++) {
		store->shards[erase->shards[i]].wipes_done += erase->had[i];
	}
}

/* ---- what the writer calls ---- */

rt_err ps_store_append(struct ps_store *store, const struct ps_log_row *rows, size_t row_count,
	const struct ps_meta_row *meta, size_t meta_count, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	info = info == NULL ? &local : info; /* log_fail keeps the text */
	RT_TRY(ps_db_writable(store, info));
	RT_TRY(add_rows(store, rows, row_count, info));
	for (size_t i = 0; i < meta_count; i++) {
		batch_meta(store, store->writing.batch, meta[i].key, meta[i].value);
	}
	RT_TRY(log_write_rows(store, info));
	uint64_t bytes = 0;
	uint64_t records = 0;
	for (size_t i = 0; i < row_count; i++) {
		bytes += PS_KEY_LOG + rows[i].record.size;
		records += rows[i].kind == PS_ROW_RECORD;
	}
	atomic_fetch_add_explicit(&store->counts.appended_records, records, memory_order_relaxed);
	atomic_fetch_add_explicit(&store->counts.appended_bytes, bytes, memory_order_relaxed);
	return RT_OK;
}

rt_err ps_store_sync(struct ps_store *store, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	info = info == NULL ? &local : info; /* log_fail keeps the text */
	RT_TRY(ps_db_writable(store, info));
	RT_TRY(sync_wal(store, info));
	for (uint32_t i = 0; i < store->writing.dirty_count; i++) {
		struct ps_shard *shard = &store->shards[store->writing.dirty[i]];
		uint64_t last = atomic_load_explicit(&shard->last, memory_order_relaxed);
		shard->dirty = false;
		ps_highwater_set(store->highwater, store->writing.dirty[i], last);
		atomic_store_explicit(&shard->durable, last, memory_order_release);
	}
	store->writing.dirty_count = 0;
	atomic_fetch_add_explicit(&store->counts.syncs, 1, memory_order_relaxed);
	rt_err err = ps_highwater_write(store->highwater, info);
	return err == RT_OK ? RT_OK : log_fail(store, err, info);
}
