/*
 * indexer.c - the indexer thread, and the queues through which shard threads pass it records,
 * snapshots and barriers.
 */
#include "persistence/index/indexer.h"

#include <stdlib.h>
#include <sys/prctl.h>

#include "persistence/index/chunk.h"
#include "persistence/index/chunk_age.h"
#include "persistence/index/snapshots.h"
#include "persistence/tuning.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define BLOCK_BYTES     65536u
#define BLOCKS_KEPT     128u
#define TICK_MS         250u
#define HOUSEKEEPING_MS 1000u
#define RETRY_MS        500u /* delay between attempts while the disk is full */
/* Memtables are flushed after this many records. A crash may lose the index rows since then. */
#define FLUSH_RECORDS   524288u
#define SNAPSHOT_BATCH  (256u * 1024u) /* bytes per write; this many queued wake the indexer */
#define SNAPSHOT_BYTES  rt_budget(RT_BUDGET_SNAPSHOTS)

/* A buffer of staged records. A shard thread appends, and the indexer reads up to `published`. */
struct block {
	_Atomic(struct block *) next; /* set once, when this block is full */
	_Atomic size_t published;
	size_t used;  /* bytes appended so far; only the shard thread uses this field */
	size_t taken; /* bytes that the indexer has consumed; only the indexer uses this field */
	size_t cap;
	struct block *link; /* next in the indexer's `held` or `spare` list */
	_Alignas(8) uint8_t bytes[];
};

struct ps_stage {
	struct ps_indexer *indexer;
	struct block *tail;                        /* the shard thread appends here */
	uint64_t unflushed;                        /* queued since the last ps_stage_flush */
	_Alignas(RT_CACHELINE) struct block *head; /* the indexer reads here */
};

struct snapshot_node {
	struct snapshot_node *next;
	uint32_t shard;
	/* how often the shard's log had been emptied (wiped) when the snapshot was queued */
	uint32_t wipes;
	/* Identifies the shard's newest sweep when the snapshot was queued. A later sweep may
	 * remove the events that the snapshot was built from. */
	uint64_t sweep;
	struct rt_bytes pid;
	struct ps_snapshot snapshot;
	size_t size;
	uint8_t bytes[];
};

struct ps_indexer {
	/* Set at start. */
	struct ps_store *store;
	struct ps_stage *stages;
	uint32_t stage_count;
	struct rt_background thread;

	/* Guarded by thread.lock. */
	bool woken;
	struct block *spare;
	uint32_t spare_count;
	struct snapshot_node *snapshots, **snapshots_tail;
	size_t snapshot_bytes;
	struct ps_barrier *barriers;

	/* Owned by the indexer thread. */
	struct ps_chunk *chunk;
	/* blocks of queued records that are fully read, but that `chunk` still points into */
	struct block *held;
	uint64_t pending; /* records in the chunk, including those without rows */
	struct ps_chunk_age age;
	uint64_t unsaved; /* records indexed since the index was last flushed */
	uint64_t kept_ms; /* when housekeeping last ran */
	/* how often the journal had been synced when the file SYNCED (journal/synced.h) was last
	 * synced */
	uint64_t syncs;
	uint64_t full_ms; /* when the disk was last full; 0 if it has space */
	struct ps_tuning tuning;
	struct ps_barrier *waiting;
};

/* ---- shard thread side ---- */

static struct block *block_new(struct ps_indexer *indexer, size_t size)
{
	struct block *block = NULL;
	if (size <= BLOCK_BYTES) {
		uv_mutex_lock(&indexer->thread.lock);
		block = indexer->spare;
		if (block != NULL) {
			indexer->spare = block->link;
			indexer->spare_count--;
		}
		uv_mutex_unlock(&indexer->thread.lock);
		size = BLOCK_BYTES;
	}
	if (block == NULL) {
		/* Abort if out of memory, because a committed record must not be dropped. */
		block = RT_MUST(malloc(sizeof(*block) + size));
		block->cap = size;
	}
	atomic_init(&block->next, NULL);
	atomic_init(&block->published, 0);
	block->used = 0;
	block->taken = 0;
	block->link = NULL;
	return block;
}

struct ps_stage *ps_indexer_stage(struct ps_indexer *indexer, uint32_t thread)
{
	RT_ASSERT(thread < indexer->stage_count);
	return &indexer->stages[thread];
}

uint64_t ps_indexer_backlog(const struct ps_indexer *indexer)
{
	return ps_store_backlog(indexer->store);
}

static void wake_indexer(struct ps_indexer *indexer)
{
	uv_mutex_lock(&indexer->thread.lock);
	indexer->woken = true;
	uv_mutex_unlock(&indexer->thread.lock);
	uv_cond_signal(&indexer->thread.wake);
}

void ps_stage_record(
	struct ps_stage *stage, uint32_t shard, uint64_t offset, const struct ps_record *record)
{
	RT_ASSERT(shard < stage->indexer->store->log_count && offset > 0);
	size_t size = ps_staged_size(record);
	struct block *block = stage->tail;
	if (block->cap - block->used < size) {
		struct block *more = block_new(stage->indexer, size);
		ps_stage_flush(stage);
		/* This release pairs with the indexer's acquire load of `next`, after which the
		 * indexer moves on from the old block. */
		atomic_store_explicit(&block->next, more, memory_order_release);
		stage->tail = block = more;
		if (ps_store_backlog(stage->indexer->store) >= PS_CHUNK_RECORDS) {
			wake_indexer(stage->indexer);
		}
	}
	struct ps_staged *staged = (struct ps_staged *)(void *)(block->bytes + block->used);
	ps_staged_put(staged, shard, offset, record);
	struct ps_shard *at = &stage->indexer->store->shards[shard];
	staged->wipes = (uint16_t)at->wipes_done;
	ps_shard_stage(at, offset);
	if (at->wipes_done == atomic_load_explicit(&at->wipes, memory_order_relaxed)) {
		ps_sweep_state_note(&at->sweep, offset, record);
	}
	block->used += size;
	stage->unflushed += ps_staged_weight(staged);
}

void ps_stage_flush(struct ps_stage *stage)
{
	if (stage->unflushed == 0) {
		return;
	}
	atomic_fetch_add_explicit(
		&stage->indexer->store->counts.staged, stage->unflushed, memory_order_relaxed);
	stage->unflushed = 0;
	/* Release: pairs with the indexer's acquire of published. */
	atomic_store_explicit(&stage->tail->published, stage->tail->used, memory_order_release);
}

void ps_stage_snapshot(struct ps_stage *stage, uint32_t shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot)
{
	struct ps_indexer *indexer = stage->indexer;
	size_t size = sizeof(struct snapshot_node) + pid.size + snapshot->state.size;
	struct snapshot_node *node = malloc(size);
	if (node == NULL) {
		return;
	}
	rt_bytes_put(rt_bytes_put(node->bytes, pid), snapshot->state);
	node->next = NULL;
	node->shard = shard;
	node->wipes = indexer->store->shards[shard].wipes_done;
	node->sweep = indexer->store->shards[shard].sweep.newest;
	node->size = size;
	node->pid = rt_bytes_of(node->bytes, pid.size);
	node->snapshot = *snapshot;
	node->snapshot.state = rt_bytes_of(node->bytes + pid.size, snapshot->state.size);
	uv_mutex_lock(&indexer->thread.lock);
	bool space = indexer->snapshot_bytes + size <= SNAPSHOT_BYTES && !indexer->thread.stopping;
	if (space) {
		*indexer->snapshots_tail = node;
		indexer->snapshots_tail = &node->next;
		indexer->snapshot_bytes += size;
	}
	bool wake = !indexer->woken && indexer->snapshot_bytes >= SNAPSHOT_BATCH;
	uv_mutex_unlock(&indexer->thread.lock);
	if (wake) {
		wake_indexer(indexer);
	}
	if (!space) {
		free(node);
	}
}

void ps_stage_barrier(struct ps_stage *stage, struct ps_barrier *barrier)
{
	struct ps_indexer *indexer = stage->indexer;
	ps_stage_flush(stage);
	uv_mutex_lock(&indexer->thread.lock);
	barrier->next = indexer->barriers;
	indexer->barriers = barrier;
	indexer->woken = true;
	uv_mutex_unlock(&indexer->thread.lock);
	uv_cond_signal(&indexer->thread.wake);
}

/* ---- indexer thread ---- */

static void release_blocks(struct ps_indexer *indexer)
{
	while (indexer->held != NULL) {
		struct block *block = indexer->held;
		indexer->held = block->link;
		uv_mutex_lock(&indexer->thread.lock);
		bool keep = block->cap == BLOCK_BYTES && indexer->spare_count < BLOCKS_KEPT;
		if (keep) {
			block->link = indexer->spare;
			indexer->spare = block;
			indexer->spare_count++;
		}
		uv_mutex_unlock(&indexer->thread.lock);
		if (!keep) {
			free(block);
		}
	}
}

static void indexer_fail(struct ps_indexer *indexer, const char *text)
{
	(void)ps_db_fail(indexer->store, RT_MUST(strdup(text)), NULL, "index");
}

/* Pauses indexing on a full disk, and returns false. The chunk is kept for a retry. Nothing is
 * lost: the node rejects commands meanwhile, and entities keep unindexed events in memory. */
static bool indexer_disk_full(struct ps_indexer *indexer, const struct rt_errinfo *info)
{
	if (indexer->full_ms == 0) {
		rt_log(RT_LOG_WARN, "store",
			"indexing is paused until there is free disk space: %s", info->text);
	}
	indexer->full_ms = rt_clock_now_ms();
	uv_mutex_lock(&indexer->store->lock);
	atomic_store(&indexer->store->index_waits, true);
	uv_cond_broadcast(&indexer->store->space);
	uv_mutex_unlock(&indexer->store->lock);
	return false;
}

/* Writes the chunk. Returns false, and keeps the chunk, if the disk is full. */
static bool write_chunk(struct ps_indexer *indexer)
{
	struct ps_store *store = indexer->store;
	struct rt_errinfo info = {0};
	if (indexer->full_ms != 0 && rt_clock_now_ms() - indexer->full_ms < RETRY_MS) {
		return false;
	}
	rt_err err = ps_db_writable(store, NULL);
	if (err == RT_OK) {
		err = ps_chunk_write(indexer->chunk, &info);
		if (err == RT_E_NOSPACE && ps_db_writable(store, NULL) == RT_OK) {
			return indexer_disk_full(indexer, &info);
		}
		if (err != RT_OK) {
			indexer_fail(indexer, info.text);
		}
	}
	indexer->full_ms = 0;
	atomic_store(&store->index_waits, false);
	/* Clear the chunk even after a failure: the next open rebuilds its rows from the log. */
	ps_chunk_clear(indexer->chunk);
	ps_tuning_pace_compactions(store); /* The chunk may have added a file. */
	release_blocks(indexer);
	indexer->unsaved += indexer->pending;
	uv_mutex_lock(&store->lock);
	/* Update under the lock, so that a writer that is about to wait cannot miss the signal. */
	atomic_fetch_add_explicit(&store->counts.indexed, indexer->pending, memory_order_release);
	uv_cond_broadcast(&store->space);
	uv_mutex_unlock(&store->lock);
	indexer->pending = 0;
	return true;
}

/* Adds the records that one shard thread has published to the chunk, until the chunk is full. */
static void drain_stage(struct ps_indexer *indexer, struct ps_stage *stage)
{
	for (;;) {
		struct block *block = stage->head;
		struct block *next = atomic_load_explicit(&block->next, memory_order_acquire);
		size_t end = atomic_load_explicit(&block->published, memory_order_acquire);
		while (block->taken < end && indexer->pending < PS_CHUNK_RECORDS) {
			const struct ps_staged *staged =
				(const struct ps_staged *)(void *)(block->bytes + block->taken);
			if (ps_chunk_add(indexer->chunk, staged) != RT_OK) {
				indexer_fail(indexer, "out of memory");
			}
			block->taken += ps_staged_bytes(staged);
			if (indexer->pending == 0) {
				indexer->age = (struct ps_chunk_age){.since_ms = rt_clock_now_ms()};
			}
			indexer->age.is_awaited |= staged->is_awaited;
			indexer->pending += ps_staged_weight(staged);
		}
		/* `next` was read before the block's `published` size (`end`), so if there is a
		 * next block, nothing more is added to this block. */
		if (block->taken < end || next == NULL) {
			return;
		}
		stage->head = next;
		block->link = indexer->held;
		indexer->held = block;
	}
}

/* Writes and frees the first snapshots of the list, and returns the rest. */
static struct snapshot_node *write_snapshot_batch(
	struct ps_store *store, struct snapshot_node *node)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	uv_mutex_lock(&store->indexing);
	for (size_t bytes = 0; node != NULL && bytes < SNAPSHOT_BATCH;) {
		struct snapshot_node *next = node->next;
		const struct ps_shard *at = &store->shards[node->shard];
		if (node->wipes == at->wipes && node->sweep == at->sweep.newest) {
			ps_snapshots_add(store, batch,
				&(struct ps_id){.shard = node->shard, .pid = node->pid},
				&node->snapshot);
		}
		bytes += node->size;
		free(node);
		node = next;
	}
	rt_err err = ps_snapshots_write(store, batch, NULL);
	RT_MAYBE(err != RT_OK); /* an error has already failed the store */
	uv_mutex_unlock(&store->indexing);
	rocksdb_writebatch_destroy(batch);
	return node;
}

static void write_snapshots(struct ps_indexer *indexer)
{
	uv_mutex_lock(&indexer->thread.lock);
	struct snapshot_node *node = indexer->snapshots;
	indexer->snapshots = NULL;
	indexer->snapshots_tail = &indexer->snapshots;
	indexer->snapshot_bytes = 0;
	uv_mutex_unlock(&indexer->thread.lock);
	while (node != NULL) {
		node = write_snapshot_batch(indexer->store, node);
	}
}

static void indexer_housekeeping(struct ps_indexer *indexer)
{
	struct ps_store *store = indexer->store;
	uint64_t now = rt_clock_now_ms();
	if (now - indexer->kept_ms < HOUSEKEEPING_MS) {
		return;
	}
	indexer->kept_ms = now;
	ps_store_update_space(store);
	ps_tuning_fit_cache(store, &indexer->tuning);
	uint64_t syncs = atomic_load_explicit(&store->counts.syncs, memory_order_relaxed);
	if (syncs != indexer->syncs && ps_db_writable(store, NULL) == RT_OK) {
		struct rt_errinfo info = {0};
		indexer->syncs = syncs;
		(void)ps_db_stop(store, ps_synced_sync(&store->journal->synced, &info), &info);
	}
	if (indexer->unsaved >= FLUSH_RECORDS && !ps_store_space_low(store) &&
		ps_db_writable(store, NULL) == RT_OK) {
		indexer->unsaved = 0;
		rt_err err = ps_chunk_save(store, false, NULL);
		RT_MAYBE(err != RT_OK); /* an error has already failed the store */
	}
}

/* Waits for work, and takes over the new barriers (requests to index a thread's queued records at
 * once). Returns false if the thread must stop. Records queued before a barrier were published
 * before it, so the next drain_stage sees them. */
static bool indexer_wait_for_work(struct ps_indexer *indexer)
{
	uv_mutex_lock(&indexer->thread.lock);
	if (!indexer->woken && !indexer->thread.stopping) {
		uv_cond_timedwait(
			&indexer->thread.wake, &indexer->thread.lock, TICK_MS * RT_NS_PER_MS);
	}
	indexer->woken = false;
	bool stopping = indexer->thread.stopping;
	while (indexer->barriers != NULL) {
		struct ps_barrier *barrier = indexer->barriers;
		indexer->barriers = barrier->next;
		barrier->next = indexer->waiting;
		indexer->waiting = barrier;
	}
	uv_mutex_unlock(&indexer->thread.lock);
	return !stopping;
}

static void release_barriers(struct ps_indexer *indexer)
{
	while (indexer->waiting != NULL) {
		struct ps_barrier *barrier = indexer->waiting;
		/* Read `next` first: after the post, the shard thread owns the barrier. */
		indexer->waiting = barrier->next;
		barrier->post.next = NULL;
		rt_thread_post(barrier->thread, &barrier->post);
	}
}

/* Collects the records that the shard threads have queued, and writes their index rows if they are
 * many or old enough, or if `now` is set. Returns false if the disk is full. */
static bool write_ripe(struct ps_indexer *indexer, bool now)
{
	for (;;) {
		for (uint32_t i = 0; i < indexer->stage_count; i++) {
			drain_stage(indexer, &indexer->stages[i]);
		}
		bool full = indexer->pending >= PS_CHUNK_RECORDS;
		bool ripe = indexer->pending > 0 &&
			    (full || now ||
				    ps_chunk_is_old(
					    &indexer->age, indexer->pending, rt_clock_now_ms()));
		if (ripe && !write_chunk(indexer)) {
			return false;
		}
		if (!full) {
			return true;
		}
	}
}

static void indexer_run(void *arg)
{
	struct ps_indexer *indexer = arg;
	prctl(PR_SET_NAME, "ps-indexer");
	rocksdb_set_perf_level(rocksdb_disable);
	bool go = true;
	while (go) {
		go = indexer_wait_for_work(indexer);
		bool now = !go || indexer->waiting != NULL;
		if (write_ripe(indexer, now) && go &&
			ps_db_writable(indexer->store, NULL) == RT_OK) {
			release_barriers(indexer);
		}
		write_snapshots(indexer);
		indexer_housekeeping(indexer);
	}
}

static void indexer_free(struct ps_indexer *indexer)
{
	release_blocks(indexer);
	for (uint32_t i = 0; i < indexer->stage_count; i++) {
		for (struct block *block = indexer->stages[i].head; block != NULL;) {
			struct block *next = atomic_load(&block->next);
			free(block);
			block = next;
		}
	}
	while (indexer->spare != NULL) {
		struct block *block = indexer->spare;
		indexer->spare = block->link;
		free(block);
	}
	ps_chunk_free(indexer->chunk);
	rt_background_done(&indexer->thread);
	free(indexer->stages);
	free(indexer);
}

rt_err ps_indexer_start(
	struct ps_store *store, uint32_t threads, struct ps_indexer **out, struct rt_errinfo *info)
{
	RT_ASSERT(threads > 0);
	struct ps_indexer *indexer = RT_MUST(calloc(1, sizeof(*indexer)));
	rt_background_init(&indexer->thread);
	indexer->store = store;
	indexer->kept_ms = rt_clock_now_ms();
	indexer->snapshots_tail = &indexer->snapshots;
	indexer->chunk = ps_chunk_new(store);
	const uint32_t helpers = threads / PS_THREADS_PER_HELPER;
	store->index_pool.limit = helpers < PS_CHUNK_SLICES ? helpers : PS_CHUNK_SLICES - 1;
	indexer->stages = RT_MUST(aligned_alloc(RT_CACHELINE, threads * sizeof(*indexer->stages)));
	memset(indexer->stages, 0, threads * sizeof(*indexer->stages));
	indexer->stage_count = threads;
	for (uint32_t i = 0; i < threads; i++) {
		struct ps_stage *stage = &indexer->stages[i];
		stage->indexer = indexer;
		stage->head = stage->tail = block_new(indexer, 0);
	}
	if (!rt_background_start(&indexer->thread, indexer_run, indexer)) {
		indexer_free(indexer);
		return rt_errinfo_set(info, RT_E_NOMEM, "cannot start the indexer thread");
	}
	*out = indexer;
	return RT_OK;
}

void ps_indexer_stop(struct ps_indexer *indexer)
{
	if (indexer == NULL) {
		return;
	}
	rt_background_stop(&indexer->thread);
	indexer_free(indexer);
}
