/*
 * log.c - writes to the shards' logs: appends, cuts and wipes, and the journal's sync.
 *
 * A batch is first reduced to its net result: one sequence of consecutive records (a ps_run) for
 * each shard. All of these are then written to the journal in one append (a group).
 */
#include "persistence/log/checkpoint.h"
#include "persistence/log/log_rows.h"
#include "persistence/read/reader.h"
#include "runtime/base/clock.h"

#define AHEAD       3u   /* how many records ahead the writer prefetches */
#define AHEAD_BYTES 256u /* of each; the CPU fetches the rest by itself */

struct ps_change {
	struct ps_run run;
	uint64_t first; /* the log's first offset after the batch */
	size_t kept;    /* index of the shard's first record in plan->kept */
	uint32_t wipes;
	bool cut; /* true if the batch truncates records that were in the log before the batch */
};

struct ps_kept {
	const struct ps_log_row *row;
	uint64_t place;
};

struct log_batch {
	const struct ps_log_row *rows;
	const struct ps_meta_row *meta;
	size_t row_count, meta_count;
	struct ps_plan *plan;
	bool erases;
};

static uint64_t log_load(const _Atomic uint64_t *position)
{
	return atomic_load_explicit(position, memory_order_acquire);
}

static uint64_t log_max(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

uint64_t ps_shard_committed(const struct ps_shard *shard)
{
	uint64_t staged = atomic_load_explicit(&shard->staged, memory_order_relaxed);
	uint64_t known = log_max(shard->committed, log_load(&shard->watermark));
	if (staged >> PS_STAGED_BITS == (uint16_t)atomic_load(&shard->wipes)) {
		known = log_max(known, staged & ((UINT64_C(1) << PS_STAGED_BITS) - 1));
	}
	uint64_t durable = log_load(&shard->durable);
	return known < durable ? known : durable;
}

/* ---- reducing a batch's rows to a plan ---- */

static struct ps_change *plan_shard(struct ps_store *store, struct ps_plan *plan, uint32_t shard)
{
	const struct ps_shard *at = &store->shards[shard];
	struct ps_change *change = &plan->changes[plan->change_count++];
	*change = (struct ps_change){
		.run = {.shard = shard,
			.from = ps_tail_end(&at->tail),
			.committed = log_max(at->committed, ps_shard_committed(at))},
		.first = log_load(&at->first),
		.kept = plan->kept_count};
	return change;
}

/* Folds one record, truncation or wipe into the batch's net change of its shard. Returns false if a
 * truncation would remove committed records. */
static bool plan_row(struct ps_plan *plan, struct ps_change *change, const struct ps_log_row *row)
{
	struct ps_run *run = &change->run;
	if (row->kind == PS_ROW_RECORD) {
		RT_ASSERT(row->offset == run->from + run->count);
		plan->kept[change->kept + run->count++].row = row;
		run->committed = row->committed ? row->offset : run->committed;
	} else if (row->kind == PS_ROW_WIPE) {
		/* A log that never had a record has no rows in RocksDB to erase. */
		bool had = change->wipes == 0 && (run->from > 1 || change->cut);
		run->flags |= PS_RUN_WIPE | (had ? PS_RUN_ERASE : 0);
		change->first = run->from = row->offset;
		run->committed = row->offset - 1;
		run->count = 0;
		change->wipes++;
	} else if (row->offset <= run->committed || row->offset < change->first) {
		return false;
	} else if (row->offset < run->from) {
		change->cut = true;
		run->from = row->offset;
		run->count = 0;
	} else if (row->offset < run->from + run->count) {
		run->count = row->offset - run->from;
	}
	plan->kept_count = change->kept + run->count;
	return true;
}

/* Reduces the batch to one net change for each shard. The caller holds the lock `tails`, and no
 * other thread changes these rows' logs. */
static rt_err plan_rows(struct ps_store *store, struct log_batch *batch, struct rt_errinfo *info)
{
	struct ps_plan *plan = batch->plan;
	struct ps_change *change = NULL;
	for (size_t i = 0; i < batch->row_count; i++) {
		const struct ps_log_row *row = &batch->rows[i];
		RT_ASSERT(row->shard < store->log_count && row->offset > 0);
		if (change == NULL || change->run.shard != row->shard) {
			RT_ASSERT(change == NULL || change->run.shard < row->shard);
			change = plan_shard(store, plan, row->shard);
		}
		if (!plan_row(plan, change, row)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"shard %u: cannot truncate the log at offset %llu, which is "
				"committed",
				row->shard, (unsigned long long)row->offset);
		}
		batch->erases = batch->erases || (change->run.flags & PS_RUN_ERASE) != 0;
	}
	return RT_OK;
}

static rt_err plan_batch(struct ps_store *store, struct log_batch *batch, struct rt_errinfo *info)
{
	struct ps_plan *plan = batch->plan;
	plan->change_count = plan->kept_count = 0;
	if (!RT_ARRAY_RESERVE(plan->changes, plan->change_cap, (size_t)store->log_count) ||
		!RT_ARRAY_RESERVE(plan->kept, plan->kept_cap, batch->row_count)) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	uv_mutex_lock(&store->tails);
	rt_err err = plan_rows(store, batch, info);
	uv_mutex_unlock(&store->tails);
	return err;
}

/* ---- writing the plan, under the journal's lock ---- */

/* Another core has written the records, and in another order. */
static void log_prefetch(struct rt_bytes record)
{
	for (size_t at = 0; at < record.size && at < AHEAD_BYTES; at += RT_CACHELINE) {
		__builtin_prefetch(record.data + at);
	}
}

static rt_err log_write_group(
	struct ps_store *store, const struct log_batch *batch, struct rt_errinfo *info)
{
	struct ps_journal *journal = store->journal;
	const struct ps_plan *plan = batch->plan;
	uint64_t bytes = 0;
	for (size_t i = 0; i < plan->kept_count; i++) {
		bytes += plan->kept[i].row->record.size;
	}
	atomic_fetch_add_explicit(
		&store->counts.appended_records, plan->kept_count, memory_order_relaxed);
	atomic_fetch_add_explicit(&store->counts.appended_bytes,
		bytes + plan->kept_count * PS_KEY_LOG, memory_order_relaxed);
	for (size_t i = 0; i < batch->meta_count; i++) {
		bytes += batch->meta[i].key.size + batch->meta[i].value.size;
	}
	ps_journal_begin(
		journal, plan->change_count + plan->kept_count + batch->meta_count, bytes, info);
	uint64_t begin = journal->at;
	for (size_t i = 0; i < plan->change_count; i++) {
		const struct ps_change *change = &plan->changes[i];
		ps_journal_add_run(journal, &change->run);
		for (uint64_t j = 0; j < change->run.count; j++) {
			struct ps_kept *kept = &plan->kept[change->kept + j];
			if (change->kept + j + AHEAD < plan->kept_count) {
				log_prefetch(kept[AHEAD].row->record);
			}
			kept->place = ps_journal_add_record(journal, kept->row);
		}
	}
	for (size_t i = 0; i < batch->meta_count; i++) {
		ps_journal_add_meta(journal, &batch->meta[i]);
	}
	RT_TRY(ps_journal_end(journal));
	ps_checkpoint_note(store, journal->at - begin, begin == PS_SEGMENT_HEAD);
	return RT_OK;
}

/* Increments the sequence lock `cuts` of each shard that loses records. Called before and after the
 * batch, so `cuts` is odd in between, and a reader that misses a record can tell why. */
static void step_cuts(struct ps_store *store, const struct ps_plan *plan)
{
	for (size_t i = 0; i < plan->change_count; i++) {
		const struct ps_change *change = &plan->changes[i];
		if (change->cut || change->wipes > 0) {
			atomic_fetch_add(&store->shards[change->run.shard].cuts, 1);
		}
	}
}

/* Updates a shard's tail and offsets; the caller holds `tails`. The stores use release, so a thread
 * that sees an offset can read the records up to it. */
static void publish_change(
	struct ps_store *store, const struct ps_plan *plan, const struct ps_change *change)
{
	const struct ps_run *run = &change->run;
	struct ps_shard *at = &store->shards[run->shard];
	if (change->wipes > 0) {
		ps_tail_reset(&at->tail, run->from);
		ps_meta_put_number(store, PS_META_FLOOR, run->shard, run->from);
		atomic_fetch_add(&at->wipes, change->wipes);
		atomic_store_explicit(&at->watermark, run->from - 1, memory_order_release);
		atomic_store_explicit(&at->first, run->from, memory_order_release);
	}
	if (change->wipes > 0 || log_load(&at->durable) >= run->from) {
		atomic_store_explicit(&at->durable, run->from - 1, memory_order_release);
	}
	ps_tail_cut(&at->tail, run->from);
	for (uint64_t i = 0; i < run->count; i++) {
		ps_tail_push(&at->tail, plan->kept[change->kept + i].place);
	}
	at->committed = run->committed;
	atomic_store_explicit(&at->last, ps_tail_end(&at->tail) - 1, memory_order_release);
	if (!at->dirty) {
		at->dirty = true;
		store->writing.dirty[store->writing.dirty_count++] = run->shard;
	}
}

static void log_publish(struct ps_store *store, const struct log_batch *batch)
{
	uv_mutex_lock(&store->tails);
	for (size_t i = 0; i < batch->plan->change_count; i++) {
		publish_change(store, batch->plan, &batch->plan->changes[i]);
	}
	uv_mutex_unlock(&store->tails);
	for (size_t i = 0; i < batch->meta_count; i++) {
		ps_meta_put(store, &batch->meta[i]);
	}
}

rt_err ps_log_sync(struct ps_store *store, struct rt_errinfo *info)
{
	RT_TRY(ps_db_writable(store, info));
	RT_TRY(ps_db_stop(store, ps_journal_sync(store->journal, info), info));
	for (uint32_t i = 0; i < store->writing.dirty_count; i++) {
		struct ps_shard *shard = &store->shards[store->writing.dirty[i]];
		shard->dirty = false;
		atomic_store_explicit(
			&shard->durable, log_load(&shard->last), memory_order_release);
	}
	if (store->writing.dirty_count > 0) {
		atomic_store_explicit(
			&store->counts.logged, store->journal->number, memory_order_relaxed);
	}
	store->writing.dirty_count = 0;
	return RT_OK;
}

static rt_err log_commit(
	struct ps_store *store, const struct log_batch *batch, struct rt_errinfo *info)
{
	RT_TRY(ps_db_writable(store, info));
	RT_TRY(ps_db_stop(store, log_write_group(store, batch, info), info));
	log_publish(store, batch);
	return batch->erases ? ps_log_sync(store, info) : RT_OK;
}

/* Reduces a batch to its net changes, and writes them. A wipe (the emptying of a log) is durable in
 * the journal before its first row is deleted from RocksDB. The indexer and the checkpointer wait
 * meanwhile, then see a new wipe count, and drop their data of the old log. */
static rt_err log_append(struct ps_store *store, struct log_batch *batch, struct rt_errinfo *info)
{
	const struct ps_plan *plan = batch->plan;
	RT_TRY(plan_batch(store, batch, info));
	if (batch->erases) {
		uv_mutex_lock(&store->indexing);
	}
	step_cuts(store, plan);
	ps_journal_lock(store->journal);
	rt_err err = log_commit(store, batch, info);
	ps_journal_unlock(store->journal);
	for (size_t i = 0; batch->erases && err == RT_OK && i < plan->change_count; i++) {
		const struct ps_run *run = &plan->changes[i].run;
		if ((run->flags & PS_RUN_ERASE) != 0) {
			err = ps_db_stop(store, ps_rows_erase_all(store, run->shard, info), info);
		}
	}
	step_cuts(store, plan);
	if (batch->erases) {
		uv_mutex_unlock(&store->indexing);
	}
	return err;
}

/* ---- functions for the writer thread ---- */

rt_err ps_store_append(struct ps_store *store, const struct ps_log_row *rows, size_t row_count,
	const struct ps_meta_row *meta, size_t meta_count, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0}; /* ps_db_stop needs the text even if `info` is NULL */
	struct log_batch batch = {rows, meta, row_count, meta_count, &store->writing.plan, false};
	info = info == NULL ? &local : info;
	RT_TRY(ps_db_writable(store, info));
	return row_count + meta_count == 0 ? RT_OK : log_append(store, &batch, info);
}

rt_err ps_store_sync(struct ps_store *store, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	ps_journal_lock(store->journal);
	uint64_t began_ns = rt_clock_now_ns();
	atomic_store_explicit(&store->counts.sync_began_ns, began_ns, memory_order_relaxed);
	rt_err err = ps_log_sync(store, info == NULL ? &local : info);
	rt_latency_add(&store->counts.sync_times, rt_clock_now_ns() - began_ns, 1);
	atomic_store_explicit(&store->counts.sync_began_ns, 0, memory_order_relaxed);
	ps_journal_unlock(store->journal);
	atomic_fetch_add_explicit(&store->counts.syncs, err == RT_OK, memory_order_relaxed);
	return err;
}

/* ---- erasing logs that no thread is writing ---- */

static int by_shard(const void *left, const void *right)
{
	uint32_t a = ((const struct ps_log_row *)left)->shard;
	uint32_t b = ((const struct ps_log_row *)right)->shard;
	return a < b ? -1 : a > b;
}

void ps_erase_run(struct ps_erase *erase, struct ps_store *store)
{
	struct ps_log_row rows[PS_ERASE_MAX];
	struct ps_plan plan = {0};
	struct log_batch batch = {.rows = rows, .plan = &plan};
	RT_ASSERT(erase->count <= PS_ERASE_MAX);
	for (uint32_t i = 0; i < erase->count; i++) {
		erase->had[i] = ps_store_last_offset(store, erase->shards[i]) > 0;
		if (erase->had[i]) {
			rows[batch.row_count++] = (struct ps_log_row){
				.shard = erase->shards[i], .kind = PS_ROW_WIPE, .offset = 1};
		}
	}
	erase->err = ps_db_writable(store, &erase->info);
	if (erase->err == RT_OK && batch.row_count > 0) {
		qsort(rows, batch.row_count, sizeof(rows[0]), by_shard);
		erase->err = log_append(store, &batch, &erase->info);
	}
	free(plan.changes);
	free(plan.kept);
}

void ps_erase_done(const struct ps_erase *erase, struct ps_store *store)
{
	for (uint32_t i = 0; erase->err == RT_OK && i < erase->count; i++) {
		store->shards[erase->shards[i]].wipes_done += erase->had[i];
	}
}
