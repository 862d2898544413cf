/* store.c - the store's accessors, free space tracking and metrics. */
#include <sys/statvfs.h>

#include "persistence/db.h"
#include "persistence/log/checkpoint.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

uint32_t ps_store_shard_count(const struct ps_store *store)
{
	return store->shard_count;
}

uint32_t ps_store_log_count(const struct ps_store *store)
{
	return store->log_count;
}

const char *ps_store_id(const struct ps_store *store)
{
	return store->id;
}

static uint64_t store_load(const _Atomic uint64_t *position)
{
	return atomic_load_explicit(position, memory_order_acquire);
}

uint64_t ps_store_first_offset(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < store->log_count);
	return store_load(&store->shards[shard].first);
}

uint64_t ps_store_last_offset(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < store->log_count);
	return store_load(&store->shards[shard].last);
}

uint64_t ps_store_durable_offset(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < store->log_count);
	return store_load(&store->shards[shard].durable);
}

uint64_t ps_store_index_watermark(const struct ps_store *store, uint32_t shard)
{
	RT_ASSERT(shard < store->log_count);
	return store_load(&store->shards[shard].watermark);
}

bool ps_store_space_low(const struct ps_store *store)
{
	return atomic_load_explicit(&store->space_low, memory_order_relaxed);
}

/* Returns the disk space to keep free. By default it includes the size of the largest RocksDB
 * column family that uses universal compaction, which may rewrite a whole column family before it
 * frees the old files. */
static uint64_t store_reserve(const struct ps_store *store)
{
	static const int universal[] = {PS_INDEX, PS_DEDUPE, PS_TAGS};
	uint64_t most = 0;
	if (store->free_low != 0) {
		return store->free_low;
	}
	for (size_t i = 0; i < sizeof(universal) / sizeof(universal[0]); i++) {
		uint64_t bytes = ps_db_property(store, universal[i], "rocksdb.live-sst-files-size");
		most = bytes > most ? bytes : most;
	}
	return PS_RESERVE_BYTES + most;
}

void ps_store_update_space(struct ps_store *store)
{
	struct statvfs fs;
	if (statvfs(store->db_dir, &fs) != 0) {
		return;
	}
	uint64_t space = (uint64_t)fs.f_bavail * fs.f_frsize;
	atomic_store_explicit(&store->free_space, space, memory_order_relaxed);
	uint64_t reserve = store_reserve(store);
	atomic_store_explicit(&store->reserve, reserve, memory_order_relaxed);
	atomic_store_explicit(&store->space_low, space < reserve, memory_order_relaxed);
	ps_checkpoint_fit(store, space > reserve ? space - reserve : 0);
}

rt_err ps_store_check_space(struct ps_store *store, struct rt_errinfo *info)
{
	ps_store_update_space(store);
	return ps_store_space_low(store)
		       ? rt_errinfo_set(info, RT_E_NOSPACE, "%s is low on disk space", store->dir)
		       : RT_OK;
}

/* NOLINTNEXTLINE(readability-function-size): a range and its visitor */
rt_err ps_store_read(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t upto,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info)
{
	struct ps_span span = {shard, from, upto, SIZE_MAX, PS_GAPS_EVERY};
	return ps_store_read_span(store, &span, visit, arg, info);
}

static uint64_t property_sum(struct ps_store *store, const char *name)
{
	uint64_t sum = 0;
	for (int i = 0; i < PS_FAMILIES; i++) {
		sum += ps_db_property(store, i, name);
	}
	return sum;
}

static void store_measure_disk(struct ps_store *store, struct ps_store_stats *out)
{
	static const struct {
		const char *name;
		int family;
	} families[] = {{"log", PS_LOG}, {"index", PS_INDEX}, {"commandIds", PS_DEDUPE},
		{"tags", PS_TAGS}, {"timers", PS_TIMERS}, {"snapshots", PS_SNAPSHOTS},
		{"meta", PS_META}};
	_Static_assert(sizeof(families) / sizeof(families[0]) == PS_FAMILIES &&
			       PS_STORE_PARTS == PS_FAMILIES + 1,
		"each family is a part");
	out->disk_bytes = store->journal == NULL ? 0 : store_load(&store->journal->bytes);
	out->parts[0] = (struct ps_store_part){"journal", out->disk_bytes};
	for (size_t i = 0; i < PS_FAMILIES; i++) {
		const uint64_t bytes =
			ps_db_property(store, families[i].family, "rocksdb.total-sst-files-size") +
			ps_db_property(store, families[i].family, "rocksdb.total-blob-file-size");
		out->parts[i + 1] = (struct ps_store_part){families[i].name, bytes};
		out->disk_bytes += bytes;
	}
}

void ps_store_stats(struct ps_store *store, struct ps_store_stats *out)
{
	*out = (struct ps_store_stats){
		.memtable_bytes = property_sum(store, "rocksdb.cur-size-all-mem-tables"),
		.block_cache_bytes = rocksdb_cache_get_usage(store->rocks.cache),
		.free_space_bytes = store_load(&store->free_space),
		.reserve_bytes = store_load(&store->reserve),
		.syncs = store_load(&store->counts.syncs),
		.stall_ns = store_load(&store->counts.stall_ns),
		.appended_records = store_load(&store->counts.appended_records),
		.appended_bytes = store_load(&store->counts.appended_bytes),
		.space_low = ps_store_space_low(store),
		.failed = atomic_load_explicit(&store->failed, memory_order_acquire),
	};
	store_measure_disk(store, out);
	uint64_t began_ns = store_load(&store->counts.sync_began_ns), now_ns = rt_clock_now_ns();
	out->syncing_ms =
		began_ns != 0 && now_ns > began_ns ? (now_ns - began_ns) / RT_NS_PER_MS : 0;
	rt_latency_snapshot(&store->counts.sync_times, &out->sync_times);
	uv_mutex_lock(&store->lock);
	out->is_damaged = store->failed_by_damage;
	memcpy(out->failure, store->failure, sizeof(out->failure));
	memcpy(out->sweep_stall, store->sweep_stall, sizeof(out->sweep_stall));
	uv_mutex_unlock(&store->lock);
}

uint64_t ps_store_backlog(const struct ps_store *store)
{
	/* Read `indexed` first, so that the difference is not negative. */
	uint64_t done = store_load(&store->counts.indexed);
	return store_load(&store->counts.staged) - done;
}
