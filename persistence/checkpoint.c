#include "persistence/checkpoint.h"

#include <stdio.h>

#include "persistence/table.h"

#define FILE_BYTES   (64u * 1024u * 1024u) /* of records in one table file */
#define SEGMENT_MAX  (32u * 1024u * 1024u)
#define SEGMENTS     8u  /* for the bytes of a pass */
#define SHORT_SHARE  16u /* all short tails together have no more of a pass than this part */
#define RECENT_SHARE 16u /* so much of the journal stays: it may not be committed yet */
#define META_JOURNAL "\0journal"
#define JOURNAL_BYTES \
	24u /* of that row: first segment, its first group, the group that was saved */

/* A table file that waits to be moved in. */
struct piece {
	uint32_t shard, wipes;
	uint64_t end; /* the offset after its last */
	char *path;
};

struct pass {
	struct ps_store *store;
	const _Atomic bool *stop;
	struct rt_errinfo *info;
	uint64_t bytes; /* that made it due */
	uint64_t least; /* of a tail that gets a file */
	struct piece *pieces;
	size_t piece_count, piece_cap;
	/* The file that is being written. */
	struct ps_table table;
	uint32_t shard;
	uint64_t next, filled;
	rt_err err;
};

/* ---- spares ---- */

static uint64_t settle_segment_bytes(const struct ps_store *store)
{
	uint64_t size = store->settling.bytes / SEGMENTS / PS_PAGE * PS_PAGE + 2 * PS_PAGE;
	return size < SEGMENT_MAX ? size : SEGMENT_MAX;
}

/* The last room on the disk is left to RocksDB. */
static rt_err settle_provide(struct ps_store *store, struct rt_errinfo *info)
{
	atomic_store(&store->settling.asked, false);
	if (ps_store_space_low(store) && store->journal->spares > 0) {
		return RT_OK;
	}
	rt_err err = ps_journal_provide(store->journal, settle_segment_bytes(store), info);
	if (err == RT_E_NOSPACE) {
		ps_store_update_space(
			store); /* commands are refused before the spares are used up */
		return err;
	}
	return ps_db_stop(store, err, info);
}

/* ---- table files ---- */

static bool pass_is_stopped(const struct pass *pass)
{
	return pass->stop != NULL && atomic_load_explicit(pass->stop, memory_order_relaxed);
}

static bool pass_put(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct pass *pass = arg;
	uint8_t key[PS_KEY_LOG];
	ps_table_put(&pass->table, ps_key_log(key, pass->shard, offset), record);
	pass->next = offset + 1;
	pass->filled += record.size;
	if (atomic_load_explicit(&pass->store->settling.asked, memory_order_relaxed)) {
		pass->err =
			settle_provide(pass->store, pass->info); /* the writer goes on meanwhile */
	}
	return pass->err == RT_OK && pass->filled < FILE_BYTES && !pass_is_stopped(pass);
}

static bool pass_was_wiped(const struct pass *pass, uint32_t shard, uint32_t wipes)
{
	return atomic_load(&pass->store->shards[shard].wipes) != wipes;
}

/* A disk that runs full under RocksDB fails the store, so a pass keeps away from that. */
static rt_err pass_has_room(const struct pass *pass)
{
	ps_store_update_space(pass->store);
	return ps_store_space_low(pass->store) ? rt_errinfo_set(pass->info, RT_E_NOSPACE,
							 "%s has little room", pass->store->dir)
					       : RT_OK;
}

static rt_err pass_write_file(struct pass *pass, uint32_t wipes, uint64_t upto)
{
	struct ps_store *store = pass->store;
	RT_TRY(pass_has_room(pass));
	ps_table_init(&pass->table, store, PS_LOG, 0);
	pass->filled = 0;
	rt_err err =
		ps_store_read(store, pass->shard, pass->next, upto, pass_put, pass, pass->info);
	err = pass_was_wiped(pass, pass->shard, wipes) ? RT_OK : ps_db_stop(store, err, pass->info);
	if (pass->filled > 0) {
		RT_TRY(ps_table_finish(&pass->table, pass->info));
		RT_ARRAY_GROW(pass->pieces, pass->piece_cap, pass->piece_count + 1);
		pass->pieces[pass->piece_count++] = (struct piece){
			pass->shard, wipes, pass->next, RT_MUST(strdup(pass->table.path))};
	}
	return err != RT_OK ? err : pass->err;
}

/* Of the first count records, but it stops counting at enough. */
static uint64_t settle_tail_bytes(const struct ps_tail *tail, uint64_t count, uint64_t enough)
{
	uint64_t bytes = 0;
	for (uint64_t i = 0; i < count && bytes < enough; i++) {
		bytes += ps_place_size(tail->places[i]);
	}
	return bytes;
}

static rt_err pass_write_shard(struct pass *pass)
{
	struct ps_shard *at = &pass->store->shards[pass->shard];
	uv_mutex_lock(&pass->store->tails);
	uint32_t wipes = atomic_load(&at->wipes);
	uint64_t upto = ps_shard_committed(at);
	pass->next = at->tail.from;
	bool worth = upto >= pass->next && settle_tail_bytes(&at->tail, upto + 1 - pass->next,
						   pass->least) >= pass->least;
	uv_mutex_unlock(&pass->store->tails);
	while (worth && pass->next <= upto && !pass_is_stopped(pass) &&
		!pass_was_wiped(pass, pass->shard, wipes)) {
		RT_TRY(pass_write_file(pass, wipes, upto));
	}
	return RT_OK;
}

/* With `indexing`, so no log is erased meanwhile. */
static rt_err pass_move_in(struct pass *pass)
{
	struct ps_store *store = pass->store;
	const char **paths = RT_MUST(calloc(pass->piece_count + 1, sizeof(*paths)));
	size_t count = 0;
	for (size_t i = 0; i < pass->piece_count; i++) {
		if (!pass_was_wiped(pass, pass->pieces[i].shard, pass->pieces[i].wipes)) {
			paths[count++] = pass->pieces[i].path;
		}
	}
	rt_err err =
		count == 0 ? RT_OK : ps_tables_move_in(store, PS_LOG, paths, count, pass->info);
	free(paths);
	for (size_t i = 0; err == RT_OK && i < pass->piece_count; i++) {
		const struct piece *piece = &pass->pieces[i];
		if (!pass_was_wiped(pass, piece->shard, piece->wipes)) {
			uv_mutex_lock(&store->tails);
			ps_tail_drop(&store->shards[piece->shard].tail, piece->end);
			uv_mutex_unlock(&store->tails);
		}
	}
	return err;
}

/* What was written before the disk had no more room is moved in all the same. */
static rt_err pass_write_files(struct pass *pass)
{
	struct ps_store *store = pass->store;
	rt_err err = RT_OK;
	for (pass->shard = 0; err == RT_OK && pass->shard < store->log_count; pass->shard++) {
		err = pass_write_shard(pass);
	}
	if (ps_db_writable(store, NULL) == RT_OK) {
		uv_mutex_lock(&store->indexing);
		rt_err moved = pass_move_in(pass);
		uv_mutex_unlock(&store->indexing);
		err = moved != RT_OK ? moved : err;
	}
	for (size_t i = 0; i < pass->piece_count; i++) {
		(void)remove(pass->pieces[i].path); /* gone already, if it was moved in */
		free(pass->pieces[i].path);
	}
	free(pass->pieces);
	return err;
}

/* ---- tails that stay ---- */

/* With the journal's lock, under which no tail changes. The whole tail is one run of one group,
 * which replaces it in a replay as it does here. */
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
	ps_journal_begin(
		journal, 1 + tail->count, settle_tail_bytes(tail, tail->count, UINT64_MAX), info);
	ps_journal_add_run(journal, &run);
	for (size_t i = 0; err == RT_OK && i < tail->count; i++) {
		fetch.offsets[0] = tail->from + i;
		fetch.places[0] = tail->places[i];
		err = ps_journal_fetch(journal, &fetch, info);
		if (err == RT_OK) {
			ps_tail_push(&carried, ps_journal_add_record(journal, shard, tail->from + i,
						       fetch.records[0]));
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

/* With the journal's lock: the segment in which a tail begins, if that is before the one given. */
static const struct ps_segment *carry_begins(
	struct ps_store *store, uint32_t shard, const struct ps_segment *start)
{
	const struct ps_tail *tail = &store->shards[shard].tail;
	const struct ps_segment *segment =
		tail->count == 0 ? start : ps_journal_segment(store->journal, tail->places[0]);
	return segment->number < start->number ? segment : start;
}

/* Tails that begin before *start are written again. If they are more than half of what that would
 * free, as while a long one waits for a majority, *start goes back instead. */
static rt_err pass_carry(struct pass *pass, const struct ps_segment **start)
{
	struct ps_store *store = pass->store;
	struct ps_journal *journal = store->journal;
	uint64_t allowed = ((*start)->base - journal->segments[0]->base) / 2;
	rt_err err = RT_OK;
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		const struct ps_tail *tail = &store->shards[shard].tail;
		ps_journal_lock(journal);
		const struct ps_segment *begins = carry_begins(store, shard, *start);
		uint64_t bytes =
			begins == *start ? 0 : settle_tail_bytes(tail, tail->count, UINT64_MAX);
		if (bytes > allowed || bytes > PS_GROUP_MAX / 2) {
			*start = begins;
		} else if (bytes > 0) {
			allowed -= bytes;
			err = ps_db_writable(store, pass->info);
			err = err == RT_OK ? carry_tail(store, shard, pass->info) : err;
		}
		ps_journal_unlock(journal);
		err = err == RT_OK ? settle_provide(store, pass->info) : err;
	}
	return err;
}

/* ---- what RocksDB knows of the journal ---- */

static struct rt_bytes settle_key(void)
{
	return rt_bytes_of(META_JOURNAL, sizeof(META_JOURNAL) - 1);
}

rt_err ps_settle_load(struct ps_store *store, struct ps_start *out, struct rt_errinfo *info)
{
	struct rt_bytes row;
	*out = (struct ps_start){1, 1};
	if (ps_store_meta_get(store, settle_key(), &row, info) != RT_OK) {
		return RT_OK;
	}
	bool good = row.size == JOURNAL_BYTES;
	if (good) {
		*out = (struct ps_start){ps_get_u64(row.data), ps_get_u64(row.data + 8)};
		store->settling.saved = ps_get_u64(row.data + 16);
	}
	rt_bytes_free(row);
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_CORRUPT, "%s: the journal's row is damaged",
			      store->db_dir);
}

/* Takes what is durable in the journal at one moment, at which no erasure is half done. */
static rt_err settle_gather(struct ps_store *store, const struct ps_segment *start,
	rocksdb_writebatch_t *batch, bool *erased, struct rt_errinfo *info)
{
	struct ps_journal *journal = store->journal;
	uv_mutex_lock(&store->indexing);
	ps_journal_lock(journal);
	rt_err err = ps_log_sync(store, info);
	if (err == RT_OK &&
		(journal->number > store->settling.saved || start != journal->segments[0])) {
		uint8_t row[JOURNAL_BYTES];
		ps_put_u64(ps_put_u64(ps_put_u64(row, start->number), start->first_group),
			journal->number);
		ps_meta_put(
			store, &(struct ps_meta_row){settle_key(), rt_bytes_of(row, sizeof(row))});
		ps_meta_take_new(store, batch);
		store->settling.saved = journal->number;
		*erased = store->settling.erased;
		store->settling.erased = false;
	}
	ps_journal_unlock(journal);
	uv_mutex_unlock(&store->indexing);
	return err;
}

static rt_err settle_save_from(
	struct ps_store *store, const struct ps_segment *start, struct rt_errinfo *info)
{
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	bool erased = false;
	rt_err err = settle_gather(store, start, batch, &erased, info);
	for (int family = 0; erased && err == RT_OK && family < PS_META; family++) {
		err = ps_db_flush(store, (enum ps_family)family, info);
	}
	err = err == RT_OK ? ps_db_write(store, batch, info) : err;
	rocksdb_writebatch_destroy(batch);
	return err == RT_OK ? ps_db_flush(store, PS_META, info) : err;
}

rt_err ps_settle_save(struct ps_store *store, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	return settle_save_from(store, store->journal->segments[0], info == NULL ? &local : info);
}

/* ---- a pass ---- */

static rt_err pass_run(struct pass *pass, bool force)
{
	struct ps_store *store = pass->store;
	struct ps_journal *journal = store->journal;
	ps_journal_lock(journal);
	uint64_t fresh = store->settling.fresh;
	const struct ps_segment *start =
		ps_journal_recent(journal, force ? 0 : pass->bytes / RECENT_SHARE);
	ps_journal_unlock(journal);
	RT_TRY(pass_write_files(pass));
	if (pass_is_stopped(pass)) {
		return RT_OK;
	}
	RT_TRY(pass_has_room(pass));
	RT_TRY(pass_carry(pass, &start));
	RT_TRY(settle_save_from(store, start, pass->info));
	/* More than the next pass's bytes: spares are wanted up to its end. */
	rt_err err = ps_journal_drop(
		journal, start->number, settle_segment_bytes(store), 2 * pass->bytes, pass->info);
	store->settling.fresh -= fresh;
	return ps_db_stop(store, err, pass->info);
}

rt_err ps_settle_step(
	struct ps_store *store, bool force, const _Atomic bool *stop, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	struct pass pass = {.store = store,
		.stop = stop,
		.info = info == NULL ? &local : info,
		.bytes = store->settling.bytes};
	RT_TRY(ps_db_writable(store, pass.info));
	RT_TRY(settle_provide(store, pass.info));
	pass.least = force ? 0 : pass.bytes / SHORT_SHARE / store->log_count;
	return force || store->settling.fresh >= pass.bytes ? pass_run(&pass, force) : RT_OK;
}
