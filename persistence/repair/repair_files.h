/*
 * repair_files.h - helpers for the implementation of repair.h, and the steps of ps_store_open that
 * complete a repair. Private to this module.
 *
 * These files in the database's directory belong to repairs:
 *
 *   PROBE                  is read to time the disk, and to tell a bad sector from a dead disk
 *   REPAIR                 names the file that the next start repairs first
 *   REPAIRS                the counts of past repairs (struct ps_repair_tally), as text
 *   REBUILD                asks the next open to drop the column families derived from the logs
 *   000012.sst.replacement takes the place of the table file 000012.sst, once that is deleted
 */
#ifndef PERSISTENCE_REPAIR_REPAIR_FILES_H
#define PERSISTENCE_REPAIR_REPAIR_FILES_H

#include "persistence/db.h"
#include "persistence/repair/repair.h"

/* A live table file. The zero-padded keys `low` and `high` are valid only for the log family. */
struct ps_live_file {
	char name[PS_FILE_NAME_BYTES];
	enum ps_family family;
	int level;
	uint64_t bytes;
	bool has_deletions;
	/* true if `low` and `high` are complete keys of the log's RocksDB column family */
	bool has_log_keys;
	bool is_alone; /* true if no other file overlaps its keys; set by ps_live_file_find */
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
};
/* Returns a malloc'd array of the live table files. Within level 0, the newest come first. */
struct ps_live_file *ps_live_files(struct ps_store *store, size_t *out_count);
/* Returns false if there is no such file. */
bool ps_live_file_find(struct ps_store *store, const char *name, struct ps_live_file *out);
/* Finds the last offset of a shard's log from the key ranges of RocksDB's table files, without
 * reading their data. Returns false if it cannot. */
bool ps_live_files_find_end(struct ps_store *store, uint32_t shard, uint64_t *out);
/* Shortens a range of offsets to exclude table files with a damaged footer, which RocksDB may
 * misread. */
void ps_live_files_limit_span(struct ps_store *store, struct ps_span *span);

#define PS_REPAIR_COST_FILE    1u
#define PS_REPAIR_COST_REBUILD 50u
/* Returns RT_E_FULL if a repair of this cost would exceed today's repair budget. */
rt_err ps_repair_check_budget(const struct ps_store *store, uint32_t cost, struct rt_errinfo *info);
rt_err ps_repair_count(
	const struct ps_store *store, uint32_t cost, uint64_t bytes, struct rt_errinfo *info);

/* ---- during open ---- */
bool ps_rebuild_is_due(const struct ps_store *store);
/* Drops the column families that are derived from the logs, and deletes the REBUILD request. The
 * store must have been opened with `is_lenient` (despite unreadable files), and store->shards must
 * be set. Afterwards the store can only be closed. */
rt_err ps_rebuild_run(struct ps_store *store, bool is_swept, struct rt_errinfo *info);
/* Completes or discards an interrupted file replacement. Call it before replaying the journal. */
rt_err ps_repair_resume(struct ps_store *store, struct rt_errinfo *info);

#endif
