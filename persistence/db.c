/* db.c - configures and opens RocksDB, and wraps its errors, batches and iterators. */
#include "persistence/db.h"

#include <stdio.h>
#include <sys/resource.h>

#include "persistence/background.h"
#include "persistence/legacy_format.h"
#include "persistence/log/merge.h"
#include "persistence/repair/repair_files.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"

/* total MiB of one memtable for each RocksDB column family, at the sizes below */
#define TABLES_MIB       110u
#define TABLES_LEAST     2u /* memtables per family: one is flushed while the next fills */
#define TABLES_MAX       4u
#define LOCK_TRIES       60
#define LOCK_WAIT_MS     50u
#define FILES_SHARE      16u /* table files may use 1/16 of the process's file descriptors */
#define CACHE_BITS       1   /* splits a cache into two parts, each with its own lock */
#define TIMERS_CACHE     (2u << 20)
#define FILES_MAX        65536u
#define MANIFEST_LEAST   (256u << 10)
/* How much the MANIFEST's size limit allows for each table file: about five times the size of the
 * file's entry. */
#define MANIFEST_OF_FILE 1024u

static const char *const family_names[PS_FAMILIES] = {
	"default", "log", "index", "dedupe", "tags", "snapshots", "meta"};

const char *ps_store_family_name(uint32_t index)
{
	return index < PS_FAMILIES ? family_names[index] : NULL;
}

/* Database-wide options, repeated for each family. The info log gets only fatal messages, because
 * the packaged RocksDB has assertions enabled and aborts if the disk is full when it logs. The
 * table cache has few parts, so that the number of open files reaches its limit early and stays
 * there. */
#define COMMON                                                                         \
	"max_total_wal_size=67108864;bytes_per_sync=1048576;"                          \
	"max_background_flushes=1;max_background_compactions=" PS_COMPACTIONS_TEXT ";" \
	"info_log_level=FATAL_LEVEL;keep_log_file_num=2;"                              \
	"avoid_flush_during_shutdown=true;"                                            \
	"target_file_size_base=67108864;table_cache_numshardbits=2;"                   \
	"level_compaction_dynamic_level_bytes=true;skip_stats_update_on_db_open=true;" \
	"compression=kLZ4Compression;bottommost_compression=kZSTD;compression_opts={level=1};"
/* Never mixes shards in one table file, so that a shard can be dropped by deleting files. */
#define BY_SHARD "sst_partitioner_factory={id=SstPartitionerFixedPrefixFactory;length=2;};"

/* RocksDB holds up a flush or an ingestion when level 0 is one file short of the slowdown trigger,
 * and counts the inputs of a running compaction too. But it starts a second compaction only when
 * the other files alone reach the compaction trigger. So the slowdown trigger has to be well above
 * twice the compaction trigger, or the indexer waits for the whole of a long compaction. Each
 * restart during a long compaction adds to its inputs. */
#define BY_AGE                                                                           \
	"compaction_style=kCompactionStyleUniversal;level0_slowdown_writes_trigger=512;" \
	"level0_stop_writes_trigger=768;"

/* RocksDB gives every family a TTL of 30 days, after which universal compaction rewrites the whole
 * family. These options turn that off for families whose rows never expire. */
#define NEVER_EXPIRES "ttl=0;periodic_compaction_seconds=0;"

/* Options for families from which a cold entity's load reads a single row. That read has to
 * decompress a whole block, so they use the faster LZ4. */
#define LOOKED_UP "memtable_prefix_bloom_size_ratio=0.02;bottommost_compression=kLZ4Compression;"

static const char *const family_options[PS_FAMILIES] = {
	[PS_TIMERS] = COMMON "write_buffer_size=4194304;memtable_whole_key_filtering=true;"
			     "memtable_prefix_bloom_size_ratio=0.02",
	/* Files are ingested at the last level and stay there (checkpoint.h). Higher levels hold
	 * only what an older format left, or deletions of that, and are compacted at once into
	 * files of one shard each. ZSTD level 1 needs 5% more space than the usual level 3, and
	 * less CPU. */
	[PS_LOG] = COMMON BY_SHARD
	"write_buffer_size=1048576;level0_file_num_compaction_trigger=1;"
	"level0_slowdown_writes_trigger=4096;level0_stop_writes_trigger=8192;compression=kZSTD;"
	"max_bytes_for_level_base=536870912;max_bytes_for_level_multiplier=1000",
	/* Gets many small additions, so it uses universal compaction. Leveled compaction would
	 * rewrite everything after every few additions. */
	[PS_INDEX] = COMMON BY_AGE NEVER_EXPIRES LOOKED_UP
	"write_buffer_size=67108864;level0_file_num_compaction_trigger=8",
	[PS_DEDUPE] =
		COMMON BY_AGE "write_buffer_size=4194304;level0_file_num_compaction_trigger=32",
	[PS_TAGS] = COMMON BY_AGE NEVER_EXPIRES
	"write_buffer_size=4194304;level0_file_num_compaction_trigger=16",
	[PS_SNAPSHOTS] = COMMON BY_SHARD LOOKED_UP
	"write_buffer_size=33554432;enable_blob_files=true;min_blob_size=4096;"
	"blob_compression_type=kLZ4Compression;enable_blob_garbage_collection=true",
	[PS_META] = COMMON "write_buffer_size=1048576",
};

/* Prefix extractor for keys with a pid: the prefix is the key without its trailing number. */
static char *named_prefix(void *state, const char *key, size_t size, size_t *out_size)
{
	(void)state;
	*out_size = size - 8;
	return (char *)(uintptr_t)key; /* RocksDB only reads it */
}

static unsigned char named_in_domain(void *state, const char *key, size_t size)
{
	(void)state;
	return size > 11 && key[size - 9] == 0;
}

static unsigned char named_in_range(void *state, const char *key, size_t size)
{
	(void)state;
	(void)key;
	(void)size;
	return 0;
}

static const char *named_name(void *state)
{
	(void)state;
	return "troupe.named";
}

static void no_destructor(void *state)
{
	(void)state;
}

/* Compaction filter that drops dedupe rows older than the deduplication window. This family has a
 * row for each command, so its compactions are the longest, and the filter also paces them. */
/* NOLINTBEGIN(readability-function-size,readability-non-const-parameter): RocksDB's type */
static unsigned char dedupe_filter(void *state, int level, const char *key, size_t key_size,
	const char *value, size_t value_size, char **new_value, size_t *new_size,
	unsigned char *changed)
/* NOLINTEND(readability-function-size,readability-non-const-parameter) */
{
	(void)level, (void)new_value, (void)new_size, (void)changed;
	const struct ps_store *store = state;
	ps_background_pace(atomic_load_explicit(&store->rest_percent, memory_order_relaxed));
	const bool is_lasting = key_size == PS_KEY_DEDUPE && value_size == 1 && value[0] == 2;
	if (is_lasting || (key_size != PS_KEY_DEDUPE && key_size != PS_KEY_ID_LIST)) {
		return 0;
	}
	uint32_t shard = ps_get_u16((const uint8_t *)key);
	uint64_t offset = ps_get_u64((const uint8_t *)key + key_size - 8);
	/* Compactions can start before the store is open. Acquire pairs with the open's release. */
	if (!atomic_load_explicit(&store->loaded, memory_order_acquire) ||
		shard >= store->log_count) {
		return 0;
	}
	return offset + PS_DEDUPE_WINDOW <=
	       atomic_load_explicit(&store->shards[shard].watermark, memory_order_relaxed);
}

static const char *dedupe_filter_name(void *state)
{
	(void)state;
	return "troupe.dedupe-window";
}

rt_err ps_db_error(char *message, struct rt_errinfo *info, const char *what)
{
	RT_ASSERT(message != NULL);
	rt_err code = RT_E_IO;
	if (strstr(message, "No space left") != NULL) {
		code = RT_E_NOSPACE;
	} else if (strncmp(message, "Corruption", 10) == 0) {
		code = RT_E_CORRUPT;
	} else if (strncmp(message, "Shutdown in progress", 20) == 0) {
		code = RT_E_CLOSED;
	}
	(void)rt_errinfo_set(info, code, "%s: %s", what, message);
	rocksdb_free(message);
	return code;
}

static bool db_misses_file(const char *message)
{
	char file[PS_FILE_NAME_BYTES];
	return strstr(message, "No such file") != NULL && ps_health_find_file(message, file);
}

/* Returns the shard of the log file that the error message names, or else `asked`. The two can
 * differ, because a read of one shard's log may fail in the first block of the next shard's. */
static uint32_t db_find_shard(struct ps_store *store, uint32_t asked, const char *message)
{
	char name[PS_FILE_NAME_BYTES];
	struct ps_live_file file;
	return ps_health_find_file(message, name) && ps_live_file_find(store, name, &file) &&
			       file.family == PS_LOG &&
			       ps_get_u16(file.low) == ps_get_u16(file.high)
		       ? ps_get_u16(file.low)
		       : asked;
}

rt_err ps_db_read_error(struct ps_store *store, uint32_t shard, char *message,
	struct rt_errinfo *info, const char *what)
{
	struct rt_errinfo own = {0};
	const bool is_io = strncmp(message, "IO error", 8) == 0 &&
			   strstr(message, "Too many open files") == NULL &&
			   strstr(message, "Cannot allocate memory") == NULL;
	const rt_err code = ps_db_error(message, &own, what);
	if (is_io || code == RT_E_CORRUPT) {
		ps_health_note_read(store, db_find_shard(store, shard, own.text),
			db_misses_file(own.text) ? RT_E_CORRUPT : code, own.text);
	}
	return rt_errinfo_set(info, code, "%s", own.text);
}

static rt_err db_fail(struct ps_store *store, char *message, bool is_damage,
	struct rt_errinfo *info, const char *what)
{
	struct rt_errinfo own = {0};
	rt_err code = ps_db_error(message, &own, what);
	if (info != NULL) {
		*info = own;
	}
	uv_mutex_lock(&store->lock);
	if (!atomic_load_explicit(&store->failed, memory_order_relaxed)) {
		snprintf(store->failure, sizeof(store->failure), "%.255s", own.text);
		store->failed_by_damage =
			is_damage || code == RT_E_CORRUPT || db_misses_file(own.text);
		/* Release: a thread that sees `failed` may read the text under the lock. */
		atomic_store_explicit(&store->failed, true, memory_order_release);
	}
	uv_cond_broadcast(&store->space);
	uv_mutex_unlock(&store->lock);
	return code;
}

rt_err ps_db_fail(struct ps_store *store, char *message, struct rt_errinfo *info, const char *what)
{
	return db_fail(store, message, false, info, what);
}

rt_err ps_db_stop(struct ps_store *store, rt_err err, const struct rt_errinfo *info)
{
	if (err != RT_OK) {
		(void)db_fail(
			store, RT_MUST(strdup(info->text)), err == RT_E_CORRUPT, NULL, "store");
	}
	return err;
}

rt_err ps_db_writable(struct ps_store *store, struct rt_errinfo *info)
{
	if (!atomic_load_explicit(&store->failed, memory_order_acquire)) {
		return RT_OK;
	}
	uv_mutex_lock(&store->lock);
	(void)rt_errinfo_set(info, RT_E_CLOSED,
		"the store rejects writes after an earlier failure: %s", store->failure);
	uv_mutex_unlock(&store->lock);
	return RT_E_CLOSED;
}

rt_err ps_db_check_background(struct ps_store *store, struct rt_errinfo *info)
{
	/* After a failed flush or compaction RocksDB rejects all writes, even an empty batch. */
	rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
	char *message = NULL;
	rocksdb_write(store->rocks.db, store->rocks.no_wal, batch, &message);
	rocksdb_writebatch_destroy(batch);
	return message == NULL ? ps_db_writable(store, info)
			       : ps_db_fail(store, message, info, "compact");
}

/* Creates a cache with few, large parts. A block that is larger than its part is read again for
 * each use, and RocksDB's default parts of 1 MiB cannot hold the filter of a million entities. */
static rocksdb_cache_t *make_cache(size_t bytes)
{
	rocksdb_lru_cache_options_t *options = rocksdb_lru_cache_options_create();
	rocksdb_lru_cache_options_set_capacity(options, bytes);
	rocksdb_lru_cache_options_set_num_shard_bits(options, CACHE_BITS);
	rocksdb_cache_t *cache = rocksdb_cache_create_lru_opts(options);
	rocksdb_lru_cache_options_destroy(options);
	return cache;
}

/* Gives the timers a small cache of their own, so that any number of pending timers evict no other
 * data. RocksDB reads a file's filters and indexes into the cache when it opens the file. */
static void cache_timers_apart(rocksdb_block_based_table_options_t *table)
{
	rocksdb_cache_t *cache = make_cache(TIMERS_CACHE);
	rocksdb_block_based_options_set_block_cache(table, cache);
	rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 0);
	rocksdb_cache_destroy(cache); /* `table` keeps its own reference. */
}

static rocksdb_block_based_table_options_t *table_options(
	struct ps_store *store, enum ps_family family)
{
	rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
	rocksdb_block_based_options_set_block_cache(table, store->rocks.cache);
	bool small = family == PS_META || family == PS_SNAPSHOTS || family == PS_INDEX;
	rocksdb_block_based_options_set_block_size(table, small ? 4096 : 8192);
	rocksdb_block_based_options_set_format_version(table, 5);
	rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
	rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1);
	rocksdb_block_based_options_set_cache_index_and_filter_blocks_with_high_priority(table, 1);
	if (family == PS_INDEX || family == PS_SNAPSHOTS || family == PS_DEDUPE ||
		family == PS_TIMERS) {
		rocksdb_block_based_options_set_filter_policy(
			table, rocksdb_filterpolicy_create_ribbon_hybrid(10, 1));
		rocksdb_block_based_options_set_whole_key_filtering(table, family == PS_TIMERS);
	}
	/* Partition filters and indexes, so that a lookup need not read them whole: those of all
	 * command ids, timers and log files do not fit the cache. The index and snapshot families
	 * are left out, because before RocksDB 9.5 SeekForPrev misses rows with partitioned
	 * filters. */
	if (family == PS_DEDUPE || family == PS_TIMERS || family == PS_LOG) {
		rocksdb_block_based_options_set_index_type(
			table, rocksdb_block_based_table_index_type_two_level_index_search);
		rocksdb_block_based_options_set_partition_filters(table, 1);
	}
	if (family == PS_TIMERS) {
		cache_timers_apart(table);
	}
	return table;
}

/* Fits the memtables to the memory budget, first by using fewer, and then by shrinking them. */
static void fit_memtables(rocksdb_options_t *options)
{
	uint64_t budget_mib = rt_budget(RT_BUDGET_MEMTABLES) >> 20;
	uint64_t count = budget_mib / TABLES_MIB;
	if (count < TABLES_LEAST) {
		count = TABLES_LEAST;
		uint64_t usual = rocksdb_options_get_write_buffer_size(options);
		rocksdb_options_set_write_buffer_size(
			options, usual * budget_mib / (count * TABLES_MIB));
	}
	rocksdb_options_set_max_write_buffer_number(
		options, (int)(count < TABLES_MAX ? count : TABLES_MAX));
}

/* RocksDB 11 has dropped the argument `in_range`. Its C header has no version number, so the type
 * of the function decides how it is called. */
static rocksdb_slicetransform_t *named_transform(void)
{
	typedef char *prefix_fn(void *, const char *, size_t, size_t *);
	typedef unsigned char test_fn(void *, const char *, size_t);
	typedef rocksdb_slicetransform_t *with_range(void *, void (*)(void *), prefix_fn *,
		test_fn *, test_fn *, const char *(*)(void *));
	typedef rocksdb_slicetransform_t *without_range(
		void *, void (*)(void *), prefix_fn *, test_fn *, const char *(*)(void *));
	void (*create)(void) = (void (*)(void))rocksdb_slicetransform_create;
	bool takes_range = _Generic(&rocksdb_slicetransform_create,
		with_range *: true,
		without_range *: false);
	if (takes_range) {
		return ((with_range *)create)(NULL, no_destructor, named_prefix, named_in_domain,
			named_in_range, named_name);
	}
	return ((without_range *)create)(
		NULL, no_destructor, named_prefix, named_in_domain, named_name);
}

static rocksdb_options_t *family_option(
	struct ps_store *store, enum ps_family family, struct rt_errinfo *info)
{
	rocksdb_options_t *base = rocksdb_options_create();
	rocksdb_options_t *options = rocksdb_options_create();
	char *message = NULL;
	rocksdb_get_options_from_string(base, family_options[family], options, &message);
	rocksdb_options_destroy(base);
	if (message != NULL) {
		(void)ps_db_error(message, info, "options");
		rocksdb_options_destroy(options);
		return NULL;
	}
	fit_memtables(options);
	rocksdb_block_based_table_options_t *table = table_options(store, family);
	rocksdb_options_set_block_based_table_factory(options, table);
	rocksdb_block_based_options_destroy(table);
	if (family == PS_INDEX || family == PS_SNAPSHOTS) {
		rocksdb_options_set_prefix_extractor(options, named_transform());
	} else if (family == PS_DEDUPE) {
		rocksdb_options_set_prefix_extractor(
			options, rocksdb_slicetransform_create_fixed_prefix(8));
		store->rocks.filter = rocksdb_compactionfilter_create(
			store, no_destructor, dedupe_filter, dedupe_filter_name);
		rocksdb_options_set_compaction_filter(options, store->rocks.filter);
	}
	return options;
}

/* Returns how many files RocksDB may keep open. A large store has more files than the process has
 * descriptors, and clients need descriptors too. */
static int files_allowed(void)
{
	struct rlimit limit;
	rlim_t share = getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur / FILES_SHARE : 0;
	return (int)(share < FILES_MAX ? share : FILES_MAX);
}

/* Returns the size at which RocksDB rewrites the MANIFEST, which grows with every flush and
 * compaction. The limit cannot be changed later. A new MANIFEST lists all table files, and would be
 * rewritten for each change if that list alone were over the limit. So the limit allows for the
 * existing files, and for the small files that each shard collects between merges. */
static size_t manifest_limit(const struct ps_store *store, const char *dir)
{
	uv_fs_t request;
	const int found = uv_fs_scandir(NULL, &request, dir, 0, NULL);
	uv_fs_req_cleanup(&request);
	const size_t files =
		(size_t)(found > 0 ? found : 0) + (size_t)store->shards_expected * PS_MERGE_FILES;
	return files * MANIFEST_OF_FILE > MANIFEST_LEAST ? files * MANIFEST_OF_FILE
							 : MANIFEST_LEAST;
}

static rt_err make_options(
	struct ps_store *store, const char *dir, bool create, struct rt_errinfo *info)
{
	for (int i = 0; i < PS_FAMILIES; i++) {
		store->rocks.options[i] = family_option(store, (enum ps_family)i, info);
		if (store->rocks.options[i] == NULL) {
			return RT_E_INVAL;
		}
		rocksdb_options_set_disable_auto_compactions(
			store->rocks.options[i], store->is_lenient);
	}
	rocksdb_options_set_paranoid_checks(store->rocks.options[PS_TIMERS], !store->is_lenient);
	rocksdb_options_set_max_open_files(store->rocks.options[PS_TIMERS], files_allowed());
	rocksdb_options_set_max_manifest_file_size(
		store->rocks.options[PS_TIMERS], manifest_limit(store, dir));
	rocksdb_options_set_wal_recovery_mode(store->rocks.options[PS_TIMERS],
		ps_legacy_detect(dir) ? rocksdb_tolerate_corrupted_tail_records_recovery
				      : rocksdb_skip_any_corrupted_records_recovery);
	rocksdb_options_set_create_if_missing(store->rocks.options[PS_TIMERS], create);
	/* A rebuild of the indexes may have crashed after it dropped a column family and before it
	 * created it again. */
	rocksdb_options_set_create_missing_column_families(
		store->rocks.options[PS_TIMERS], create || ps_rebuild_is_due(store));
	return RT_OK;
}

rt_err ps_db_open(struct ps_store *store, const char *dir, bool create, struct rt_errinfo *info)
{
	/* Only compactions get a low priority, because writes wait for flushes. */
	ps_background_compactions();
	store->rocks.cache = make_cache(rt_budget(RT_BUDGET_BLOCKS));
	RT_TRY(make_options(store, dir, create, info));
	store->rocks.wal = rocksdb_writeoptions_create();
	store->rocks.no_wal = rocksdb_writeoptions_create();
	rocksdb_writeoptions_disable_WAL(store->rocks.no_wal, 1);
	rocksdb_writeoptions_set_memtable_insert_hint_per_batch(store->rocks.no_wal, 1);
	store->rocks.point = rocksdb_readoptions_create(); /* verify_checksums is the default */
	char *message = NULL;
	for (int tries = 0; tries < LOCK_TRIES; tries++) {
		rocksdb_free(message);
		message = NULL;
		store->rocks.db = rocksdb_open_column_families(store->rocks.options[PS_TIMERS], dir,
			PS_FAMILIES, family_names,
			(const rocksdb_options_t *const *)store->rocks.options, store->rocks.family,
			&message);
		if (message == NULL || strstr(message, "LOCK: Resource temporarily") == NULL) {
			break;
		}
		/* A killed process holds the lock until the kernel has freed its memory. */
		uv_sleep(LOCK_WAIT_MS);
	}
	if (message == NULL) {
		return RT_OK;
	}
	store->rocks.db = NULL;
	/* Only these two errors about the lock file mean that the store is in use. */
	if (strstr(message, "LOCK: Resource temporarily") != NULL ||
		strstr(message, "lock hold by current process") != NULL) {
		rocksdb_free(message);
		return rt_errinfo_set(info, RT_E_FENCED, "%s is open in another process", dir);
	}
	return ps_db_error(message, info, dir);
}

void ps_db_close(struct ps_store *store)
{
	if (store->rocks.db != NULL) {
		rocksdb_cancel_all_background_work(store->rocks.db, 1);
		/* RocksDB asserts that no family handle is left when it closes. */
		for (int i = 0; i < PS_FAMILIES; i++) {
			rocksdb_column_family_handle_destroy(store->rocks.family[i]);
		}
		rocksdb_close(store->rocks.db);
	}
	for (int i = 0; i < PS_FAMILIES; i++) {
		if (store->rocks.options[i] != NULL) {
			rocksdb_options_destroy(store->rocks.options[i]);
		}
	}
	if (store->rocks.filter != NULL) {
		rocksdb_compactionfilter_destroy(store->rocks.filter);
	}
	if (store->rocks.wal != NULL) {
		rocksdb_writeoptions_destroy(store->rocks.wal);
		rocksdb_writeoptions_destroy(store->rocks.no_wal);
		rocksdb_readoptions_destroy(store->rocks.point);
	}
	if (store->rocks.cache != NULL) {
		rocksdb_cache_destroy(store->rocks.cache);
	}
	store->rocks = (struct ps_rocks){0};
}

static rt_err db_flush(
	struct ps_store *store, enum ps_family family, bool wait, struct rt_errinfo *info)
{
	rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
	rocksdb_flushoptions_set_wait(options, wait);
	char *message = NULL;
	rocksdb_flush_cf(store->rocks.db, options, store->rocks.family[family], &message);
	rocksdb_flushoptions_destroy(options);
	return message == NULL ? RT_OK : ps_db_fail(store, message, info, "flush");
}

rt_err ps_db_flush(struct ps_store *store, enum ps_family family, struct rt_errinfo *info)
{
	return db_flush(store, family, true, info);
}

rt_err ps_db_flush_soon(struct ps_store *store, enum ps_family family, struct rt_errinfo *info)
{
	return db_flush(store, family, false, info);
}

uint64_t ps_db_property(const struct ps_store *store, int family, const char *name)
{
	uint64_t value = 0;
	int failed =
		rocksdb_property_int_cf(store->rocks.db, store->rocks.family[family], name, &value);
	return failed == 0 ? value : 0;
}

void ps_batch_put(struct ps_store *store, rocksdb_writebatch_t *batch, enum ps_family family,
	const struct ps_meta_row *row)
{
	rocksdb_writebatch_put_cf(batch, store->rocks.family[family], (const char *)row->key.data,
		row->key.size, (const char *)row->value.data, row->value.size);
}

rt_err ps_db_write(struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_errinfo *info)
{
	char *message = NULL;
	if (rocksdb_writebatch_count(batch) > 0) {
		rocksdb_write(store->rocks.db, store->rocks.no_wal, batch, &message);
		rocksdb_writebatch_clear(batch);
	}
	return message == NULL ? RT_OK : ps_db_fail(store, message, info, "write rows");
}

rt_err ps_db_decode_number(
	const struct ps_store *store, struct rt_bytes value, uint64_t *out, struct rt_errinfo *info)
{
	if (value.size != 8) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: a row that stores a log offset is damaged", store->db_dir);
	}
	*out = ps_get_u64(value.data);
	return RT_OK;
}

rt_err ps_db_get_number(struct ps_store *store, enum ps_family family, struct rt_bytes key,
	uint64_t *out, struct rt_errinfo *info)
{
	char *message = NULL;
	size_t size = 0;
	char *value = rocksdb_get_cf(store->rocks.db, store->rocks.point,
		store->rocks.family[family], (const char *)key.data, key.size, &size, &message);
	if (message != NULL) {
		return ps_db_read_error(
			store, PS_NO_SHARD, message, info, "read a stored log offset");
	}
	rt_err err = value == NULL
			     ? RT_OK
			     : ps_db_decode_number(store, rt_bytes_of(value, size), out, info);
	rocksdb_free(value);
	return err;
}
