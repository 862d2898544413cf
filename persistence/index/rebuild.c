/*
 * rebuild.c - drops the derived families at open, with the index watermarks. The store then looks
 * as if a crash had lost its whole index. Only the state of sweeps is carried over.
 */
#include "persistence/files.h"
#include "persistence/log/merge.h"
#include "persistence/repair/repair_files.h"
#include "persistence/sweep/sweep_rows.h"
#include "runtime/base/log.h"

#define REQUEST        "REBUILD"
#define ONLY_SNAPSHOTS "snapshots\n"

/* RocksDB 10 has dropped this function, and offers no other way to delete a file of level 0. */
/* NOLINTNEXTLINE(readability-redundant-declaration) */
extern void rocksdb_delete_file(rocksdb_t *db, const char *name) __attribute__((weak));

static bool rebuild_read_request(const struct ps_store *store, bool *out_is_whole)
{
	char text[sizeof(ONLY_SNAPSHOTS) + 1] = "";
	const bool exists = ps_file_read_text(store->db_dir, REQUEST, text, sizeof(text));
	*out_is_whole = exists && strcmp(text, ONLY_SNAPSHOTS) != 0;
	return exists;
}

bool ps_rebuild_is_due(const struct ps_store *store)
{
	bool is_whole;
	return rebuild_read_request(store, &is_whole);
}

rt_err ps_rebuild_request(struct ps_store *store, enum ps_remedy remedy, struct rt_errinfo *info)
{
	bool is_whole;
	if (rebuild_read_request(store, &is_whole) && (is_whole || remedy != PS_REMEDY_REBUILD)) {
		return RT_OK;
	}
	RT_TRY(ps_repair_check_budget(store, PS_REPAIR_COST_REBUILD, info));
	RT_TRY(ps_repair_count(store, PS_REPAIR_COST_REBUILD, 0, info));
	return ps_file_write(store->db_dir, REQUEST,
		remedy == PS_REMEDY_REBUILD ? "all\n" : ONLY_SNAPSHOTS, info);
}

/* ---- the state of sweeps ---- */

/* Recovers the state of sweeps (removals of records) by reading the log backwards to the end record
 * (PS_KIND_SWEEP_END) of the newest sweep. A sweep removes log rows only once its end record is in
 * RocksDB, so no row after that record is missing. All sweeps are then applied again. */
static void rebuild_find_sweeps(struct ps_store *store, uint32_t shard)
{
	struct ps_sweep_state *state = &store->shards[shard].sweep;
	struct ps_iter iter;
	uint64_t expected = 0;
	ps_sweep_state_reset(state);
	ps_iter_init_log(&iter, store, shard, 0, UINT64_MAX, 0);
	for (ps_iter_seek_last(&iter); ps_iter_valid(&iter); ps_iter_prev(&iter)) {
		const uint64_t offset = ps_get_u64(ps_iter_key(&iter).data + 2);
		struct ps_record record;
		if (offset < expected && state->reach == 0) {
			state->reach = expected;
		}
		if (ps_record_peek(ps_iter_value(&iter), &record) == RT_OK &&
			record.kind == PS_KIND_SWEEP_END) {
			state->begun = offset;
			break;
		}
		expected = offset - 1;
	}
	/* If part of the log is unreadable, assume that a sweep's end record is in that part. */
	if (ps_iter_done(&iter, NULL, "read log") != RT_OK) {
		if (expected == 0) {
			(void)ps_live_files_find_end(store, shard, &expected);
		}
		state->begun = state->guessed = expected;
	}
	state->reach = state->begun > state->reach ? state->begun : state->reach;
}

static void rebuild_keep_sweeps(struct ps_store *store, uint32_t shard, bool is_swept)
{
	struct ps_sweep_state *state = &store->shards[shard].sweep;
	/* The row with the sweep state is also missing if a crash interrupted an earlier
	 * rebuild. */
	if ((ps_sweep_rows_load(store, shard, NULL) != RT_OK || state->begun == 0) && is_swept) {
		rebuild_find_sweeps(store, shard);
	}
	/* A half-swept log may have the record that set a timer, but not the record that cleared
	 * it. The rebuilt index would revive that timer, so the shard must not be served until the
	 * sweep is applied again. */
	state->needed = ps_sweep_state_source(state);
	state->residue |= state->needed != 0 ? PS_RESIDUE_TIMERS : 0;
}

/* ---- families ---- */

static rt_err rebuild_drop_family(
	struct ps_store *store, enum ps_family family, struct rt_errinfo *info)
{
	struct ps_rocks *rocks = &store->rocks;
	char *message = NULL;
	rocksdb_drop_column_family(rocks->db, rocks->family[family], &message);
	if (message != NULL) {
		return ps_db_error(message, info, "drop a family");
	}
	rocksdb_column_family_handle_t *fresh = rocksdb_create_column_family(
		rocks->db, rocks->options[family], ps_store_family_name(family), &message);
	if (message != NULL) {
		return ps_db_error(message, info, "create a family");
	}
	rocksdb_column_family_handle_destroy(rocks->family[family]);
	rocks->family[family] = fresh;
	return RT_OK;
}

/* Deletes the timers' table files, because RocksDB's default family cannot be dropped. Files of
 * level 0 can only be deleted last, and oldest first. */
static rt_err rebuild_drop_timers(struct ps_store *store, struct rt_errinfo *info)
{
	uint8_t high[PS_KEY_NAMED + 1];
	char *message = NULL;
	memset(high, 0xff, sizeof(high));
	if (rocksdb_delete_file == NULL) {
		/* RocksDB 10 cannot delete a level-0 file. A compaction empties that level, unless
		 * it is damaged. */
		ps_merge_family(store, PS_TIMERS);
	}
	rocksdb_delete_file_in_range_cf(store->rocks.db, store->rocks.family[PS_TIMERS], "", 0,
		(const char *)high, sizeof(high), &message);
	if (message != NULL) {
		return ps_db_error(message, info, "drop files");
	}
	size_t count;
	struct ps_live_file *files = ps_live_files(store, &count);
	while (count-- > 0) {
		if (files[count].family == PS_TIMERS && rocksdb_delete_file != NULL) {
			rocksdb_delete_file(store->rocks.db, files[count].name);
		}
	}
	free(files);
	return ps_db_property(store, PS_TIMERS, "rocksdb.live-sst-files-size") == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_CORRUPT,
				 "%s: this version of RocksDB cannot drop the table files of "
				 "timers",
				 store->db_dir);
}

static rt_err rebuild_drop_all(struct ps_store *store, bool is_swept, struct rt_errinfo *info)
{
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		rebuild_keep_sweeps(store, shard, is_swept);
	}
	RT_TRY(rebuild_drop_family(store, PS_INDEX, info));
	RT_TRY(rebuild_drop_family(store, PS_DEDUPE, info));
	RT_TRY(rebuild_drop_family(store, PS_TAGS, info));
	RT_TRY(rebuild_drop_timers(store, info));
	for (uint32_t shard = 0; shard < store->log_count; shard++) {
		RT_TRY(ps_sweep_rows_save(store, shard, info));
	}
	return ps_db_flush(store, PS_INDEX, info);
}

rt_err ps_rebuild_run(struct ps_store *store, bool is_swept, struct rt_errinfo *info)
{
	bool is_whole;
	(void)rebuild_read_request(store, &is_whole);
	rt_log(RT_LOG_WARN, "store", "%s: dropping %s after damage", store->dir,
		is_whole ? "the index and all else that is rebuilt from the logs"
			 : "the snapshots");
	RT_TRY(rebuild_drop_family(store, PS_SNAPSHOTS, info));
	if (is_whole) {
		RT_TRY(rebuild_drop_all(store, is_swept, info));
	}
	return ps_file_remove(store->db_dir, REQUEST, info);
}
