/* log_rows.c - finds the end of a log in RocksDB, and deletes its rows. */
#include "persistence/log/log_rows.h"

#include "persistence/cache/file.h"
#include "persistence/repair/repair_files.h"
#include "persistence/sweep/sweep_rows.h"

/* Finds the offset of the last row before `end`, or 0 if there is none. */
static rt_err rows_find_last(struct ps_store *store, uint32_t shard, uint64_t end, uint64_t *out,
	struct rt_errinfo *info)
{
	struct ps_iter iter;
	ps_iter_init_log(&iter, store, shard, 0, end, 0);
	ps_iter_seek_last(&iter);
	bool found = ps_iter_valid(&iter) && ps_iter_key(&iter).size == PS_KEY_LOG;
	*out = found ? ps_get_u64(ps_iter_key(&iter).data + 2) : 0;
	struct rt_errinfo own = {0};
	const rt_err err = ps_iter_done(&iter, &own, "find the end of the log");
	/* If a block is damaged, use the files' metadata instead: the repair needs an open
	 * store. */
	if (err == RT_OK || (err == RT_E_CORRUPT && end == UINT64_MAX &&
				    ps_live_files_find_end(store, shard, out))) {
		return RT_OK;
	}
	return rt_errinfo_set(info, err, "%s", own.text);
}

/* Deletes whole table files, which usually covers all rows. Writes a range deletion only for the
 * remaining rows, because files that are ingested later would have to be merged with it. */
rt_err ps_rows_erase(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t end,
	struct rt_errinfo *info)
{
	uint8_t low[PS_KEY_LOG];
	uint8_t high[PS_KEY_LOG];
	uint64_t left;
	char *message = NULL;
	if (from >= end) {
		return RT_OK;
	}
	store->checkpoint.erased = true;
	ps_key_log(low, shard, from);
	ps_key_log(high, shard, end - 1); /* RocksDB's deletion of files includes the upper key */
	rocksdb_delete_file_in_range_cf(store->rocks.db, store->rocks.family[PS_LOG],
		(const char *)low, sizeof(low), (const char *)high, sizeof(high), &message);
	if (message != NULL) {
		return ps_db_fail(store, message, info, "drop files");
	}
	RT_TRY(rows_find_last(store, shard, end, &left, info));
	return left < from ? RT_OK
			   : ps_iter_delete_range(store, PS_LOG, rt_bytes_of(low, sizeof(low)),
				     ps_key_log(high, shard, left + 1), info);
}

rt_err ps_rows_erase_all(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	static const enum ps_family derived[] = {
		PS_INDEX, PS_DEDUPE, PS_TAGS, PS_SNAPSHOTS, PS_TIMERS};
	uint8_t low[2];
	uint8_t high[PS_KEY_NAMED + 1];
	ps_put_u16(low, shard);
	store->shards[shard].chunk_end = 0;
	store->shards[shard].unsaved = 0;
	ps_sweep_state_reset(&store->shards[shard].sweep);
	RT_TRY(ps_cache_drop(store, shard, info));
	for (size_t i = 0; i < sizeof(derived) / sizeof(derived[0]); i++) {
		RT_TRY(ps_iter_delete_range(store, derived[i], rt_bytes_of(low, sizeof(low)),
			ps_key_shard_end(high, shard), info));
	}
	return ps_rows_erase(store, shard, 1, UINT64_MAX, info);
}

rt_err ps_rows_load(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	struct ps_shard *at = &store->shards[shard];
	uint8_t key[PS_KEY_WATERMARK + 1];
	uint64_t first = 1;
	uint64_t watermark = 0;
	uint64_t last;
	RT_TRY(ps_meta_get_number(store, PS_META_FLOOR, shard, &first, info));
	RT_TRY(ps_db_get_number(
		store, PS_INDEX, ps_key_watermark(key, shard, false), &watermark, info));
	RT_TRY(ps_db_get_number(
		store, PS_INDEX, ps_key_watermark(key, shard, true), &at->chunk_end, info));
	RT_TRY(ps_sweep_rows_load(store, shard, info));
	RT_TRY(rows_find_last(store, shard, UINT64_MAX, &last, info));
	at->first = first;
	at->watermark = watermark > first - 1 ? watermark : first - 1;
	at->last = last > first - 1 ? last : first - 1;
	at->durable = at->last;
	return RT_OK;
}
