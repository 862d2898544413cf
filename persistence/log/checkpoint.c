/*
 * checkpoint.c - runs one checkpoint: writes committed tails into table files, ingests them, and
 * drops old journal segments.
 */
#include "persistence/log/checkpoint.h"

#include <stdio.h>

#include "persistence/table.h"

#define FILE_BYTES    (64u * 1024u * 1024u) /* record bytes per table file */
#define SEGMENT_MAX   (32u * 1024u * 1024u)
#define SEGMENTS      8u /* journal segments per checkpoint */
/* A checkpoint writes no table file for a shard that has few records in the journal. The threshold
 * is set so that these records total at most 1/16 of the journal growth at which a checkpoint is
 * due. */
#define SHORT_SHARE   16u
/* A checkpoint leaves the newest records in the journal, since they may be uncommitted. They amount
 * to 1/16 of the journal growth at which a checkpoint is due. */
#define RECENT_SHARE  16u
#define META_JOURNAL  "\0journal"
/* The size of the row META_JOURNAL, which has three numbers: the first journal segment that
 * recovery needs, the first group in that segment, and the last group whose meta rows and deletions
 * are durable in RocksDB. */
#define JOURNAL_BYTES 24u

/* A finished table file that awaits ingestion into RocksDB. */
struct piece {
	uint32_t shard, wipes;
	uint64_t end; /* the offset after the file's last record */
	char *path;
};

struct checkpoint {
	struct ps_store *store;
	const _Atomic bool *stop;
	struct rt_errinfo *info;
	uint64_t bytes; /* journal growth at which a checkpoint is due */
	/* The checkpoint moves a shard's records into a RocksDB table file if the shard has at
	 * least this many committed bytes in the journal. With UINT64_MAX, it does so only for the
	 * shards that ps_checkpoint_is_wanted selects. */
	uint64_t least;
	/* Guards `pieces`, the first error with its `info`, and the creation of spare segments. */
	uv_mutex_t lock;
	struct piece *pieces;
	size_t piece_count, piece_cap;
	_Atomic rt_err err;
};

/* The work of one thread on one shard. */
struct checkpoint_part {
	struct checkpoint *checkpoint;
	uint32_t shard;
	struct ps_table table; /* the file that is being written */
	uint64_t next, filled;
	rt_err err;
	struct rt_errinfo info;
};

/* ---- spare segments ---- */

static uint64_t checkpoint_segment_bytes(const struct ps_store *store)
{
	uint64_t size = store->checkpoint.bytes / SEGMENTS / PS_PAGE * PS_PAGE + 2 * PS_PAGE;
	return size < SEGMENT_MAX ? size : SEGMENT_MAX;
}

/* Preallocates spare journal segments. If disk space is low and a spare exists, leaves the space to
 * RocksDB. */
static rt_err checkpoint_provide(struct ps_store *store, struct rt_errinfo *info)
{
	atomic_store(&store->checkpoint.asked, false);
	if (ps_store_space_low(store) && store->journal->spares > 0) {
		return RT_OK;
	}
	rt_err err = ps_journal_provide(store->journal, checkpoint_segment_bytes(store), info);
	if (err == RT_E_NOSPACE) {
		/* The disk is full. Refresh the free space, so that the node rejects commands
		 * before the preallocated segments run out. */
		ps_store_update_space(store);
		return err;
	}
	return ps_db_stop(store, err, info);
}

/* ---- table files ---- */

static bool checkpoint_is_stopped(const struct checkpoint *checkpoint)
{
	return checkpoint->stop != NULL &&
	       atomic_load_explicit(checkpoint->stop, memory_order_relaxed);
}

static bool checkpoint_put(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct checkpoint_part *part = arg;
	struct checkpoint *checkpoint = part->checkpoint;
	uint8_t key[PS_KEY_LOG];
	ps_table_put(&part->table, ps_key_log(key, part->shard, offset), record);
	part->next = offset + 1;
	part->filled += record.size;
	/* The journal's writer keeps appending during the checkpoint, so supply it with
	 * preallocated segment files when it asks. */
	if (atomic_load_explicit(&checkpoint->store->checkpoint.asked, memory_order_relaxed) &&
		uv_mutex_trylock(&checkpoint->lock) == 0) {
		part->err = checkpoint_provide(checkpoint->store, &part->info);
		uv_mutex_unlock(&checkpoint->lock);
	}
	return part->err == RT_OK && part->filled < FILE_BYTES &&
	       !checkpoint_is_stopped(checkpoint);
}

static bool checkpoint_was_wiped(
	const struct checkpoint *checkpoint, uint32_t shard, uint32_t wipes)
{
	return atomic_load(&checkpoint->store->shards[shard].wipes) != wipes;
}

static rt_err checkpoint_write_file(struct checkpoint_part *part, uint32_t wipes, uint64_t upto)
{
	struct checkpoint *checkpoint = part->checkpoint;
	struct ps_store *store = checkpoint->store;
	RT_TRY(ps_store_check_space(store, &part->info));
	ps_table_init(&part->table, store, PS_LOG, 0);
	part->filled = 0;
	rt_err err = ps_store_read(
		store, part->shard, part->next, upto, checkpoint_put, part, &part->info);
	err = checkpoint_was_wiped(checkpoint, part->shard, wipes)
		      ? RT_OK
		      : ps_db_stop(store, err, &part->info);
	if (part->filled > 0) {
		RT_TRY(ps_table_finish(&part->table, &part->info));
		uv_mutex_lock(&checkpoint->lock);
		RT_ARRAY_GROW(
			checkpoint->pieces, checkpoint->piece_cap, checkpoint->piece_count + 1);
		checkpoint->pieces[checkpoint->piece_count++] = (struct piece){
			part->shard, wipes, part->next, RT_MUST(strdup(part->table.path))};
		uv_mutex_unlock(&checkpoint->lock);
	}
	return err != RT_OK ? err : part->err;
}

/* Returns the size of the tail's first `count` records, but stops counting at `enough` bytes. */
static uint64_t checkpoint_tail_bytes(const struct ps_tail *tail, uint64_t count, uint64_t enough)
{
	uint64_t bytes = 0;
	for (uint64_t i = 0; i < count && bytes < enough; i++) {
		bytes += ps_place_size(tail->places[i]);
	}
	return bytes;
}

/* Returns true if a committed sweep cannot be applied until a checkpoint moves its last record out
 * of the journal. The caller holds the lock `tails`. */
static bool checkpoint_holds_sweep(const struct ps_shard *at)
{
	const uint64_t newest = at->sweep.newest;
	return newest > at->sweep.applied && newest >= at->tail.from &&
	       newest <= ps_shard_committed(at);
}

bool ps_checkpoint_is_wanted(struct ps_store *store, uint32_t shard)
{
	uv_mutex_lock(&store->tails);
	const bool wanted = checkpoint_holds_sweep(&store->shards[shard]);
	uv_mutex_unlock(&store->tails);
	return wanted;
}

static rt_err checkpoint_write_shard(struct checkpoint_part *part)
{
	struct checkpoint *checkpoint = part->checkpoint;
	struct ps_shard *at = &checkpoint->store->shards[part->shard];
	uv_mutex_lock(&checkpoint->store->tails);
	uint32_t wipes = atomic_load(&at->wipes);
	uint64_t upto = ps_shard_committed(at);
	part->next = at->tail.from;
	bool worth = checkpoint_holds_sweep(at) ||
		     (upto >= part->next && checkpoint->least != UINT64_MAX &&
			     checkpoint_tail_bytes(&at->tail, upto + 1 - part->next,
				     checkpoint->least) >= checkpoint->least);
	uv_mutex_unlock(&checkpoint->store->tails);
	while (worth && part->next <= upto && !checkpoint_is_stopped(checkpoint) &&
		!checkpoint_was_wiped(checkpoint, part->shard, wipes)) {
		RT_TRY(checkpoint_write_file(part, wipes, upto));
	}
	return RT_OK;
}

static void checkpoint_write_part(void *arg, size_t shard)
{
	struct checkpoint *checkpoint = arg;
	struct checkpoint_part part = {.checkpoint = checkpoint, .shard = (uint32_t)shard};
	const rt_err err = checkpoint->err == RT_OK ? checkpoint_write_shard(&part) : RT_OK;
	if (err == RT_OK) {
		return;
	}
	uv_mutex_lock(&checkpoint->lock);
	if (checkpoint->err == RT_OK) {
		checkpoint->err = err;
		*checkpoint->info = part.info;
	}
	uv_mutex_unlock(&checkpoint->lock);
}

/* Ingests the finished table files, after which their records are no longer read from the journal.
 * The caller holds the lock `indexing`, so no log is erased meanwhile. */
static rt_err checkpoint_move_in(struct checkpoint *checkpoint)
{
	struct ps_store *store = checkpoint->store;
	const char **paths = RT_MUST(calloc(checkpoint->piece_count + 1, sizeof(*paths)));
	size_t count = 0;
	for (size_t i = 0; i < checkpoint->piece_count; i++) {
		if (!checkpoint_was_wiped(
			    checkpoint, checkpoint->pieces[i].shard, checkpoint->pieces[i].wipes)) {
			paths[count++] = checkpoint->pieces[i].path;
		}
	}
	rt_err err = count == 0 ? RT_OK
				: ps_tables_move_in(store, PS_LOG, paths, count, checkpoint->info);
	free(paths);
	for (size_t i = 0; err == RT_OK && i < checkpoint->piece_count; i++) {
		const struct piece *piece = &checkpoint->pieces[i];
		if (!checkpoint_was_wiped(checkpoint, piece->shard, piece->wipes)) {
			uv_mutex_lock(&store->tails);
			ps_tail_drop(&store->shards[piece->shard].tail, piece->end);
			uv_mutex_unlock(&store->tails);
		}
	}
	return err;
}

/* Writes and ingests the table files. Finished files are ingested even if the disk filled up. */
static rt_err checkpoint_write_files(struct checkpoint *checkpoint)
{
	struct ps_store *store = checkpoint->store;
	const int failed = uv_mutex_init(&checkpoint->lock);
	RT_ASSERT(failed == 0);
	ps_pool_run(&store->checkpoint_pool, store->log_count, checkpoint_write_part, checkpoint);
	uv_mutex_destroy(&checkpoint->lock);
	rt_err err = checkpoint->err;
	if (ps_db_writable(store, NULL) == RT_OK) {
		uv_mutex_lock(&store->indexing);
		rt_err moved = checkpoint_move_in(checkpoint);
		uv_mutex_unlock(&store->indexing);
		err = moved != RT_OK ? moved : err;
	}
	for (size_t i = 0; i < checkpoint->piece_count; i++) {
		(void)remove(checkpoint->pieces[i].path); /* already gone if it was ingested */
		free(checkpoint->pieces[i].path);
	}
	free(checkpoint->pieces);
	return err;
}

/* ---- tails that stay in the journal ---- */

/* Copies a shard's tail (its records that are only in the journal) to the journal's end. The copies
 * are one atomic write, so that a replay replaces the whole old tail or none of it. The caller
 * holds the journal's lock, so no tail changes. */
static rt_err carry_tail(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	struct ps_journal *journal = store->journal;
	struct ps_tail *tail = &store->shards[shard].tail;
	struct ps_tail carried = {.from = tail->from};
	struct ps_fetch fetch = {.shard = shard, .count = 1};
	const struct ps_run run = {.shard = shard,
		.from = tail->from,
		.count = tail->count,
		.committed = store->shards[shard].committed};
	rt_err err = RT_OK;
	ps_journal_begin(journal, 1 + tail->count,
		checkpoint_tail_bytes(tail, tail->count, UINT64_MAX), info);
	ps_journal_add_run(journal, &run);
	for (size_t i = 0; err == RT_OK && i < tail->count; i++) {
		fetch.offsets[0] = tail->from + i;
		fetch.places[0] = tail->places[i];
		err = ps_journal_fetch(journal, &fetch, info);
		if (err == RT_OK) {
			const struct ps_log_row row = {.shard = shard,
				.offset = tail->from + i,
				.record = fetch.records[0]};
			ps_tail_push(&carried, ps_journal_add_record(journal, &row));
		}
	}
	err = err == RT_OK ? ps_journal_end(journal) : err;
	if (err == RT_OK) {
		struct ps_tail old = *tail;
		uv_mutex_lock(&store->tails);
		*tail = carried;
		uv_mutex_unlock(&store->tails);
		carried = old;
	}
	free(carried.places);
	free(fetch.memory);
	return ps_db_stop(store, err, info);
}

/* Returns the journal segment that holds the first record of the shard's tail, or the segment
 * `start` if that is older or the tail is empty. The caller holds the journal's lock. */
static const struct ps_segment *carry_begins(
	struct ps_store *store, uint32_t shard, const struct ps_segment *start)
{
	const struct ps_tail *tail = &store->shards[shard].tail;
	const struct ps_segment *segment =
		tail->count == 0 ? start : ps_journal_segment(store->journal, tail->places[0]);
	return segment->number < start->number ? segment : start;
}

/* Copies each shard's tail (its records that are only in the journal) to the journal's end if the
 * tail begins before the segment *start, so that older segments can be dropped. The copies may take
 * at most half of the space that this frees. For a tail that does not fit, such as a long one that
 * waits for a quorum, moves *start back to the tail's first segment instead. */
static rt_err checkpoint_carry(struct checkpoint *checkpoint, const struct ps_segment **start)
{
	struct ps_store *store = checkpoint->store;
	struct ps_journal *journal = store->journal;
	uint64_t allowed = ((*start)->base - journal->segments[0]->base) / 2;
	rt_err err = RT_OK;
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		const struct ps_tail *tail = &store->shards[shard].tail;
		ps_journal_lock(journal);
		const struct ps_segment *begins = carry_begins(store, shard, *start);
		uint64_t bytes =
			begins == *start ? 0 : checkpoint_tail_bytes(tail, tail->count, UINT64_MAX);
		if (bytes > allowed || bytes > PS_GROUP_MAX / 2) {
			*start = begins;
		} else if (bytes > 0) {
			allowed -= bytes;
			err = ps_db_writable(store, checkpoint->info);
			err = err == RT_OK ? carry_tail(store, shard, checkpoint->info) : err;
		}
		ps_journal_unlock(journal);
		err = err == RT_OK ? checkpoint_provide(store, checkpoint->info) : err;
	}
	return err;
}

/* ---- the journal's start position, saved in RocksDB ---- */

static struct rt_bytes checkpoint_key(void)
{
	return rt_bytes_of(META_JOURNAL, sizeof(META_JOURNAL) - 1);
}

rt_err ps_checkpoint_load(struct ps_store *store, struct ps_start *out, struct rt_errinfo *info)
{
	struct rt_bytes row;
	*out = (struct ps_start){1, 1};
	if (ps_store_meta_get(store, checkpoint_key(), &row, info) != RT_OK) {
		return RT_OK;
	}
	bool good = row.size == JOURNAL_BYTES;
	if (good) {
		*out = (struct ps_start){ps_get_u64(row.data), ps_get_u64(row.data + 8)};
		store->checkpoint.saved = ps_get_u64(row.data + 16);
	}
	rt_bytes_free(row);
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_CORRUPT,
			      "%s: the stored start position of the journal is damaged",
			      store->db_dir);
}

/* Syncs the journal, and adds its start position and the new meta rows to the batch. The locks
 * ensure that the batch has only durable data, and that no wipe of a log is half done. */
static rt_err checkpoint_gather(struct ps_store *store, const struct ps_segment *start,
	rocksdb_writebatch_t *batch, bool *erased, struct rt_errinfo *info)
{
	struct ps_journal *journal = store->journal;
	uv_mutex_lock(&store->indexing);
	ps_journal_lock(journal);
	rt_err err = ps_log_sync(store, info);
	if (err == RT_OK &&
		(journal->number > store->checkpoint.saved || start != journal->segments[0])) {
		uint8_t row[JOURNAL_BYTES];
		ps_put_u64(ps_put_u64(ps_put_u64(row, start->number), start->first_group),
			journal->number);
		ps_meta_put(store,
			&(struct ps_meta_row){checkpoint_key(), rt_bytes_of(row, sizeof(row))});
		ps_meta_take_new(store, batch);
		store->checkpoint.saved = journal->number;
		*erased = store->checkpoint.erased;
		store->checkpoint.erased = false;
	}
	ps_journal_unlock(journal);
	uv_mutex_unlock(&store->indexing);
	return err;
}

static rt_err checkpoint_save_from(
	struct ps_store *store, const struct ps_segment *start, struct rt_errinfo *info)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	bool erased = false;
	rt_err err = checkpoint_gather(store, start, batch, &erased, info);
	for (int family = 0; erased && err == RT_OK && family < PS_META; family++) {
		err = ps_db_flush(store, (enum ps_family)family, info);
	}
	err = err == RT_OK ? ps_db_write(store, batch, info) : err;
	rocksdb_writebatch_destroy(batch);
	return err == RT_OK ? ps_db_flush(store, PS_META, info) : err;
}

rt_err ps_checkpoint_save(struct ps_store *store, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	return checkpoint_save_from(
		store, store->journal->segments[0], info == NULL ? &local : info);
}

/* ---- a checkpoint ---- */

/* Runs one checkpoint. With `recycles`, old journal segments may be reused instead of deleted. */
static rt_err checkpoint_run(struct checkpoint *checkpoint, bool force, bool recycles)
{
	struct ps_store *store = checkpoint->store;
	struct ps_journal *journal = store->journal;
	ps_journal_lock(journal);
	uint64_t fresh = store->checkpoint.fresh;
	const struct ps_segment *start =
		ps_journal_recent(journal, force ? 0 : checkpoint->bytes / RECENT_SHARE);
	ps_journal_unlock(journal);
	RT_TRY(checkpoint_write_files(checkpoint));
	if (checkpoint_is_stopped(checkpoint)) {
		return RT_OK;
	}
	RT_TRY(ps_store_check_space(store, checkpoint->info));
	RT_TRY(checkpoint_carry(checkpoint, &start));
	RT_TRY(checkpoint_save_from(store, start, checkpoint->info));
	/* Keep two checkpoints' worth of spare journal segments, because the writer continues to
	 * append while the next checkpoint runs. */
	rt_err err = ps_journal_drop(journal, start->number, checkpoint_segment_bytes(store),
		recycles ? 2 * checkpoint->bytes : 0, checkpoint->info);
	store->checkpoint.fresh -= fresh;
	return ps_db_stop(store, err, checkpoint->info);
}

/* Replaces all segment files, including the spares, because a recycled segment keeps its old bytes.
 * The journal moves on to a new segment, and a forced checkpoint deletes all earlier ones. */
static rt_err checkpoint_replace_segments(struct checkpoint *checkpoint)
{
	struct ps_store *store = checkpoint->store;
	struct ps_journal *journal = store->journal;
	RT_TRY(ps_store_check_space(store, checkpoint->info));
	RT_TRY(ps_db_stop(
		store, ps_journal_drop_spares(journal, checkpoint->info), checkpoint->info));
	const uint64_t first_new = journal->segments[journal->count - 1]->number + 1;
	RT_TRY(checkpoint_provide(store, checkpoint->info));
	ps_journal_lock(journal);
	rt_err err = ps_log_sync(store, checkpoint->info);
	if (err == RT_OK && journal->segments[journal->current]->number < first_new) {
		ps_journal_advance(journal);
	}
	ps_journal_unlock(journal);
	RT_TRY(err);
	RT_TRY(checkpoint_provide(store, checkpoint->info));
	checkpoint->least = 0;
	RT_TRY(checkpoint_run(checkpoint, true, false));
	store->checkpoint.replaced += journal->segments[0]->number >= first_new;
	return RT_OK;
}

static rt_err checkpoint_do(struct checkpoint *checkpoint, bool force, uint32_t requests)
{
	struct ps_store *store = checkpoint->store;
	RT_TRY(ps_db_writable(store, checkpoint->info));
	RT_TRY(checkpoint_provide(store, checkpoint->info));
	if ((requests & PS_CHECKPOINT_REPLACE) != 0) {
		return checkpoint_replace_segments(checkpoint);
	}
	if (force || store->checkpoint.fresh >= checkpoint->bytes) {
		checkpoint->least = force ? 0 : checkpoint->bytes / SHORT_SHARE / store->log_count;
		return checkpoint_run(checkpoint, force, true);
	}
	checkpoint->least = UINT64_MAX;
	return requests != 0 ? checkpoint_write_files(checkpoint) : RT_OK;
}

rt_err ps_checkpoint_step(
	struct ps_store *store, bool force, const _Atomic bool *stop, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	struct checkpoint checkpoint = {.store = store,
		.stop = stop,
		.info = info == NULL ? &local : info,
		.bytes = store->checkpoint.bytes};
	const uint32_t requests = store->checkpoint.requests;
	const rt_err err = checkpoint_do(&checkpoint, force, requests);
	store->checkpoint.requests &= ~requests;
	return err;
}
