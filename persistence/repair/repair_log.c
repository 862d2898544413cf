/*
 * repair_log.c - replaces a table file of a log.
 *
 * RocksDB reads the old file if a new file is ingested over it, so the old file is deleted first.
 * Readers wait meanwhile. The new file is already durable, under a name that the next open finds.
 */
#include <inttypes.h>
#include <stdio.h>

#include "persistence/files.h"
#include "persistence/journal/progress.h"
#include "persistence/repair/repair_files.h"
#include "persistence/repair/scrub.h"
#include "persistence/sweep/sweep_range.h"
#include "persistence/table.h"
#include "runtime/base/hash.h"

/* size limit for one fetched range of records (a piece), which may exceed it by one record */
#define PIECE_BYTES    (64u * 1024u)
/* size limit for a range of records that is read for comparison with another replica's */
#define COMPARED_BYTES (4u * 1024u * 1024u)
#define PIECE_OFFSETS  (1u << 20)
#define ROW_HEAD       12u
#define REPLACEMENT    ".replacement"
/* A damage report contains this text if a scrub found the record readable, but wrong. */
#define DIFFERS        " differs from the other replicas"
#define CHECK_DIR      "db.check"

/* ---- pieces ---- */

struct piece_reader {
	const struct ps_piece_request *request;
	struct pr_buffer *rows;
	struct ps_piece piece;
};

/* Adds a record to the hash by which replicas compare a range of records. The hash leaves out the
 * record's note of which sweep changed it, and skips the placeholders of removed records. */
static uint64_t piece_add_to_hash(uint64_t hash, uint64_t offset, struct rt_bytes record)
{
	const uint64_t own = ps_sweep_hash(record);
	return own == 0 ? hash : rt_hash_mix(hash + rt_hash_mix(own + offset)) | 1;
}

/* Adds a record to the response for a replica that is repairing its log. A record that a sweep has
 * removed is read as a placeholder, which is omitted if the requester would read the missing row as
 * the same placeholder. A placeholder at the end of the range is always sent, because the last row
 * of a log shows where the log ends. */
static bool piece_add_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct piece_reader *reader = arg;
	const struct ps_piece_request *request = reader->request;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return false;
	}
	if (record.kind != PS_KIND_REMOVED || record.needs_sweep > request->applied ||
		offset > request->reach || offset == request->upto) {
		uint8_t head[ROW_HEAD];
		ps_put_u32(ps_put_u64(head, offset), (uint32_t)bytes.size);
		pr_buffer_add(reader->rows, (const char *)head, sizeof(head));
		pr_buffer_add(reader->rows, (const char *)bytes.data, bytes.size);
		reader->piece.hash = piece_add_to_hash(reader->piece.hash, offset, bytes);
	}
	reader->piece.upto = offset;
	return reader->rows->size < (request->hash == 0 ? PIECE_BYTES : COMPARED_BYTES) &&
	       offset - request->from < PIECE_OFFSETS;
}

/* Reads the requested range of records from the local log, and stops before the first unreadable
 * record. */
static struct ps_piece piece_read(
	struct ps_store *store, const struct ps_piece_request *request, struct pr_buffer *buffer)
{
	const struct ps_shard *at = &store->shards[request->shard];
	struct piece_reader reader = {request, buffer, {.hash = 1}};
	uv_mutex_lock(&store->tails);
	const uint32_t wipes = at->wipes;
	const uint64_t committed = ps_shard_committed(at);
	uv_mutex_unlock(&store->tails);
	struct ps_span span = {(uint32_t)request->shard, request->from,
		request->upto < committed ? request->upto : committed, 0, PS_GAPS_EVERY};
	struct rt_errinfo info = {0};
	if (store->is_lenient) {
		ps_live_files_limit_span(store, &span);
	}
	buffer->size = 0;
	const rt_err err = ps_store_read_span(store, &span, piece_add_record, &reader, &info);
	RT_MAYBE(err != RT_OK); /* The store has already recorded any damage. */
	reader.piece.rows = rt_bytes_of(buffer->data, buffer->size);
	return at->wipes == wipes && !buffer->failed ? reader.piece : (struct ps_piece){0};
}

struct ps_piece ps_piece_read(
	struct ps_store *store, const struct ps_piece_request *request, struct pr_buffer *buffer)
{
	/* If this replica has applied fewer sweeps (removals of records) than the requester, it
	 * still has records that the requester has erased, so it sends nothing. */
	if (request->shard >= store->log_count ||
		store->shards[request->shard].sweep.applied < request->applied) {
		return (struct ps_piece){0};
	}
	struct ps_piece piece = piece_read(store, request, buffer);
	piece.rows.size = piece.hash == request->hash ? 0 : piece.rows.size;
	return piece;
}

static bool piece_next_row(struct rt_bytes *rows, uint64_t *out_offset, struct rt_bytes *out)
{
	if (rows->size < ROW_HEAD || rows->size - ROW_HEAD < ps_get_u32(rows->data + 8)) {
		return false;
	}
	*out_offset = ps_get_u64(rows->data);
	*out = rt_bytes_of(rows->data + ROW_HEAD, ps_get_u32(rows->data + 8));
	*rows = rt_bytes_of(out->data + out->size, rows->size - ROW_HEAD - out->size);
	return true;
}

/* Validates the records that another replica has sent. Sets *out_sweep to the newest sweep that has
 * changed or removed one of them. */
static bool piece_is_valid(
	const struct ps_piece_request *request, const struct ps_piece *piece, uint64_t *out_sweep)
{
	uint64_t next = request->from, offset, hash = 1;
	struct rt_bytes rows = piece->rows, bytes;
	struct ps_record record;
	*out_sweep = 0;
	for (; piece_next_row(&rows, &offset, &bytes); next = offset + 1) {
		if (offset < next || offset > piece->upto ||
			(offset > next && offset - 1 > request->reach) ||
			ps_record_decode(bytes, &record) != RT_OK) {
			return false;
		}
		hash = piece_add_to_hash(hash, offset, bytes);
		*out_sweep = record.needs_sweep > *out_sweep ? record.needs_sweep : *out_sweep;
	}
	return rows.size == 0 && hash == piece->hash && piece->upto >= request->from &&
	       piece->upto <= request->upto &&
	       (next > piece->upto ||
		       (piece->upto <= request->reach && piece->upto < request->upto));
}

/* ---- the new file ---- */

struct replacement {
	struct ps_store *store;
	const struct ps_repair_port *port;
	struct rt_errinfo *info;
	struct ps_live_file old;
	uint32_t shard, wipes;
	uint64_t last, applied, reach;

	struct ps_table table;
	uint64_t next; /* the first log offset that the new table file does not cover yet */
	uint64_t hash; /* the hash of the new file's keys and values, to verify the file */
	uint64_t fetched_bytes;
	uint64_t sweep; /* the newest sweep that has changed a fetched record */
	bool compares, must_compare, is_outvoted;

	struct ps_piece_request request; /* the request in flight */
	/* If another replica has sent records that differ from the local ones: their hash;
	 * otherwise 0. Those records replace the local ones if a second replica sends the same. */
	uint64_t dissent;
};

static uint64_t replacement_add_to_hash(uint64_t hash, struct rt_bytes key, struct rt_bytes value)
{
	return rt_hash_mix(hash + rt_hash(key.data, key.size)) + rt_hash(value.data, value.size);
}

static void replacement_put(struct replacement *job, const struct ps_piece *piece)
{
	uint64_t offset;
	for (struct rt_bytes rows = piece->rows, bytes; piece_next_row(&rows, &offset, &bytes);) {
		uint8_t key[PS_KEY_LOG];
		const struct rt_bytes row = ps_key_log(key, job->shard, offset);
		ps_table_put(&job->table, row, bytes);
		job->hash = replacement_add_to_hash(job->hash, row, bytes);
	}
	job->next = piece->upto + 1;
}

/* Returns the Raft term of the last record in `piece`, or 0 if it has none. */
static uint64_t piece_last_term(const struct ps_piece *piece, uint64_t *out_offset)
{
	struct rt_bytes rows = piece->rows, bytes = {0};
	struct ps_record record;
	uint64_t term = 0;
	while (piece_next_row(&rows, out_offset, &bytes)) {
		term = ps_record_peek(bytes, &record) == RT_OK ? record.term : 0;
	}
	return term;
}

/* Returns true if the local log shows that another replica's records come from a log that has
 * diverged. Logs with the same term at an offset are identical up to that offset, and terms never
 * decrease. */
static bool replacement_contradicts(const struct replacement *job, const struct ps_piece *piece)
{
	struct pr_buffer buffer = {0};
	uint64_t last = 0, at = 0, own = 0;
	const uint64_t term = piece_last_term(piece, &last);
	if (term != 0 && job->port->contradicts(job->store, job->shard, last, term)) {
		return true;
	}
	const uint64_t end = ps_progress_committed(job->store, job->shard);
	for (uint64_t ahead = 0; term != 0 && own == 0 && at < end; ahead = 2 * ahead + 1) {
		at = last + ahead < end ? last + ahead : end;
		const struct ps_piece row = piece_read(job->store,
			&(struct ps_piece_request){.shard = job->shard, .from = at, .upto = at},
			&buffer);
		own = piece_last_term(&row, &at);
	}
	pr_buffer_clear(&buffer);
	return own != 0 && at >= last && (at == last ? term != own : term > own);
}

static bool replacement_take_missing(void *arg, const struct ps_piece *piece)
{
	struct replacement *job = arg;
	uint64_t sweep;
	if (!piece_is_valid(&job->request, piece, &sweep) || replacement_contradicts(job, piece)) {
		return false;
	}
	job->sweep = sweep > job->sweep ? sweep : job->sweep;
	job->fetched_bytes += piece->rows.size;
	replacement_put(job, piece);
	return true;
}

static bool replacement_take_vote(void *arg, const struct ps_piece *piece)
{
	struct replacement *job = arg;
	uint64_t sweep;
	if (piece->upto != job->request.upto || piece->hash == job->request.hash) {
		return piece->upto == job->request.upto;
	}
	if (!piece_is_valid(&job->request, piece, &sweep) || sweep > job->applied) {
		return false;
	}
	if (piece->hash != job->dissent) {
		job->dissent = piece->hash;
		return false;
	}
	const bool is_taken = replacement_take_missing(job, piece);
	job->is_outvoted = job->is_outvoted || is_taken;
	return is_taken;
}

static rt_err replacement_add_piece(struct replacement *job, struct pr_buffer *buffer)
{
	const struct ps_repair_port *port = job->port;
	const uint64_t from = job->next;
	job->request =
		(struct ps_piece_request){job->shard, from, job->last, UINT64_MAX, job->reach, 0};
	const struct ps_piece own = piece_read(job->store, &job->request, buffer);
	job->request.applied = job->applied;
	if (own.upto == 0) {
		return port->ask(port->arg, &job->request, replacement_take_missing, job)
			       ? RT_OK
			       : rt_errinfo_set(job->info, RT_E_NOTFOUND,
					 "no other node has sent offset %" PRIu64 " of shard %u",
					 from, job->shard);
	}
	if (job->compares) {
		job->request.upto = own.upto;
		job->request.hash = own.hash;
		job->dissent = 0;
		job->compares = port->ask(port->arg, &job->request, replacement_take_vote, job);
	}
	if (job->must_compare && !job->compares) {
		return rt_errinfo_set(job->info, RT_E_NOTFOUND,
			"no two nodes agree on the records of shard %u from offset %" PRIu64 " on",
			job->shard, from);
	}
	if (job->next == from) {
		replacement_put(job, &own);
	}
	return RT_OK;
}

/* Writes the new table file to job->table.path. Leaves no file after an error. */
static rt_err replacement_write(struct replacement *job)
{
	struct pr_buffer buffer = {0};
	struct rt_errinfo ignored = {0};
	rt_err err = RT_OK;
	ps_table_init(&job->table, job->store, PS_LOG, 0);
	job->next = ps_get_u64(job->old.low + 2);
	job->hash = 0;
	while (err == RT_OK && job->next <= job->last) {
		err = job->port->proceed(job->port->arg) ? replacement_add_piece(job, &buffer)
							 : RT_E_CLOSED;
	}
	pr_buffer_clear(&buffer);
	if (job->table.writer == NULL) {
		return err;
	}
	const rt_err finished = ps_table_finish(&job->table, err == RT_OK ? job->info : &ignored);
	if (err != RT_OK) {
		(void)remove(job->table.path);
	}
	return err != RT_OK ? err : finished;
}

static uint64_t replacement_hash_rows(rocksdb_t *db, char **message)
{
	rocksdb_readoptions_t *options = rocksdb_readoptions_create();
	rocksdb_iterator_t *it = rocksdb_create_iterator(db, options);
	uint64_t hash = 0;
	for (rocksdb_iter_seek_to_first(it); rocksdb_iter_valid(it); rocksdb_iter_next(it)) {
		size_t key_size, size;
		const char *key = rocksdb_iter_key(it, &key_size);
		const char *value = rocksdb_iter_value(it, &size);
		hash = replacement_add_to_hash(
			hash, rt_bytes_of(key, key_size), rt_bytes_of(value, size));
	}
	rocksdb_iter_get_error(it, message);
	rocksdb_iter_destroy(it);
	rocksdb_readoptions_destroy(options);
	return hash;
}

/* Reads the new file back. RocksDB's C API can read a table file only as part of a database. */
static rt_err replacement_verify(const struct replacement *job)
{
	char *dir = ps_path(job->store->dir, CHECK_DIR), *message = NULL;
	const char *path = job->table.path;
	uint64_t hash = 0;
	rocksdb_options_t *options = rocksdb_options_create();
	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb_options_set_info_log_level(options, 4); /* fatal; see db.c */
	rocksdb_t *db = rocksdb_open(options, dir, &message);
	if (message == NULL) {
		rocksdb_ingestexternalfileoptions_t *copy =
			rocksdb_ingestexternalfileoptions_create();
		rocksdb_ingest_external_file(db, &path, 1, copy, &message);
		rocksdb_ingestexternalfileoptions_destroy(copy);
		hash = message == NULL ? replacement_hash_rows(db, &message) : 0;
		rocksdb_close(db);
	}
	rocksdb_options_destroy(options);
	rt_err err = ps_dir_remove(dir, job->info);
	free(dir);
	if (message != NULL) {
		err = ps_db_error(message, job->info, "read the new table file");
	} else if (hash != job->hash) {
		err = rt_errinfo_set(job->info, RT_E_IO, "%s is not what was written", path);
	}
	return err;
}

/* ---- the swap ---- */

static rt_err replacement_again(const struct replacement *job)
{
	return rt_errinfo_set(job->info, RT_E_AGAIN, "%s is being compacted", job->old.name);
}

/* Checks that the first block after the key range of the table file being replaced is readable,
 * because RocksDB reads that block when it ingests the new file. */
static rt_err replacement_check_successor(const struct replacement *job)
{
	uint8_t low[PS_KEY_LOG], high[PS_KEY_NAMED + 1];
	struct ps_iter iter;
	ps_iter_init(&iter, job->store, PS_LOG,
		&(struct ps_range){ps_key_log(low, job->shard, job->last + 1),
			ps_key_shard_end(high, UINT16_MAX), true, 0});
	iter.shard = PS_NO_SHARD;
	ps_iter_rewind(&iter);
	return ps_iter_done(&iter, job->info, "read the next file") == RT_OK ? RT_OK : RT_E_AGAIN;
}

/* Ingests the new file at `path` in place of the deleted file, and then removes `path`. As long as
 * `path` exists, each open would ingest it again. */
static rt_err replacement_ingest(struct ps_store *store, const char *path, struct rt_errinfo *info)
{
	RT_TRY(ps_tables_move_in(store, PS_LOG, &path, 1, info));
	RT_TRY(ps_file_remove(store->db_dir, strrchr(path, '/') + 1, info));
	return ps_dir_sync(store->db_dir, info);
}

static rt_err replacement_exchange(struct replacement *job, const char *path)
{
	struct ps_store *store = job->store;
	struct ps_live_file old;
	char *message = NULL;
	uv_rwlock_wrlock(&store->replacing);
	rocksdb_delete_file_in_range_cf(store->rocks.db, store->rocks.family[PS_LOG],
		(const char *)job->old.low, PS_KEY_LOG, (const char *)job->old.high, PS_KEY_LOG,
		&message);
	rt_err err = message == NULL ? RT_OK : ps_db_fail(store, message, job->info, "drop files");
	if (err == RT_OK && ps_live_file_find(store, job->old.name, &old)) {
		err = ps_file_remove(store->db_dir, strrchr(path, '/') + 1, job->info);
		err = err == RT_OK ? replacement_again(job) : ps_db_stop(store, err, job->info);
	} else {
		err = err == RT_OK ? replacement_ingest(store, path, job->info) : err;
		store->has_hole = ps_db_stop(store, err, job->info) != RT_OK;
	}
	uv_rwlock_wrunlock(&store->replacing);
	return err;
}

/* Replaces the damaged table file with the new one. The caller holds the store's lock `indexing`,
 * so that no wipe, checkpoint or sweep changes the log. */
static rt_err replacement_swap(struct replacement *job, bool rebuilds)
{
	struct ps_store *store = job->store;
	struct ps_shard *at = &store->shards[job->shard];
	struct ps_live_file old;
	RT_TRY(ps_db_writable(store, job->info));
	if (!ps_live_file_find(store, job->old.name, &old) || !old.is_alone ||
		at->wipes != job->wipes || at->sweep.applied != job->applied) {
		return replacement_again(job);
	}
	RT_TRY(replacement_check_successor(job));
	RT_TRY(job->is_outvoted ? ps_scrub_note_outvoted(store, job->info) : RT_OK);
	if (rebuilds) {
		RT_TRY(ps_rebuild_request(store, PS_REMEDY_REBUILD, job->info));
		ps_sweep_state_note(&at->sweep, 0, &(struct ps_record){.needs_sweep = job->sweep});
	}
	/* This makes a running sweep restart: it may already have passed these offsets, and would
	 * miss records to remove in the new file. */
	at->replacements++;
	char *name = ps_concat(job->old.name, REPLACEMENT), *path = ps_path(store->db_dir, name);
	rt_err err = ps_db_stop(
		store, ps_dir_rename(store->db_dir, job->table.path, path, job->info), job->info);
	err = err == RT_OK ? replacement_exchange(job, path) : err;
	free(name);
	free(path);
	return err;
}

static rt_err replacement_begin(struct replacement *job, const char *file)
{
	struct ps_store *store = job->store;
	if (!ps_live_file_find(store, file, &job->old) || !job->old.is_alone ||
		job->old.level == 0) {
		return replacement_again(job);
	}
	job->shard = ps_get_u16(job->old.low);
	job->last = ps_get_u64(job->old.high + 2);
	job->wipes = store->shards[job->shard].wipes;
	job->applied = store->shards[job->shard].sweep.applied;
	job->reach = store->shards[job->shard].sweep.reach;
	RT_TRY(ps_repair_check_budget(store, PS_REPAIR_COST_FILE, job->info));
	RT_TRY(replacement_check_successor(job));
	return ps_store_space_low(store) ? rt_errinfo_set(job->info, RT_E_NOSPACE,
						   "%s is low on disk space", store->dir)
					 : RT_OK;
}

rt_err ps_repair_log(struct ps_store *store, const struct ps_damage *damage,
	const struct ps_repair_port *port, bool *out_reopens, struct rt_errinfo *info)
{
	struct replacement job = {.store = store, .port = port, .info = info};
	job.compares = job.must_compare = strstr(damage->text, DIFFERS) != NULL;
	RT_TRY(replacement_begin(&job, damage->file));
	RT_TRY(replacement_write(&job));
	if (job.fetched_bytes == 0 && !job.must_compare) {
		/* A readable file may still be wrong, so compare it with other replicas. */
		(void)remove(job.table.path);
		job.compares = true;
		RT_TRY(replacement_write(&job));
	}
	/* If the records fetched from peers reflect a sweep that this node has not applied, the
	 * indexes must be rebuilt: the swept records' index rows could be found only through those
	 * records, which are gone. */
	*out_reopens = job.is_outvoted || job.sweep > job.applied;
	rt_err err = replacement_verify(&job);
	if (err == RT_OK) {
		uv_mutex_lock(&store->indexing);
		err = replacement_swap(&job, *out_reopens);
		uv_mutex_unlock(&store->indexing);
	}
	(void)remove(job.table.path); /* already gone if the swap has moved it */
	RT_TRY(err);
	err = ps_repair_count(store, PS_REPAIR_COST_FILE, job.fetched_bytes, info);
	/* Ignore an error in counting the repair if the store must reopen. The error would cause a
	 * retry, which would not find the replaced file, and so would never reopen the store. */
	return *out_reopens ? RT_OK : err;
}

rt_err ps_repair_resume(struct ps_store *store, struct rt_errinfo *info)
{
	char name[PS_FILE_NAME_BYTES + sizeof(REPLACEMENT)], table[PS_FILE_NAME_BYTES];
	char *path = ps_path(store->dir, CHECK_DIR);
	rt_err err = ps_dir_remove(path, info);
	free(path);
	ps_file_names(store->db_dir, REPLACEMENT, name, sizeof(name));
	if (err != RT_OK || !ps_health_find_file(name, table)) {
		return err;
	}
	struct ps_live_file old;
	if (ps_live_file_find(store, table, &old)) {
		return ps_file_remove(store->db_dir, name, info);
	}
	path = ps_path(store->db_dir, name);
	err = replacement_ingest(store, path, info);
	free(path);
	return err;
}
