#include <stdio.h>
#include <stdlib.h>

#include "persistence/chunk.h"
#include "persistence/db.h"
#include "persistence/files.h"
#include "persistence/footer.h"
#include "persistence/indexer.h"
#include "persistence/torn.h"
#include "runtime/base/arena.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

/* Format 2: a command id belongs to an entity. An older build would not find the rows of dedupe. */
#define FORMAT_VERSION  2u
#define STORE_ROW_BYTES 40u /* version u32, shard count u32, id */
#define FREE_LOW_BYTES  (256u * 1024u * 1024u)
#define DIR_MAX         400u /* bytes of its path */
#define SHARDS_MAX      65535u
#define SHARDS_DEFAULT  64u
/* Twice what the indexer puts into a chunk: a chunk that a crash left half written lies within the
 * first one made again here, so its rows come out with the same keys. */
#define REINDEX_CHUNK   (2u * PS_CHUNK_RECORDS)

static struct ps_store *store_new(const struct ps_store_options *options)
{
	struct ps_store *store = RT_MUST(calloc(1, sizeof(*store)));
	int failed = uv_mutex_init(&store->lock) | uv_mutex_init(&store->indexing) |
		     uv_cond_init(&store->room);
	RT_ASSERT(failed == 0);
	store->free_low =
		options->free_space_low_bytes == 0 ? FREE_LOW_BYTES : options->free_space_low_bytes;
	store->dir = RT_MUST(strdup(options->dir));
	store->db_dir = ps_path(options->dir, "db");
	store->tmp_dir = ps_path(options->dir, "tmp");
	store->writing.batch = rocksdb_writebatch_create();
	return store;
}

static void store_free(struct ps_store *store)
{
	ps_db_close(store);
	ps_highwater_close(store->highwater);
	rocksdb_writebatch_destroy(store->writing.batch);
	uv_cond_destroy(&store->room);
	uv_mutex_destroy(&store->indexing);
	uv_mutex_destroy(&store->lock);
	free(store->shards);
	free(store->writing.dirty);
	free(store->writing.runs);
	free(store->dir);
	free(store->db_dir);
	free(store->tmp_dir);
	free(store);
}

/* ---- a new store: made beside its place and moved there whole ---- */

static uint32_t shards_wanted(const struct ps_store_options *options)
{
	return options->shard_count == 0 ? SHARDS_DEFAULT : options->shard_count;
}

static rt_err opening_put_row(struct ps_store *store, struct rt_bytes key, struct rt_bytes value,
	struct rt_errinfo *info, const char *what)
{
	char *message = NULL;
	rocksdb_put_cf(store->rocks.db, store->rocks.wal, store->rocks.family[PS_META],
		(const char *)key.data, key.size, (const char *)value.data, value.size, &message);
	return message == NULL ? RT_OK : ps_db_error(message, info, what);
}

static rt_err write_format(struct ps_store *store, uint32_t shards, struct rt_errinfo *info)
{
	uint8_t row[STORE_ROW_BYTES];
	ps_put_u32(row, FORMAT_VERSION);
	ps_put_u32(row + 4, shards);
	memcpy(row + 8, store->id, 32);
	return opening_put_row(store, rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1),
		rt_bytes_of(row, sizeof(row)), info, "write format row");
}

static rt_err write_identity(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	uint8_t random[16];
	int code = uv_random(NULL, NULL, random, sizeof(random), 0, NULL);
	if (code != 0) {
		return rt_errinfo_set(info, RT_E_IO, "no random bytes for the store's id");
	}
	for (size_t i = 0; i < sizeof(random); i++) {
		snprintf(&store->id[2 * i], 3, "%02x", random[i]);
	}
	RT_TRY(write_format(store, shards_wanted(options), info));
	const struct ps_meta_row *first = options->first_row;
	if (first != NULL) {
		RT_TRY(opening_put_row(store, first->key, first->value, info, "write first row"));
	}
	return ps_db_flush(store, PS_META, info);
}

static rt_err fill_new(struct ps_store *store, const char *dir,
	const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(ps_db_open(store, dir, true, info));
	RT_TRY(write_identity(store, options, info));
	char *path = ps_path(dir, PS_HIGHWATER_NAME);
	rt_err err = ps_highwater_create(path, store->id, shards_wanted(options) + 1, info);
	free(path);
	return err;
}

static rt_err opening_make(struct ps_store *store, const char *fresh,
	const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_remove(fresh, info));
	RT_TRY(fill_new(store, fresh, options, info));
	ps_db_close(store);
	RT_TRY(ps_dir_sync(fresh, info));
	return ps_dir_rename(options->dir, fresh, store->db_dir, info);
}

static rt_err opening_create(const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_make(options->dir, info));
	if (shards_wanted(options) > SHARDS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "a new store needs 1 to %u shards, not %u",
			SHARDS_MAX, options->shard_count);
	}
	struct ps_store *store = store_new(options);
	char *fresh = ps_path(options->dir, "db.new");
	rt_err err = opening_make(store, fresh, options, info);
	free(fresh);
	store_free(store);
	return err;
}

/* ---- an existing one ---- */

static rt_err read_identity(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	struct rt_bytes row;
	rt_err err = ps_store_meta_get(
		store, rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1), &row, info);
	if (err == RT_E_NOTFOUND) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "%s: the format row is missing", store->db_dir);
	}
	RT_TRY(err);
	uint32_t version = row.size >= 4 ? ps_get_u32(row.data) : 0;
	store->older = version < FORMAT_VERSION;
	if (version >= 1 && version <= FORMAT_VERSION && row.size == STORE_ROW_BYTES) {
		store->shard_count = ps_get_u32(row.data + 4);
		memcpy(store->id, row.data + 8, 32);
	}
	size_t size = row.size;
	rt_bytes_free(row);
	if (version > FORMAT_VERSION) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"%s has format %u, this build knows up to %u: use a newer build",
			store->db_dir, version, FORMAT_VERSION);
	}
	if (version == 0 || size != STORE_ROW_BYTES || store->shard_count == 0 ||
		store->shard_count > SHARDS_MAX) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "%s: the format row is damaged", store->db_dir);
	}
	store->log_count = store->shard_count + 1; /* one more, of the cluster itself */
	if (options->shard_count != 0 && options->shard_count != store->shard_count) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s was made with %u shards and cannot be opened with %u", store->dir,
			store->shard_count, options->shard_count);
	}
	return RT_OK;
}

static rt_err opening_read_number(struct ps_store *store, enum ps_family family,
	struct rt_bytes key, uint64_t *out, struct rt_errinfo *info)
{
	char *message = NULL;
	size_t size = 0;
	char *value = rocksdb_get_cf(store->rocks.db, store->rocks.point,
		store->rocks.family[family], (const char *)key.data, key.size, &size, &message);
	if (message != NULL) {
		return ps_db_error(message, info, "read position");
	}
	bool good = value == NULL || size == 8;
	if (value != NULL && good) {
		*out = ps_get_u64((const uint8_t *)value);
	}
	rocksdb_free(value);
	return good ? RT_OK
		    : rt_errinfo_set(
			      info, RT_E_CORRUPT, "%s: a position row is damaged", store->db_dir);
}

static rt_err read_last(
	struct ps_store *store, uint32_t shard, uint64_t *out, struct rt_errinfo *info)
{
	uint8_t low[PS_KEY_LOG];
	uint8_t high[PS_KEY_LOG];
	struct ps_range range = {
		ps_key_log(low, shard, 0), ps_key_log(high, shard, UINT64_MAX), true, 0};
	struct ps_iter iter;
	ps_iter_init(&iter, store, PS_LOG, &range);
	rocksdb_iter_seek_to_last(iter.it);
	if (ps_iter_valid(&iter) && ps_iter_key(&iter).size == PS_KEY_LOG) {
		*out = ps_get_u64(ps_iter_key(&iter).data + 2);
	}
	return ps_iter_done(&iter, info, "find the end of the log");
}

static rt_err check_end(
	struct ps_store *store, uint32_t shard, uint64_t last, struct rt_errinfo *info)
{
	uint64_t durable = ps_highwater_get(store->highwater, shard);
	uint64_t watermark = store->shards[shard].watermark;
	uint64_t expected = durable > watermark ? durable : watermark;
	if (last >= expected) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"%s: shard %u ends at offset %llu but %llu was durable: the end of the log is "
		"lost (write-ahead log: %s)",
		store->db_dir, shard, (unsigned long long)last, (unsigned long long)expected,
		store->wal_names);
}

static rt_err load_shard(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	uint8_t key[PS_META_SHARD_SIZE];
	uint8_t mark_key[PS_KEY_MARK + 1];
	uint64_t first = 1;
	uint64_t watermark = 0;
	uint64_t wiped = UINT64_MAX;
	RT_TRY(opening_read_number(
		store, PS_META, ps_meta_shard(key, PS_META_FLOOR, shard), &first, info));
	RT_TRY(opening_read_number(
		store, PS_META, ps_meta_shard(key, PS_META_WIPE, shard), &wiped, info));
	if (wiped != UINT64_MAX) {
		RT_TRY(ps_log_finish_wipe(store, store->writing.batch, shard, first, wiped, info));
	}
	RT_TRY(opening_read_number(
		store, PS_INDEX, ps_key_mark(mark_key, shard, false), &watermark, info));
	RT_TRY(opening_read_number(store, PS_INDEX, ps_key_mark(mark_key, shard, true),
		&store->shards[shard].chunk_end, info));
	uint64_t last = first - 1;
	RT_TRY(read_last(store, shard, &last, info));
	struct ps_shard *at = &store->shards[shard];
	at->first = first;
	at->watermark = watermark > first - 1 ? watermark : first - 1;
	at->last = last;
	at->durable = last; /* recovery put what it found into table files */
	RT_TRY(check_end(store, shard, last, info));
	if (last != ps_highwater_get(store->highwater, shard)) {
		ps_highwater_set(store->highwater, shard, last);
	}
	return RT_OK;
}

static rt_err load_shards(struct ps_store *store, struct rt_errinfo *info)
{
	store->shards = RT_MUST(calloc(store->log_count, sizeof(*store->shards)));
	store->writing.dirty = RT_MUST(calloc(store->log_count, sizeof(*store->writing.dirty)));
	store->writing.runs = RT_MUST(calloc(store->log_count, sizeof(*store->writing.runs)));
	char *path = ps_path(store->db_dir, PS_HIGHWATER_NAME);
	rt_err err = ps_highwater_open(path, store->id, store->log_count, &store->highwater, info);
	free(path);
	if (err != RT_OK) {
		return err == RT_E_NOTFOUND ? RT_E_CORRUPT : err;
	}
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		RT_TRY(load_shard(store, shard, info));
	}
	/* Release: pairs with the compaction filter of dedupe. */
	atomic_store_explicit(&store->loaded, true, memory_order_release);
	return ps_highwater_write(store->highwater, info);
}

/* ---- rows that a crash took from the index are made again from the log ---- */

struct reindex {
	struct ps_store *store;
	struct ps_chunk *chunk;
	uint32_t shard;
	struct rt_arena staged; /* the chunk's records */
	size_t count;
	rt_err err;
	struct rt_errinfo *info;
};

static rt_err reindex_write(struct reindex *job)
{
	rt_err err = ps_chunk_write(job->chunk, job->info);
	rt_arena_reset(&job->staged);
	job->count = 0;
	return err;
}

static bool reindex_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct reindex *job = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		job->err = rt_errinfo_set(job->info, RT_E_CORRUPT,
			"%s: shard %u offset %llu: not a record", job->store->db_dir, job->shard,
			(unsigned long long)offset);
		return false;
	}
	struct ps_staged *staged = rt_arena_alloc(&job->staged, ps_staged_size(&record));
	if (staged == NULL) {
		job->err = rt_errinfo_set(job->info, RT_E_NOMEM, "out of memory");
		return false;
	}
	job->count++;
	ps_staged_put(staged, job->shard, offset, &record);
	job->err = ps_chunk_add(job->chunk, staged);
	if (job->err == RT_OK && job->count == REINDEX_CHUNK) {
		job->err = reindex_write(job);
	}
	return job->err == RT_OK;
}

static rt_err reindex_shard(struct reindex *job)
{
	const struct ps_shard *shard = &job->store->shards[job->shard];
	if (shard->watermark >= shard->last) {
		return RT_OK;
	}
	if (job->count + (shard->last - shard->watermark) > REINDEX_CHUNK) {
		RT_TRY(reindex_write(job));
	}
	rt_err err = ps_store_read(job->store, job->shard, shard->watermark + 1, shard->last,
		reindex_record, job, job->info);
	return job->err != RT_OK ? job->err : err;
}

static rt_err reindex_shards(struct reindex *job)
{
	for (job->shard = 0; job->shard < job->store->log_count; job->shard++) {
		RT_TRY(reindex_shard(job));
	}
	return reindex_write(job);
}

static rt_err opening_reindex(struct ps_store *store, struct rt_errinfo *info)
{
	uint64_t behind = 0;
	for (uint32_t i = 0; i < store->log_count; i++) {
		const struct ps_shard *shard = &store->shards[i];
		behind += shard->last > shard->watermark ? shard->last - shard->watermark : 0;
	}
	if (behind == 0) {
		return RT_OK;
	}
	rt_log(RT_LOG_INFO, "store", "%s was not closed: indexing %llu records again", store->dir,
		(unsigned long long)behind);
	struct reindex job = {.store = store, .chunk = ps_chunk_new(store), .info = info};
	rt_arena_init(&job.staged, 0, 0);
	rt_err err = reindex_shards(&job);
	rt_arena_done(&job.staged);
	ps_chunk_free(job.chunk);
	if (err == RT_OK && behind >= REINDEX_CHUNK) {
		err = ps_db_flush(store, PS_INDEX, info); /* not again after the next crash */
	}
	return err;
}

/* RocksDB says "missing" of a file in several ways; in an existing store all are damage. */
static rt_err missing_is_corrupt(rt_err err, struct rt_errinfo *info)
{
	if (err == RT_E_IO && (strstr(info->text, "No such file") != NULL ||
				      strstr(info->text, "does not exist") != NULL ||
				      strstr(info->text, "Column family not found") != NULL)) {
		/* Which of the two is damaged cannot be told, so both are named. */
		return strstr(info->text, "MANIFEST") == NULL
			       ? rt_errinfo_wrap(info, RT_E_CORRUPT, "a file is missing")
			       : rt_errinfo_wrap(info, RT_E_CORRUPT,
					 "CURRENT names a manifest that is missing");
	}
	return err;
}

static bool names_a_file(const char *text)
{
	return strstr(text, ".sst") != NULL || strstr(text, ".log") != NULL ||
	       strstr(text, ".blob") != NULL || strstr(text, "MANIFEST") != NULL ||
	       strstr(text, "CURRENT") != NULL;
}

static rt_err open_database(struct ps_store *store, struct rt_errinfo *info)
{
	ps_wal_names(store->db_dir, store->wal_names, sizeof(store->wal_names));
	rt_err err = ps_db_open(store, store->db_dir, false, info);
	err = missing_is_corrupt(err, info);
	bool mended = false;
	if (err == RT_E_CORRUPT && ps_torn_mend(store->db_dir, &mended) == RT_OK && mended) {
		ps_db_close(store);
		*info = (struct rt_errinfo){0};
		err = missing_is_corrupt(ps_db_open(store, store->db_dir, false, info), info);
	}
	if (err == RT_OK) {
		return ps_footers_check(store->rocks.db, store->db_dir, info);
	}
	if (err == RT_E_CORRUPT && strstr(info->text, ".sst") == NULL) {
		ps_footers_blame(store->db_dir, info);
	}
	if (err == RT_E_CORRUPT && !names_a_file(info->text)) {
		return rt_errinfo_wrap(info, err, "write-ahead log %s", store->wal_names);
	}
	return err;
}

/* Writes the new format number before the first row that an older build would not understand. A
 * caller that only looks at a store that was closed in order writes no such row. */
static rt_err renew_format(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	bool writes = !options->look_only;
	for (uint32_t i = 0; i < store->log_count; i++) {
		writes = writes || store->shards[i].watermark < store->shards[i].last;
	}
	if (!store->older || !writes) {
		return RT_OK;
	}
	RT_TRY(write_format(store, store->shard_count, info));
	return ps_db_flush(store, PS_META, info);
}

static rt_err open_existing(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(open_database(store, info));
	RT_TRY(ps_dir_remove(store->tmp_dir, info)); /* left by a crash; ours now */
	RT_TRY(ps_dir_make(store->tmp_dir, info));
	RT_TRY(read_identity(store, options, info));
	RT_TRY(load_shards(store, info));
	RT_TRY(renew_format(store, options, info));
	return options->leave_tail ? RT_OK : opening_reindex(store, info);
}

rt_err ps_store_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	info = info == NULL ? &local : info;
	if (strlen(options->dir) > DIR_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "the directory's name is too long");
	}
	char *db_dir = ps_path(options->dir, "db");
	bool exists = ps_exists(db_dir);
	free(db_dir);
	if (!exists && !options->create) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "no store in %s", options->dir);
	}
	struct ps_store *store = store_new(options);
	rt_err err = exists ? RT_OK : opening_create(options, info);
	if (err == RT_OK) {
		err = open_existing(store, options, info);
	}
	if (err != RT_OK) {
		store_free(store);
		return rt_errinfo_wrap(info, err, "open store");
	}
	ps_store_update_space(store);
	*out = store;
	return RT_OK;
}

void ps_store_close(struct ps_store *store)
{
	if (store == NULL) {
		return;
	}
	bool good = !atomic_load_explicit(&store->failed, memory_order_acquire);
	/* The index last: a manifest that lost its newest edit then only means indexing again. */
	static const enum ps_family order[] = {PS_LOG, PS_META, PS_SNAPSHOTS, PS_TAGS, PS_INDEX};
	for (size_t i = 0; good && i < sizeof(order) / sizeof(order[0]); i++) {
		good = ps_db_flush(store, order[i], NULL) == RT_OK;
	}
	if (good) {
		for (uint32_t i = 0; i < store->log_count; i++) {
			ps_highwater_set(store->highwater, i, store->shards[i].last);
		}
		good = ps_highwater_write(store->highwater, NULL) == RT_OK &&
		       ps_highwater_sync(store->highwater, NULL) == RT_OK;
	}
	(void)good; /* a store that cannot be flushed replays on the next open */
	store_free(store);
}
