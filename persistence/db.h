/*
 * db.h - struct ps_store, with its journal and RocksDB handles, and the helpers that the store's
 * files share. Private to this module.
 *
 * All data in RocksDB can be rebuilt from the journal or the logs, so it is written without
 * RocksDB's write-ahead log. Only some snapshots use that log, and they may be lost.
 *
 * Threads: fields are set at open, owned by the writer thread, or atomics that any thread reads.
 *          RocksDB may be called on any thread. Locks are taken in this order: `indexing`, the
 *          journal's lock, `tails`. `replacing` comes after `indexing`.
 */
#ifndef PERSISTENCE_DB_H
#define PERSISTENCE_DB_H

#include <rocksdb/c.h>
#include <stdatomic.h>
#include <uv.h>

#include "persistence/journal/journal.h"
#include "persistence/journal/tail.h"
#include "persistence/key.h"
#include "persistence/meta.h"
#include "persistence/read/pool.h"
#include "persistence/repair/health.h"
#include "persistence/store.h"
#include "persistence/sweep/sweep_state.h"

enum ps_family {
	PS_TIMERS, /* RocksDB's "default" family, whose options are also the database's */
	PS_LOG,
	PS_INDEX,
	PS_DEDUPE,
	PS_TAGS,
	PS_SNAPSHOTS,
	PS_META,
	PS_FAMILIES,
};

/* One shard's log offsets. first, last and durable are written under the journal's lock, and
 * watermark by the indexer and during a wipe. Stores use release and loads use acquire, so a thread
 * that sees an offset also sees the data up to it. */
struct ps_shard {
	_Atomic uint64_t first;     /* first offset in the log */
	_Atomic uint64_t last;      /* last written; may not be durable yet */
	_Atomic uint64_t durable;   /* last synced */
	_Atomic uint64_t watermark; /* last indexed */
	/* Last offset queued for the indexer. The shard thread writes it; see ps_shard_stage. */
	_Atomic uint64_t staged;
	/* Under the lock `tails`: the committed offset as last written to the journal. */
	uint64_t committed;
	struct ps_tail tail; /* under the lock `tails` */
	/* Under the lock `indexing`: an indexer write that a crash interrupted may have left index
	 * rows above the watermark, up to this offset. */
	uint64_t chunk_end;
	/* Under the lock `indexing`: no record after this offset has had its timers written to
	 * RocksDB, so a new timer there has no old row to replace. */
	uint64_t timers_upto;
	/* Under the lock `indexing`: an index watermark that is not in RocksDB yet; 0 if none. */
	uint64_t unsaved;
	/* A sequence lock, which is odd while records are being removed from the log. */
	_Atomic uint64_t cuts;
	/* How often the log was wiped (emptied). The indexer drops records that were queued under
	 * an earlier count. */
	_Atomic uint32_t wipes;
	/* The value of `wipes` when the shard thread last saw a wipe complete. That thread tags the
	 * records that it queues for the indexer with this count. */
	uint32_t wipes_done;
	bool dirty;                    /* under the journal's lock: has unsynced writes */
	_Atomic uint8_t has_deletions; /* a bit for each family that may have range deletions */
	_Atomic uint32_t replacements; /* table files that repairs replaced; under `indexing` */
	/* If the store `was_rebuilt`: the committed offset at open. The rebuild is complete when
	 * the watermark reaches it. */
	uint64_t rebuild_upto;
	struct ps_sweep_state sweep;
	_Atomic uint32_t cache_epoch; /* see struct ps_cache_name; changes under `caches` */
};

/* The field `staged` has the offset of the last staged record in its low 48 bits. Above them are
 * the low 16 bits of the shard's count of wipes (`wipes_done`), so that an offset from before a
 * wipe is not mistaken for one in the new log. */
#define PS_STAGED_BITS 48u
static inline void ps_shard_stage(struct ps_shard *shard, uint64_t offset)
{
	uint64_t word = (uint64_t)shard->wipes_done << PS_STAGED_BITS | offset;
	/* Relaxed order is enough: other threads could see the record at this offset long before
	 * this atomic write. */
	atomic_store_explicit(
		&shard->staged, offset >> PS_STAGED_BITS == 0 ? word : 0, memory_order_relaxed);
}
/* Returns the offset up to which the log is durable and known to be committed. Needs `tails`. */
uint64_t ps_shard_committed(const struct ps_shard *shard);

/* The handles that RocksDB returned at open. */
struct ps_rocks {
	rocksdb_t *db;
	rocksdb_column_family_handle_t *family[PS_FAMILIES];
	rocksdb_options_t *options[PS_FAMILIES];
	rocksdb_cache_t *cache;
	rocksdb_compactionfilter_t *filter;
	rocksdb_writeoptions_t *wal, *no_wal;
	rocksdb_readoptions_t *point;
};

/* The net effect of an append, which log.c computes before it writes. */
struct ps_plan {
	struct ps_change *changes; /* one for each shard in the batch */
	/* The records that no later truncation or wipe of the same batch removes. */
	struct ps_kept *kept;
	size_t change_count, change_cap, kept_count, kept_cap;
};

struct ps_writing {
	struct ps_plan plan; /* owned by the writer thread */
	uint32_t dirty_count;
	uint32_t *dirty; /* under the journal's lock: the shards written since the last sync */
};

/* The state of checkpointing, which keeps the journal short: see checkpoint.h. */
struct ps_checkpoint_state {
	uint64_t most; /* journal bytes per checkpoint if disk space is ample */
	/* journal bytes per checkpoint: `most`, or less if disk space is short */
	_Atomic uint64_t bytes;
	/* bytes appended to the journal since the last completed checkpoint began */
	_Atomic uint64_t fresh;
	/* True while a checkpoint waits for disk space. The writer then does not wait for it. */
	_Atomic bool waits;
	_Atomic bool asked;        /* true if the checkpointer has work to do */
	_Atomic uint32_t requests; /* a set of enum ps_checkpoint_request */
	/* how often a requested checkpoint has replaced all journal segments by new ones; the
	 * sweeper waits for this count to rise */
	_Atomic uint64_t replaced;
	uv_cond_t wake; /* wakes the checkpointer; used with the store's lock */
	/* The number of the last journal write (group) whose meta rows and deletions are durable in
	 * RocksDB. */
	uint64_t saved;
	/* Rows were deleted since `saved` last advanced. Guarded by the lock `indexing`. */
	bool erased;
};

/* Counters for the status pages. */
struct ps_counts {
	_Atomic uint64_t syncs, appended_records, appended_bytes, loads;
	_Atomic uint64_t logged;          /* see ps_progress_logged */
	_Atomic uint64_t staged, indexed; /* records queued for, and finished by, the indexer */
	_Atomic uint64_t stall_ns;      /* the writer's total wait for the indexer or checkpoints */
	struct rt_latency sync_times;   /* written under the journal's lock */
	_Atomic uint64_t sync_began_ns; /* under the journal's lock; 0 if no sync is in progress */
};

#define PS_READ_POOL_THREADS  7u
/* The checkpointer and the indexer each get one extra thread per this many shard threads. */
#define PS_THREADS_PER_HELPER 3u

struct ps_store {
	/* Set at open. */
	struct ps_rocks rocks;
	char *dir;           /* the data directory, as in the options */
	char *db_dir;        /* dir/db */
	char *tmp_dir;       /* dir/tmp: caches, and table files that await ingestion */
	char manifest[64];   /* name of the MANIFEST file found at open, before it was replaced */
	char wal_names[200]; /* names of RocksDB's write-ahead logs found at open */
	uint32_t format;     /* the storage format found at open, before any upgrade */
	char id[33];
	uint32_t shards_expected; /* from the options; used until shard_count has been read */
	uint32_t shard_count;
	uint32_t log_count; /* shard_count + 1 */
	uint64_t free_low;  /* free_space_low_bytes of the options */
	/* a record read that takes longer is assumed to have missed the caches and gone to disk */
	uint64_t slow_read_ns;
	struct ps_shard *shards;    /* has log_count entries */
	struct ps_journal *journal; /* NULL if a legacy store is opened read-only */
	/* If true, RocksDB opens despite unreadable table files, and never compacts by itself. */
	bool is_lenient;
	bool was_rebuilt; /* this open dropped indexes, to rebuild them from the logs */
	/* True once the open has filled in `shards`. RocksDB's compaction threads may start
	 * earlier, and must not read `shards` until then. */
	_Atomic bool loaded;

	struct ps_writing writing;
	struct ps_checkpoint_state checkpoint;
	struct ps_meta meta;
	/* Threads that read records in parallel. The packaged build of RocksDB runs the reads of
	 * one MultiGet one after the other, so without this pool, loading an uncached entity would
	 * cost one disk latency for each record. */
	struct ps_pool read_pool;
	struct ps_pool checkpoint_pool, index_pool;

	/* Any thread may use the following fields. */
	struct ps_counts counts;
	struct ps_health health;
	_Atomic uint64_t free_space, reserve;
	_Atomic uint64_t file_number; /* numbers the next table file in tmp_dir */
	_Atomic bool space_low;
	/* How long RocksDB's compactions of the command id rows sleep, in percent of the time that
	 * they have worked (background.h). */
	_Atomic uint32_t rest_percent;
	/* True while the indexer waits for disk space. The writer then does not wait for the
	 * indexer. */
	_Atomic bool index_waits;
	_Atomic bool failed;
	bool failed_by_damage; /* under `lock` */
	uv_mutex_t lock;       /* guards `failure` and `sweep_stall`; used with `space` */
	uv_cond_t space;       /* signalled when a backlog shrinks or the store fails */
	char failure[256], sweep_stall[256];
	/* The sweeper thread owns these two. `swept`: the stored format version already allows gaps
	 * in the logs. `dedupe_is_stale`: a sweep has deleted so many command ids that their column
	 * family is worth compacting. */
	bool swept, dedupe_is_stale;
	uv_mutex_t indexing; /* held while rows are added to RocksDB or erased */
	uv_mutex_t caches;   /* held while a cache file is opened or dropped */
	uv_mutex_t tails;    /* guards the shards' tails (tail.h); held only briefly */
	/* Readers hold this lock while they get the current list of the log's table files. A repair
	 * holds it exclusively while it has removed a file and not yet added the replacement. */
	uv_rwlock_t replacing;
	/* True if a repair deleted a table file and failed to add its replacement. A gap in a log
	 * may then be lost data, and not records that were removed on purpose. */
	_Atomic bool has_hole;
};

/* Converts and frees a RocksDB error message. Returns RT_E_NOSPACE, RT_E_CORRUPT, RT_E_CLOSED or
 * RT_E_IO, and sets `info` to "what: message". */
rt_err ps_db_error(char *message, struct rt_errinfo *info, const char *what);
/* Like ps_db_error, for a failed read, which counts against the store's health. */
rt_err ps_db_read_error(struct ps_store *store, uint32_t shard, char *message,
	struct rt_errinfo *info, const char *what);
/* Like ps_db_error, for a failed write. The store accepts no more writes afterwards. */
rt_err ps_db_fail(struct ps_store *store, char *message, struct rt_errinfo *info, const char *what);
/* If err is an error, puts the store into the failed state, with `info` as reason. Returns err. */
rt_err ps_db_stop(struct ps_store *store, rt_err err, const struct rt_errinfo *info);
/* Returns RT_OK, or RT_E_CLOSED once a write has failed. */
rt_err ps_db_writable(struct ps_store *store, struct rt_errinfo *info);

/* Fails the store if a RocksDB flush or compaction has failed. Returns RT_OK if it is writable. */
rt_err ps_db_check_background(struct ps_store *store, struct rt_errinfo *info);
/* Durably raises the store's format version, because a sweep is about to leave gaps in its logs. */
rt_err ps_store_allow_gaps(struct ps_store *store, struct rt_errinfo *info);

/* Opens or creates the RocksDB database in `dir` with all families, and fills store->rocks. */
rt_err ps_db_open(struct ps_store *store, const char *dir, bool create, struct rt_errinfo *info);
void ps_db_close(struct ps_store *store);
/* Flush one family's memtable. ps_db_flush waits for the flush, and ps_db_flush_soon does not. */
rt_err ps_db_flush(struct ps_store *store, enum ps_family family, struct rt_errinfo *info);
rt_err ps_db_flush_soon(struct ps_store *store, enum ps_family family, struct rt_errinfo *info);
void ps_batch_put(struct ps_store *store, rocksdb_writebatch_t *batch, enum ps_family family,
	const struct ps_meta_row *row);
/* Writes a batch into the memtables, and empties the batch. */
rt_err ps_db_write(struct ps_store *store, rocksdb_writebatch_t *batch, struct rt_errinfo *info);
/* Decodes the value of a row that holds a number. Returns RT_E_CORRUPT if its size is wrong. */
rt_err ps_db_decode_number(const struct ps_store *store, struct rt_bytes value, uint64_t *out,
	struct rt_errinfo *info);
/* Reads a row that holds a number. *out is unchanged if there is no such row. */
rt_err ps_db_get_number(struct ps_store *store, enum ps_family family, struct rt_bytes key,
	uint64_t *out, struct rt_errinfo *info);

/* Iterates over the keys in [lower, upper) of one shard or of the column family `meta`. After an
 * error the iterator stays invalid. `it` ignores range deletions, so a second iterator, `judge`,
 * checks that each row is not deleted; iter.c says why. */
struct ps_iter {
	rocksdb_iterator_t *it, *judge;
	char *message; /* RocksDB's first error message, or NULL */
	struct ps_store *store;
	uint32_t shard; /* the shard being read, or PS_NO_SHARD */
	rocksdb_readoptions_t *options;
	uint8_t lower[PS_KEY_NAMED + 1], upper[PS_KEY_NAMED + 1];
	size_t lower_size;
};
struct ps_range {
	struct rt_bytes lower, upper;
	/* true if the range spans more than one key prefix, and so needs RocksDB's total-order
	 * seek */
	bool total;
	size_t readahead; /* in bytes; 0 uses RocksDB's adaptive readahead and fills the cache */
};
void ps_iter_init(struct ps_iter *iter, struct ps_store *store, enum ps_family family,
	const struct ps_range *range);
/* Like ps_iter_init, for the rows of a shard's log whose offsets are in [from, end). */
void ps_iter_init_log(struct ps_iter *iter, struct ps_store *store, uint32_t shard, uint64_t from,
	uint64_t end, size_t readahead);
/* Like ps_iter_init, for the rows of one pid or tag whose numbers are in [from, end). */
void ps_iter_init_named(struct ps_iter *iter, struct ps_store *store, enum ps_family family,
	const struct ps_id *name, uint64_t from, uint64_t end);
/* Seeks to the first key of the range. */
void ps_iter_rewind(struct ps_iter *iter);
void ps_iter_seek(struct ps_iter *iter, struct rt_bytes key);
void ps_iter_next(struct ps_iter *iter);
/* Seeks to the last key at or before `key`. */
void ps_iter_seek_back(struct ps_iter *iter, struct rt_bytes key);
void ps_iter_seek_last(struct ps_iter *iter);
void ps_iter_prev(struct ps_iter *iter);
bool ps_iter_valid(const struct ps_iter *iter);
struct rt_bytes ps_iter_key(const struct ps_iter *iter);
/* Returns the offset or sequence number at the end of the current key. */
uint64_t ps_iter_number(const struct ps_iter *iter);
struct rt_bytes ps_iter_value(const struct ps_iter *iter);
/* Destroys the iterator. Returns an error if it stopped for any reason other than its bounds. */
rt_err ps_iter_done(struct ps_iter *iter, struct rt_errinfo *info, const char *what);
/* Deletes one shard's rows in [low, high). Iterators honour only range deletions made this way. */
rt_err ps_iter_delete_range(struct ps_store *store, enum ps_family family, struct rt_bytes low,
	struct rt_bytes high, struct rt_errinfo *info);
/* Finds the RocksDB range deletions that remain from earlier runs of the node. Call it once
 * store->shards is allocated. */
void ps_iter_find_deletions(struct ps_store *store);

/* The result of ps_dedupe_find: a malloc'd copy of the entity's newest record with the given
 * command id, at or below the index watermark. That function returns RT_E_NOTFOUND if the id is
 * unknown or older than the deduplication window. */
struct ps_found {
	uint64_t offset;
	struct rt_bytes record;
};
rt_err ps_dedupe_find(struct ps_store *store, const struct ps_id *id, struct ps_found *out,
	struct rt_errinfo *info);

/* ps_log_pick passes a shard's records at the given ascending offsets to a function of this type,
 * which may stop it by returning an error. A missing record gives RT_E_CORRUPT. */
typedef rt_err ps_take_fn(void *arg, uint64_t offset, struct rt_bytes record);
struct ps_picks {
	uint32_t shard;
	const uint64_t *offsets;
	size_t count;
};
rt_err ps_log_pick(struct ps_store *store, const struct ps_picks *picks, ps_take_fn *take,
	void *arg, struct rt_errinfo *info);

/* Like ps_store_sync, for a caller that holds the journal's lock. `info` must not be NULL. */
rt_err ps_log_sync(struct ps_store *store, struct rt_errinfo *info);

void ps_store_update_space(struct ps_store *store);
/* Measures the free disk space, and returns RT_E_NOSPACE if it is low. Call it before RocksDB
 * writes files, because a full disk inside RocksDB would fail the store. */
rt_err ps_store_check_space(struct ps_store *store, struct rt_errinfo *info);
/* Returns an integer property of a family, or 0 if RocksDB does not report it. */
uint64_t ps_db_property(const struct ps_store *store, int family, const char *name);
uint64_t ps_store_backlog(const struct ps_store *store);

#define PS_META_STORE "\0store" /* meta key of the format, shard count and id */

#endif
