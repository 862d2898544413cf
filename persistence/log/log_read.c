/*
 * log_read.c - reads a shard's log: from RocksDB up to the start of its tail, and from the journal
 * after that. This boundary only moves forward, and only after the rows are in RocksDB.
 *
 * A record that a sweep has removed has no row, and is read as a placeholder. The placeholder gets
 * the term of the preceding row, because no sweep removes the first record of a term.
 */
#include "persistence/db.h"
#include "runtime/base/clock.h"

#define SCAN_READAHEAD  (2u * 1024u * 1024u)
#define SCAN_LONG       4096u /* reads of more records use SCAN_READAHEAD */
#define PIECE_READAHEAD (256u * 1024u)
#define PIECE_LONG      128u           /* reads of more records use readahead, and skip the cache */
#define FETCH_BYTES     (256u * 1024u) /* bytes per journal read, plus at most one record */
#define PART_ROWS       2u             /* rows that one pool thread reads at a time */
/* a read with fewer batches of PART_ROWS rows is not worth waking the thread pool */
#define PARTS_LEAST     4u

struct log_reader {
	struct ps_store *store;
	struct ps_shard *at;
	struct rt_errinfo *info;
	/* The shard's seqlock counter when the read began. It changes if the log is truncated or
	 * wiped. */
	uint64_t cuts;
	uint32_t wipes;
	uint64_t sure; /* records read up to this offset are known to be committed */
	struct ps_fetch fetch;
};

static void read_begin(
	struct log_reader *reader, struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	RT_ASSERT(shard < store->log_count);
	reader->store = store;
	reader->at = &store->shards[shard];
	reader->info = info;
	reader->cuts = atomic_load(&reader->at->cuts);
	reader->wipes = atomic_load(&reader->at->wipes);
	reader->sure = UINT64_MAX;
	reader->fetch.shard = shard;
	reader->fetch.memory = NULL;
	reader->fetch.memory_cap = 0;
}

/* Returns true if the log was truncated or wiped during this read. Call it after a record was found
 * missing: the seqlock `cuts` changes before any record is removed. */
static bool read_was_cut(const struct log_reader *reader)
{
	return reader->cuts % 2 != 0 || atomic_load(&reader->at->cuts) != reader->cuts;
}

static rt_err read_gap(const struct log_reader *reader, uint64_t offset)
{
	return rt_errinfo_set(reader->info, RT_E_CORRUPT,
		"%s: shard %u: offset %llu is missing from the log", reader->store->db_dir,
		reader->fetch.shard, (unsigned long long)offset);
}

/* ---- removed records ---- */

#define PLACEHOLDER_BYTES 32u

/* Returns true if a row is missing because a sweep removed its record on purpose. A sweep raises
 * `reach`, the highest offset that it may remove, before it deletes rows. A wipe likewise raises
 * `wipes` first. */
static bool read_is_removed(const struct log_reader *reader, uint64_t offset)
{
	return offset <= reader->at->sweep.reach && reader->at->wipes == reader->wipes &&
	       !reader->store->has_hole;
}

static uint64_t read_term_of(struct rt_bytes bytes)
{
	struct ps_record record;
	return ps_record_peek(bytes, &record) == RT_OK ? record.term : 0;
}

/* Reads the term of the last row before `offset`. */
static rt_err read_term_before(const struct log_reader *reader, uint64_t offset, uint64_t *out)
{
	struct ps_iter iter;
	ps_iter_init_log(&iter, reader->store, reader->fetch.shard, 0, offset, 0);
	ps_iter_seek_last(&iter);
	*out = ps_iter_valid(&iter) ? read_term_of(ps_iter_value(&iter)) : 0;
	RT_TRY(ps_iter_done(&iter, reader->info, "read log"));
	return *out != 0 ? RT_OK : read_gap(reader, offset);
}

static struct rt_bytes read_placeholder(
	const struct log_reader *reader, uint64_t term, uint8_t out[PLACEHOLDER_BYTES])
{
	const struct ps_record record = {.term = term,
		.kind = PS_KIND_REMOVED,
		.needs_sweep = ps_sweep_state_source(&reader->at->sweep)};
	return rt_bytes_of(out, (size_t)(ps_record_encode(out, &record, NULL) - out));
}

/* ---- the journal ---- */

/* Looks up the journal locations of up to `count` of reader->fetch.offsets; the caller holds the
 * lock `tails`. Finds none if a truncation or wipe may have replaced records that this reader has
 * already read, since the new records would not continue the old ones. */
static void read_find_places(struct log_reader *reader, size_t count)
{
	struct ps_fetch *fetch = &reader->fetch;
	const struct ps_tail *tail = &reader->at->tail;
	size_t bytes = 0;
	fetch->count = 0;
	if (atomic_load(&reader->at->wipes) != reader->wipes ||
		(fetch->offsets[0] - 1 > reader->sure && read_was_cut(reader))) {
		return;
	}
	for (; fetch->count < count && bytes < FETCH_BYTES; fetch->count++) {
		uint64_t offset = fetch->offsets[fetch->count];
		if (offset < tail->from || offset >= ps_tail_end(tail)) {
			break;
		}
		fetch->places[fetch->count] = tail->places[offset - tail->from];
		bytes += ps_place_size(fetch->places[fetch->count]);
	}
	if (fetch->count > 0) {
		reader->sure = ps_shard_committed(reader->at);
	}
}

/* Reads the records at up to `count` of reader->fetch.offsets, as far as the journal has them. Sets
 * *settled to the first offset that is only in the journal; earlier records are in RocksDB. */
static rt_err read_journal(struct log_reader *reader, size_t count, uint64_t *settled)
{
	struct ps_store *store = reader->store;
	if (store->journal == NULL) {
		reader->fetch.count = 0;
		*settled = UINT64_MAX;
		return RT_OK;
	}
	ps_journal_hold(store->journal);
	uv_mutex_lock(&store->tails);
	read_find_places(reader, count);
	*settled = atomic_load(&reader->at->wipes) == reader->wipes ? reader->at->tail.from : 0;
	uv_mutex_unlock(&store->tails);
	rt_err err = ps_journal_fetch(store->journal, &reader->fetch, reader->info);
	ps_journal_release(store->journal);
	if (err != RT_OK && !read_was_cut(reader)) {
		ps_health_note_read(store, reader->fetch.shard, err,
			reader->info != NULL ? reader->info->text : "the journal");
	}
	return err;
}

/* ---- sequential reads ---- */

/* Returns the readahead in bytes. Each iterator reads that much, so it is capped at half of the
 * wanted `bytes`, which is plenty because blocks are compressed on disk. */
static size_t ahead_of(uint64_t records, size_t bytes)
{
	if (records <= PIECE_LONG) {
		return 0;
	}
	size_t ahead = records > SCAN_LONG ? SCAN_READAHEAD : PIECE_READAHEAD;
	return ahead > bytes / 2 ? bytes / 2 : ahead;
}

struct log_visit {
	ps_visit_fn *visit;
	void *arg;
	uint64_t next;
	bool go;
	enum ps_gaps gaps;
	uint64_t term; /* Raft term of the row before `next`; 0 if it is not known */
};

/* Handles the offsets from to->next up to `upto`, which have no rows in RocksDB. If a sweep has
 * removed their records, passes the visitor placeholder records in their place. Otherwise ends the
 * read. */
static rt_err read_missing(struct log_reader *reader, struct log_visit *to, uint64_t upto)
{
	uint8_t bytes[PLACEHOLDER_BYTES];
	rt_err err = read_is_removed(reader, upto) ? RT_OK : read_gap(reader, to->next);
	if (err == RT_OK && to->term == 0 && to->gaps != PS_GAPS_NONE) {
		err = read_term_before(reader, to->next, &to->term);
	}
	if (err != RT_OK || !read_is_removed(reader, upto)) {
		to->go = false;
		return read_was_cut(reader) ? RT_OK : err;
	}
	const struct rt_bytes placeholder = read_placeholder(reader, to->term, bytes);
	to->next = to->gaps == PS_GAPS_EVERY ? to->next : upto + (to->gaps == PS_GAPS_NONE);
	while (to->go && to->next <= upto) {
		to->go = to->visit(to->arg, to->next++, placeholder);
	}
	return RT_OK;
}

static rt_err read_rows(
	struct log_reader *reader, struct log_visit *to, uint64_t upto, size_t bytes)
{
	struct ps_iter iter;
	ps_iter_init_log(&iter, reader->store, reader->fetch.shard, to->next, upto + 1,
		ahead_of(upto - to->next + 1, bytes));
	const uint64_t reach = reader->at->sweep.reach;
	rt_err err = RT_OK;
	to->term = 0;
	for (ps_iter_rewind(&iter); to->go && ps_iter_valid(&iter); ps_iter_next(&iter)) {
		const uint64_t offset = ps_get_u64(ps_iter_key(&iter).data + 2);
		err = offset == to->next ? RT_OK : read_missing(reader, to, offset - 1);
		if (!to->go) {
			break;
		}
		to->term = offset < reach ? read_term_of(ps_iter_value(&iter)) : 0;
		to->go = to->visit(to->arg, to->next++, ps_iter_value(&iter));
	}
	RT_TRY(ps_iter_done(&iter, reader->info, "read log"));
	return to->go && to->next <= upto ? read_missing(reader, to, upto) : err;
}

static rt_err read_on(struct log_reader *reader, struct log_visit *to, uint64_t upto, size_t bytes)
{
	struct ps_fetch *fetch = &reader->fetch;
	uint64_t settled;
	size_t count = upto - to->next < PS_FETCH_MAX ? upto - to->next + 1 : PS_FETCH_MAX;
	for (size_t i = 0; i < count; i++) {
		fetch->offsets[i] = to->next + i;
	}
	RT_TRY(read_journal(reader, count, &settled));
	if (to->next < settled) {
		return read_rows(reader, to, upto < settled ? upto : settled - 1, bytes);
	}
	to->go = fetch->count > 0; /* no records: the log was truncated meanwhile */
	for (size_t i = 0; to->go && i < fetch->count; i++) {
		to->go = to->visit(to->arg, to->next++, fetch->records[i]);
	}
	return RT_OK;
}

rt_err ps_store_read_span(struct ps_store *store, const struct ps_span *span, ps_visit_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	struct log_reader reader;
	read_begin(&reader, store, span->shard, info);
	uint64_t first = ps_store_first_offset(store, span->shard);
	uint64_t last = ps_store_last_offset(store, span->shard);
	if (span->from < first) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"shard %u: offset %llu is no longer stored; the log begins at %llu",
			span->shard, (unsigned long long)span->from, (unsigned long long)first);
	}
	uint64_t upto = span->upto < last ? span->upto : last;
	struct log_visit to = {visit, arg, span->from, true, span->gaps, 0};
	rt_err err = RT_OK;
	while (err == RT_OK && to.go && to.next <= upto) {
		err = read_on(&reader, &to, upto, span->bytes);
	}
	free(reader.fetch.memory);
	return err;
}

/* ---- reads of selected offsets ---- */

struct log_rows {
	const struct ps_rocks *rocks;
	size_t count;
	uint8_t keys[PS_FETCH_MAX][PS_KEY_LOG];
	const char *list[PS_FETCH_MAX];
	size_t sizes[PS_FETCH_MAX];
	rocksdb_pinnableslice_t *values[PS_FETCH_MAX];
	char *messages[PS_FETCH_MAX];
};

static void pick_get(struct log_rows *rows, size_t from, size_t most)
{
	size_t count = rows->count - from < most ? rows->count - from : most;
	rocksdb_batched_multi_get_cf(rows->rocks->db, rows->rocks->point,
		rows->rocks->family[PS_LOG], count, rows->list + from, rows->sizes + from,
		rows->values + from, rows->messages + from, true);
}

static void pick_part(void *arg, size_t index)
{
	pick_get(arg, (1 + index) * PART_ROWS, PART_ROWS);
}

/* Reads all rows. An entity's records lie far apart, each in another block. If the first rows are
 * slow enough to have come from the disk, the rest are read in parallel. */
static void pick_get_all(struct ps_store *store, struct log_rows *rows)
{
	/* Counts the parts of PART_ROWS rows, except the first, which this thread reads itself. */
	size_t parts = (rows->count - 1) / PART_ROWS;
	if (parts < PARTS_LEAST) {
		pick_get(rows, 0, rows->count);
		return;
	}
	uint64_t began = rt_clock_now_ns();
	pick_get(rows, 0, PART_ROWS);
	if (rt_clock_now_ns() - began >= PART_ROWS * store->slow_read_ns) {
		ps_pool_run(&store->read_pool, parts, pick_part, rows);
	} else {
		pick_get(rows, PART_ROWS, rows->count);
	}
}

static rt_err pick_missing(struct log_reader *reader, uint64_t offset, ps_take_fn *take, void *arg)
{
	uint8_t bytes[PLACEHOLDER_BYTES];
	uint64_t term;
	if (!read_is_removed(reader, offset)) {
		return read_gap(reader, offset);
	}
	RT_TRY(read_term_before(reader, offset, &term));
	return take(arg, offset, read_placeholder(reader, term, bytes));
}

/* Reads the fetch's first `count` offsets from RocksDB, and passes the records to `take`. */
static rt_err pick_rows(struct log_reader *reader, size_t count, ps_take_fn *take, void *arg)
{
	const uint64_t *offsets = reader->fetch.offsets;
	struct log_rows rows = {.rocks = &reader->store->rocks, .count = count};
	rocksdb_pinnableslice_t **values = rows.values;
	char **messages = rows.messages;
	for (size_t i = 0; i < count; i++) {
		rows.list[i] =
			(const char *)ps_key_log(rows.keys[i], reader->fetch.shard, offsets[i])
				.data;
		rows.sizes[i] = PS_KEY_LOG;
	}
	uv_rwlock_rdlock(&reader->store->replacing);
	pick_get_all(reader->store, &rows);
	uv_rwlock_rdunlock(&reader->store->replacing);
	rt_err err = RT_OK;
	for (size_t i = 0; i < count; i++) {
		size_t size;
		if (err != RT_OK) {
			rocksdb_free(messages[i]);
		} else if (messages[i] != NULL) {
			err = ps_db_read_error(reader->store, reader->fetch.shard, messages[i],
				reader->info, "read record");
		} else if (values[i] == NULL) {
			err = pick_missing(reader, offsets[i], take, arg);
		} else {
			const char *value = rocksdb_pinnableslice_value(values[i], &size);
			err = take(arg, offsets[i], rt_bytes_of(value, size));
		}
		if (values[i] != NULL) {
			rocksdb_pinnableslice_destroy(values[i]);
		}
	}
	return err;
}

/* Reads the records at the next offsets in `picks`, starting at index *done and at most
 * PS_FETCH_MAX of them. Passes each record to `take`, and advances *done. */
static rt_err pick_some(struct log_reader *reader, const struct ps_picks *picks, size_t *done,
	ps_take_fn *take, void *arg)
{
	struct ps_fetch *fetch = &reader->fetch;
	size_t count = picks->count - *done < PS_FETCH_MAX ? picks->count - *done : PS_FETCH_MAX;
	uint64_t settled;
	memcpy(fetch->offsets, picks->offsets + *done, count * sizeof(*fetch->offsets));
	/* Each record is used on its own, so the log may be truncated between two of them. Turn off
	 * read_journal's check for such a truncation. */
	reader->sure = UINT64_MAX;
	RT_TRY(read_journal(reader, count, &settled));
	for (size_t i = 0; i < fetch->count; i++) {
		RT_TRY(take(arg, fetch->offsets[i], fetch->records[i]));
	}
	size_t rows = 0;
	while (rows < count && fetch->offsets[rows] < settled) {
		rows++;
	}
	*done += fetch->count + rows;
	if (rows > 0) {
		return pick_rows(reader, rows, take, arg);
	}
	return fetch->count > 0 ? RT_OK : read_gap(reader, fetch->offsets[0]);
}

static rt_err pick_all(
	struct log_reader *reader, const struct ps_picks *picks, ps_take_fn *take, void *arg)
{
	rt_err err = RT_OK;
	for (size_t done = 0; err == RT_OK && done < picks->count;) {
		err = pick_some(reader, picks, &done, take, arg);
	}
	free(reader->fetch.memory);
	return err;
}

rt_err ps_log_pick(struct ps_store *store, const struct ps_picks *picks, ps_take_fn *take,
	void *arg, struct rt_errinfo *info)
{
	struct log_reader reader;
	read_begin(&reader, store, picks->shard, info);
	return pick_all(&reader, picks, take, arg);
}

static rt_err pick_copy(void *arg, uint64_t offset, struct rt_bytes record)
{
	uint8_t *copy = malloc(record.size + 1);
	(void)offset;
	if (copy == NULL) {
		return RT_E_NOMEM;
	}
	memcpy(copy, record.data, record.size);
	*(struct rt_bytes *)arg = rt_bytes_of(copy, record.size);
	return RT_OK;
}

rt_err ps_store_get(struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_bytes *out,
	struct rt_errinfo *info)
{
	struct log_reader reader;
	read_begin(&reader, store, shard, info);
	if (offset < ps_store_first_offset(store, shard) ||
		offset > ps_store_last_offset(store, shard)) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"shard %u: the log has no record at offset %llu", shard,
			(unsigned long long)offset);
	}
	rt_err err = pick_all(&reader, &(struct ps_picks){shard, &offset, 1}, pick_copy, out);
	return err == RT_E_CORRUPT && read_was_cut(&reader) ? RT_E_NOTFOUND : err;
}
