/* open.c - creates, opens, upgrades and closes a store, and rebuilds missing index rows. */
#include <stdlib.h>

#include "persistence/cache/file.h"
#include "persistence/db.h"
#include "persistence/files.h"
#include "persistence/index/chunk.h"
#include "persistence/index/indexer.h"
#include "persistence/index/reindex.h"
#include "persistence/index/timer_write.h"
#include "persistence/journal/replay.h"
#include "persistence/legacy_format.h"
#include "persistence/log/checkpoint.h"
#include "persistence/repair/footer.h"
#include "persistence/repair/repair_files.h"
#include "persistence/repair/torn_write.h"
#include "runtime/base/arena.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "runtime/base/memory.h"

#define FORMAT_JOURNAL  3u     /* the newest records are in a journal, unknown to older builds */
#define FORMAT_TIMERS   4u     /* timers have RocksDB rows, which older builds would not write */
#define FORMAT_SWEPT    5u     /* the logs have gaps, where records were removed on purpose */
#define STORE_ROW_BYTES 40u    /* version u32, shard count u32, id */
#define SLOW_READ_NS    35000u /* twice the time to decompress a block from the page cache */
#define DIR_MAX         400u   /* maximum bytes of the data directory's path */
#define SHARDS_MAX      65535u
#define SHARDS_DEFAULT  64u
/* An open reindexes twice as many records in one write (a chunk) as the indexer does. A chunk that
 * a crash left half written thus lies within the open's first chunk, which overwrites its rows
 * under the same keys. */

static uint32_t shards_wanted(const struct ps_store_options *options)
{
	return options->shard_count == 0 ? SHARDS_DEFAULT : options->shard_count;
}

static struct ps_store *store_new(const struct ps_store_options *options)
{
	struct ps_store *store = RT_MUST(calloc(1, sizeof(*store)));
	int failed = uv_mutex_init(&store->lock) | uv_mutex_init(&store->indexing) |
		     uv_mutex_init(&store->tails) | uv_cond_init(&store->space) |
		     uv_cond_init(&store->checkpoint.wake) | uv_mutex_init(&store->health.lock) |
		     uv_mutex_init(&store->caches) | uv_rwlock_init(&store->replacing);
	RT_ASSERT(failed == 0);
	store->free_low = options->free_space_low_bytes;
	store->dir = RT_MUST(strdup(options->dir));
	store->db_dir = ps_path(options->dir, "db");
	store->tmp_dir = ps_path(options->dir, "tmp");
	store->checkpoint.most = options->journal_bytes == 0 ? rt_memory_share(PS_CHECKPOINT_BYTES)
							     : options->journal_bytes;
	store->checkpoint.bytes = store->checkpoint.most;
	store->slow_read_ns = SLOW_READ_NS;
	store->shards_expected = shards_wanted(options);
	ps_meta_init(&store->meta);
	ps_pool_init(&store->read_pool, "ps-read-pool", PS_READ_POOL_THREADS);
	ps_pool_init(&store->checkpoint_pool, "ps-settler-pool", 0);
	ps_pool_init(&store->index_pool, "ps-index-pool", 0);
	return store;
}

static void store_free(struct ps_store *store)
{
	ps_pool_done(&store->read_pool);
	ps_pool_done(&store->checkpoint_pool);
	ps_pool_done(&store->index_pool);
	ps_db_close(store);
	ps_journal_close(store->journal);
	ps_meta_done(&store->meta);
	for (uint32_t i = 0; store->shards != NULL && i < store->log_count; i++) {
		ps_tail_reset(&store->shards[i].tail, 0);
	}
	uv_cond_destroy(&store->checkpoint.wake);
	uv_mutex_destroy(&store->tails);
	uv_mutex_destroy(&store->caches);
	uv_mutex_destroy(&store->health.lock);
	uv_rwlock_destroy(&store->replacing);
	uv_cond_destroy(&store->space);
	uv_mutex_destroy(&store->indexing);
	uv_mutex_destroy(&store->lock);
	free(store->shards);
	free(store->writing.dirty);
	free(store->writing.plan.changes);
	free(store->writing.plan.kept);
	free(store->dir);
	free(store->db_dir);
	free(store->tmp_dir);
	free(store);
}

/* ---- a new store: created in db.new, and then renamed atomically ---- */

/* Durably writes the meta row that holds the store's format version. While the store is being
 * opened, all other new meta rows are written too. Later, those rows wait for a checkpoint, because
 * they may be newer than the journal's last sync. */
static rt_err write_format(
	struct ps_store *store, uint32_t version, uint32_t shards, struct rt_errinfo *info)
{
	uint8_t value[STORE_ROW_BYTES];
	const struct ps_meta_row row = {rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1),
		rt_bytes_of(value, sizeof(value))};
	ps_put_u32(value, version);
	ps_put_u32(value + 4, shards);
	memcpy(value + 8, store->id, 32);
	ps_meta_put(store, &row);
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	if (store->loaded) {
		ps_batch_put(store, batch, PS_META, &row);
	} else {
		ps_meta_take_new(store, batch);
	}
	rt_err err = ps_db_write(store, batch, info);
	rocksdb_writebatch_destroy(batch);
	return err == RT_OK ? ps_db_flush(store, PS_META, info) : err;
}

rt_err ps_store_allow_gaps(struct ps_store *store, struct rt_errinfo *info)
{
	if (!store->swept) {
		RT_TRY(write_format(store, FORMAT_SWEPT, store->shard_count, info));
		store->swept = true;
	}
	return RT_OK;
}

static rt_err write_identity(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	uint8_t random[16];
	int code = uv_random(NULL, NULL, random, sizeof(random), 0, NULL);
	if (code != 0) {
		return rt_errinfo_set(
			info, RT_E_IO, "cannot generate random bytes for the store's id");
	}
	rt_put_hex(store->id, rt_bytes_of(random, sizeof(random)));
	if (options->first_row != NULL) {
		ps_meta_put(store, options->first_row);
	}
	return write_format(store, FORMAT_TIMERS, shards_wanted(options), info);
}

static rt_err opening_make(struct ps_store *store, const char *fresh,
	const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(ps_dir_remove(fresh, info));
	RT_TRY(ps_dir_empty(store->tmp_dir, NULL, info)); /* may have an earlier store's caches */
	RT_TRY(ps_db_open(store, fresh, true, info));
	RT_TRY(write_identity(store, options, info));
	RT_TRY(ps_journal_create(&(struct ps_journal_dir){fresh, store->id}, info));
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

/* ---- opening an existing store ---- */

static rt_err read_identity(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	struct rt_bytes row;
	RT_TRY(ps_meta_load(store, info));
	rt_err err = ps_store_meta_get(
		store, rt_bytes_of(PS_META_STORE, sizeof(PS_META_STORE) - 1), &row, info);
	if (err == RT_E_NOTFOUND) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: the row with the store's format version is missing; %s may be "
			"truncated",
			store->db_dir, store->manifest);
	}
	RT_TRY(err);
	uint32_t version = row.size >= 4 ? ps_get_u32(row.data) : 0;
	store->format = version;
	if (version >= 1 && version <= PS_STORE_FORMAT && row.size == STORE_ROW_BYTES) {
		store->shard_count = ps_get_u32(row.data + 4);
		memcpy(store->id, row.data + 8, 32);
	}
	size_t size = row.size;
	rt_bytes_free(row);
	if (version > PS_STORE_FORMAT) {
		return rt_errinfo_set(info, RT_E_VERSION,
			"%s has format %u, but this build supports only up to %u; use a newer "
			"build",
			store->db_dir, version, PS_STORE_FORMAT);
	}
	if (version == 0 || size != STORE_ROW_BYTES || store->shard_count == 0 ||
		store->shard_count > SHARDS_MAX) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: the row with the store's format version is damaged", store->db_dir);
	}
	store->log_count = store->shard_count + 1; /* the extra log is the meta group's */
	if (options->shard_count != 0 && options->shard_count != store->shard_count) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s was created with %u shards and cannot be opened with %u", store->dir,
			store->shard_count, options->shard_count);
	}
	return RT_OK;
}

/* Turns RocksDB's various "missing" errors into RT_E_CORRUPT: an existing store lacks no file. */
static rt_err missing_is_corrupt(rt_err err, struct rt_errinfo *info)
{
	if (err == RT_E_IO && (strstr(info->text, "No such file") != NULL ||
				      strstr(info->text, "does not exist") != NULL ||
				      strstr(info->text, "Column family not found") != NULL)) {
		/* Either CURRENT or the manifest may be at fault, so the message names both. */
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

/* Drops a record of RocksDB that was never synced, and that has failed the open with `error`.
 * Returns false if there is none. */
static bool open_drop_unsynced(const struct ps_store *store, const char *error)
{
	bool repaired = false;
	rt_err err = ps_torn_repair(store->db_dir, &repaired);
	if (err == RT_OK && !repaired) {
		err = ps_torn_undo_ingestion(store->db_dir, store->tmp_dir, error, &repaired);
	}
	return err == RT_OK && repaired;
}

static rt_err open_database(struct ps_store *store, struct rt_errinfo *info)
{
	ps_file_names(store->db_dir, ".log", store->wal_names, sizeof(store->wal_names));
	ps_file_names(store->db_dir, "MANIFEST-", store->manifest, sizeof(store->manifest));
	rt_err err = missing_is_corrupt(ps_db_open(store, store->db_dir, false, info), info);
	if (err == RT_E_CORRUPT && open_drop_unsynced(store, info->text)) {
		ps_db_close(store);
		*info = (struct rt_errinfo){0};
		err = missing_is_corrupt(ps_db_open(store, store->db_dir, false, info), info);
	}
	if (err == RT_OK) {
		return store->is_lenient ? RT_OK
					 : ps_footers_check(store->rocks.db, store->db_dir, info);
	}
	if (err == RT_E_CORRUPT && strstr(info->text, ".sst") == NULL) {
		ps_footers_diagnose(store->db_dir, info);
	}
	if (err == RT_E_CORRUPT && !names_a_file(info->text)) {
		return rt_errinfo_wrap(info, err, "damage in %s or in the write-ahead log %s",
			store->manifest, store->wal_names);
	}
	return err;
}

/* Loads a legacy store, and upgrades it unless it is opened read-only. The new format number is
 * written only once the journal is complete, so an earlier crash leaves the legacy store. */
static rt_err open_older(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(ps_legacy_load(store, info));
	if (options->read_only) {
		return RT_OK;
	}
	RT_TRY(ps_legacy_make_journal(store, info));
	return write_format(store, FORMAT_JOURNAL, store->shard_count, info);
}

/* Opens everything but the journal. */
static rt_err open_tables(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(open_database(store, info));
	RT_TRY(ps_dir_make(store->tmp_dir, info));
	/* A crash may have left files. After damage, the caches may reflect wrong records. */
	const bool keeps = (options->keeps_caches || options->read_only) && !store->is_lenient;
	RT_TRY(ps_dir_empty(store->tmp_dir, keeps ? PS_CACHE_PREFIX : NULL, info));
	RT_TRY(read_identity(store, options, info));
	store->shards = RT_MUST(calloc(store->log_count, sizeof(*store->shards)));
	store->writing.dirty = RT_MUST(calloc(store->log_count, sizeof(*store->writing.dirty)));
	ps_iter_find_deletions(store);
	return ps_repair_resume(store, info);
}

/* Drops the derived families if a rebuild was requested. Opens the database just for that. */
static rt_err open_rebuild(
	const struct ps_store_options *options, bool *out_has_run, struct rt_errinfo *info)
{
	struct ps_store *store = store_new(options);
	store->is_lenient = true;
	*out_has_run = ps_rebuild_is_due(store);
	rt_err err = *out_has_run ? open_tables(store, options, info) : RT_OK;
	if (*out_has_run && err == RT_OK) {
		err = ps_rebuild_run(store, store->format >= FORMAT_SWEPT, info);
	}
	store_free(store);
	return err;
}

static rt_err open_existing(
	struct ps_store *store, const struct ps_store_options *options, struct rt_errinfo *info)
{
	RT_TRY(open_rebuild(options, &store->was_rebuilt, info));
	RT_TRY(open_tables(store, options, info));
	bool older = store->format < FORMAT_JOURNAL;
	if (older) {
		RT_TRY(open_older(store, options, info));
	}
	if (!older || !options->read_only) {
		RT_TRY(ps_legacy_clean_up(store, info));
		RT_TRY(ps_replay(store, info));
	}
	if (store->format < FORMAT_TIMERS && !options->read_only) {
		RT_TRY(ps_timers_find(store, info));
		RT_TRY(write_format(store, FORMAT_TIMERS, store->shard_count, info));
	}
	for (uint32_t i = 0; i < store->log_count; i++) {
		store->shards[i].timers_upto = store->shards[i].last;
		store->shards[i].rebuild_upto = store->shards[i].committed;
	}
	/* Release: pairs with the acquire in dedupe_filter (db.c). */
	atomic_store_explicit(&store->loaded, true, memory_order_release);
	return options->leave_tail || options->read_only ? RT_OK : ps_reindex_at_open(store, info);
}

rt_err ps_store_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info)
{
	struct rt_errinfo local = {0};
	info = info == NULL ? &local : info;
	if (strlen(options->dir) > DIR_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "the data directory's path is too long");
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

/* Returns how to repair a damaged file that prevents the open. If that takes a rebuild from the
 * logs, also requests it. */
static enum ps_remedy open_diagnose(const struct ps_store_options *options, const char *file)
{
	struct rt_errinfo info = {0};
	struct ps_store *store = store_new(options);
	char *path = ps_path(store->db_dir, file);
	store->is_lenient = true;
	/* Do not open RocksDB if `file` is missing. The cause may be a truncated manifest, and
	 * opening would then delete the files that the manifest no longer lists. */
	const bool is_open = ps_exists(path) && open_tables(store, options, &info) == RT_OK;
	enum ps_remedy remedy = is_open && store->format >= FORMAT_TIMERS
					? ps_repair_find_remedy(store, file)
					: PS_REMEDY_REFILL;
	if ((remedy == PS_REMEDY_REBUILD || remedy == PS_REMEDY_DROP_SNAPSHOTS) &&
		ps_rebuild_request(store, remedy, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "store", "%s cannot be repaired: %s", path, info.text);
		remedy = PS_REMEDY_REFILL;
	}
	free(path);
	store_free(store);
	return remedy;
}

static rt_err open_lenient(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info)
{
	struct rt_errinfo own = {0};
	struct ps_store *store = store_new(options);
	store->is_lenient = true;
	ps_health_note_read(store, PS_NO_SHARD, RT_E_CORRUPT, info->text);
	if (open_existing(store, options, &own) != RT_OK) {
		store_free(store);
		*info = own;
		return RT_E_CORRUPT;
	}
	ps_store_update_space(store);
	*out = store;
	return RT_OK;
}

rt_err ps_repair_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info)
{
	char file[PS_FILE_NAME_BYTES], tried[PS_FILE_NAME_BYTES] = "";
	rt_err err = RT_E_CORRUPT;
	while (err == RT_E_CORRUPT && ps_health_find_file(info->text, file) &&
		strcmp(file, tried) != 0) {
		const enum ps_remedy remedy = open_diagnose(options, file);
		if (remedy == PS_REMEDY_REFILL || remedy == PS_REMEDY_NONE) {
			break;
		}
		memcpy(tried, file, sizeof(tried));
		if (remedy == PS_REMEDY_FETCH) {
			err = open_lenient(options, out, info);
		} else {
			rt_log(RT_LOG_WARN, "store", "%s", info->text);
			*info = (struct rt_errinfo){0};
			err = ps_store_open(options, out, info);
		}
	}
	return err;
}

void ps_store_close(struct ps_store *store)
{
	if (store == NULL) {
		return;
	}
	bool good = ps_db_writable(store, NULL) == RT_OK && store->journal != NULL &&
		    ps_checkpoint_save(store, NULL) == RT_OK &&
		    ps_synced_sync(&store->journal->synced, NULL) == RT_OK &&
		    ps_db_flush(store, PS_SNAPSHOTS, NULL) == RT_OK &&
		    ps_chunk_save(store, true, NULL) == RT_OK;
	RT_MAYBE(good); /* after a failure, the next open recovers as from a crash */
	store_free(store);
}
