/*
 * store.h - one node's storage: a journal, in front of a RocksDB database with the column families
 * log, index, dedupe, tags, timers, snapshots and meta.
 *
 * A shard's log is the Raft log, the event store and the feed at once. It holds records (record.h)
 * at consecutive offsets. The newest records are in the journal, and checkpoints (checkpoint.h)
 * move them into RocksDB; readers see no difference. Records are readable before they are durable,
 * so a caller that reads near the end passes the committed offset as its limit. A pid is an
 * entity's persistence id, "type|id".
 *
 * Threads:    open and close need exclusive access. Only the writer thread (writer.h) may write.
 *             Reads, and ps_erase_run on logs that nobody writes, may run on any thread that may
 *             block (reader.h), but never on a shard thread.
 * Durability: what ps_store_sync has returned RT_OK for survives a power cut. After any other
 *             result, the fate of all writes since the last successful sync is unknown. The store
 *             then rejects further writes with RT_E_CLOSED, and must be closed and reopened.
 * Failure:    damaged data gives RT_E_CORRUPT with the file's name in `info`, never a partial
 *             result.
 */
#ifndef PERSISTENCE_STORE_H
#define PERSISTENCE_STORE_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/latency.h"

struct ps_store;

/* The deduplication window: a retried command is recognized while its record is among this many
 * newest records of its shard. */
#define PS_DEDUPE_WINDOW 1048576u
/* A command id with this prefix is *lasting*: it is recognized for as long as its record exists. */
#define PS_LASTING_ID    "$in:"
static inline bool ps_id_is_lasting(struct rt_bytes id)
{
	return rt_bytes_has_prefix(id, PS_LASTING_ID);
}

/* How many bytes one checkpoint moves from the journal into RocksDB, if memory and disk space are
 * ample. */
#define PS_CHECKPOINT_BYTES (UINT64_C(256) << 20)

/* A small key-value row of the meta family, such as Raft's term and vote. It is written in the same
 * synced batch as log records. */
struct ps_meta_row {
	struct rt_bytes key, value;
};

/* The newest storage format (docs/storage.md). A store has format 4 until its first sweep. */
#define PS_STORE_FORMAT 5u

#define PS_RESERVE_BYTES (UINT64_C(256) << 20)

struct ps_store_options {
	const char *dir;
	bool create; /* create a new store if dir contains none */
	/* The number of shards of a new store; 0 means 64. For an existing store it must match, or
	 * be 0. */
	uint32_t shard_count;
	/* A meta row that is written atomically with the creation of a new store, or NULL. */
	const struct ps_meta_row *first_row;
	/* The disk reserve: new commands are rejected when less space than this is free. 0 means
	 * PS_RESERVE_BYTES plus the size of the largest index. */
	uint64_t free_space_low_bytes;
	/* journal bytes that one checkpoint moves into RocksDB; 0 for the default */
	uint64_t journal_bytes;
	/* If true, nothing is written or indexed, and a store in an older format is not
	 * upgraded. */
	bool read_only;
	/* If true, open does not index the records above the index watermark, because they may be
	 * uncommitted. The caller runs catchup.h once it knows that they are committed. */
	bool leave_tail;
	bool keeps_caches; /* true for a node, which keeps the cache files current (cache/file.h) */
};

/* Opens a store, replays its journal, and rebuilds the index and dedupe rows above the index
 * watermark, logging its progress. Returns RT_E_NOTFOUND if there is no store and `create` is
 * false; RT_E_CORRUPT if it is damaged, with the file's name if RocksDB reports it; RT_E_VERSION
 * for an unknown format; and RT_E_FENCED if another process has the store open. */
rt_err ps_store_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info);
/* Flushes the memtables, so that the next open has nothing to index, and closes the store. Does
 * nothing if store is NULL. */
void ps_store_close(struct ps_store *store);

uint32_t ps_store_shard_count(const struct ps_store *store);
/* Returns the number of logs, which is shard_count + 1. The extra log, at index shard_count,
 * belongs to the cluster itself, and every function that takes a shard also accepts that index. In
 * a store that predates the cluster's log, that log is empty. */
uint32_t ps_store_log_count(const struct ps_store *store);
/* Returns the store's printable id, which was generated randomly at its creation. */
const char *ps_store_id(const struct ps_store *store);
/* Return the first and the last offset in a shard's log. For an empty log, the last offset is the
 * first minus 1. Any thread may call them. */
uint64_t ps_store_first_offset(const struct ps_store *store, uint32_t shard);
uint64_t ps_store_last_offset(const struct ps_store *store, uint32_t shard);
/* Returns the shard's last offset that has been synced to disk. Any thread may call it. */
uint64_t ps_store_durable_offset(const struct ps_store *store, uint32_t shard);
/* Returns true if free disk space is below free_space_low_bytes, so that new commands must be
 * rejected. The space is measured about once a second. The call is cheap, on any thread. */
bool ps_store_space_low(const struct ps_store *store);
/* Returns the index watermark: the offset up to which all records of the shard have their index,
 * dedupe, tag and timer rows on disk. Any thread may call it. */
uint64_t ps_store_index_watermark(const struct ps_store *store, uint32_t shard);

/* ---- the log ---- */
enum ps_row_kind {
	PS_ROW_RECORD, /* appends a record at `offset`, right after the shard's last */
	PS_ROW_CUT,    /* truncates the log: deletes all records from `offset` on */
	/* Deletes all records of the shard and all data derived from them. The next record will be
	 * at `offset`. */
	PS_ROW_WIPE,
	PS_ROW_DROPPED /* a cancelled entry of a round (writer.h), which is not written */
};
struct ps_log_row {
	uint32_t shard;
	enum ps_row_kind kind;
	uint64_t offset;
	struct rt_bytes record;
	/* True if this record and all earlier ones are known to be committed, even though they are
	 * not yet staged for the indexer. */
	bool committed;
	uint64_t hash; /* the record's rt_hash, or 0 to have it computed */
};
/* Appends log rows and meta rows atomically: after a crash, all or none are present. Call it on the
 * writer thread only.
 *
 * Rows must be sorted by shard, and within a shard be in the order in which they apply. Records,
 * cuts and wipes may alternate; on return the last and durable offsets reflect the final result.
 * The rows are not durable before ps_store_sync, unless the batch wipes records: such a batch is
 * durable on return, and waits for the indexer.
 *
 * Returns RT_E_INVAL, and writes nothing, if a cut would delete a record that is staged or
 * otherwise known to be committed. A concurrent reader sees the log before or after the batch, or a
 * prefix of it. Loading an entity of a shard that is being wiped may fail with RT_E_CORRUPT. */
rt_err ps_store_append(struct ps_store *store, const struct ps_log_row *rows, size_t row_count,
	const struct ps_meta_row *meta, size_t meta_count, struct rt_errinfo *info);
rt_err ps_store_sync(struct ps_store *store, struct rt_errinfo *info);

/* ps_store_read passes a shard's records from..upto, inclusive, to a visitor of this type, in
 * order. The bytes are borrowed for the call, and the visitor returns false to stop. A record that
 * a sweep has removed is passed as a placeholder. Any other missing offset gives RT_E_CORRUPT. */
typedef bool ps_visit_fn(void *arg, uint64_t offset, struct rt_bytes record);
rt_err ps_store_read(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t upto,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* Selects for which offsets of a gap (consecutive removed records) a visitor is passed a
 * placeholder record: all, the last, or none. Placeholders that are stored in the log are always
 * passed. */
enum ps_gaps {
	PS_GAPS_EVERY,
	PS_GAPS_LAST,
	PS_GAPS_NONE
};
/* A range for ps_store_read_span, which is like ps_store_read for a visitor that will stop after
 * about `bytes`. No more than that is read ahead. */
struct ps_span {
	uint32_t shard;
	uint64_t from, upto;
	size_t bytes;
	enum ps_gaps gaps;
};
rt_err ps_store_read_span(struct ps_store *store, const struct ps_span *span, ps_visit_fn *visit,
	void *arg, struct rt_errinfo *info);
/* Copies one record into malloc'd memory that the caller frees. Returns RT_E_NOTFOUND if there is
 * no record at that offset. */
rt_err ps_store_get(struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_bytes *out,
	struct rt_errinfo *info);

/* A hash chained over the offset and bytes of each record, for comparing the replicas of a log. The
 * same range with the same bytes has the same hash on any machine. */
struct ps_log_hash {
	uint64_t first, last; /* last < first if there are no records */
	uint64_t hash;
	/* The last sweep (removal of records) that was applied. Two hashes are comparable only if
	 * this field is equal, and neither has `sweeping` set for a sweep that is still pending. */
	uint64_t sweep;
	bool sweeping;
};
/* Hashes the log from its first record up to `upto`, or to the last durable record if that is
 * lower. It reads all these records, so call it on a reader thread. If the log is cut or wiped
 * meanwhile, it hashes what was read so far or returns RT_E_NOTFOUND. */
rt_err ps_store_hash(struct ps_store *store, uint32_t shard, uint64_t upto, struct ps_log_hash *out,
	struct rt_errinfo *info);

/* ---- data derived from the log ---- */
struct ps_offsets {
	uint64_t *at; /* malloc'd */
	size_t count, cap, max;
};
/* Identifies an entity by shard and pid or, if `bytes` is set, one command id of that entity. */
struct ps_id {
	uint32_t shard;
	struct rt_bytes pid, bytes;
	/* With a command id: only records below this offset match; 0 for no limit. */
	uint64_t below;
	bool skips_plain; /* with a command id: the shard has no rows with PS_DEDUPE_PLAIN */
};
/* Returns, in ascending order, up to out->max offsets of the entity's records that hold events with
 * a sequence number of from_seq or more. Covers only records up to the index watermark. */
rt_err ps_store_index(struct ps_store *store, const struct ps_id *entity, uint64_t from_seq,
	struct ps_offsets *out, struct rt_errinfo *info);
/* A range for ps_store_index_span, which is like ps_store_index but selects the entity's records by
 * their offsets, from..upto. */
struct ps_entity_span {
	uint32_t shard;
	struct rt_bytes pid;
	uint64_t from, upto;
};
rt_err ps_store_index_span(struct ps_store *store, const struct ps_entity_span *span,
	struct ps_offsets *out, struct rt_errinfo *info);
/* Returns the 48-bit hash of a command id for one entity, where `entity` is the rt_hash of its pid
 * ("type|id"). The RocksDB column family "dedupe" is keyed by this hash, and an in-memory filter of
 * known ids should be too. A collision costs an extra read, never a wrong result. With `entity` 0
 * it hashes the command id alone, as in the rows that earlier Troupe versions wrote, and sets the
 * bit PS_DEDUPE_PLAIN, which is not stored in keys. */
uint64_t ps_dedupe_hash(uint64_t entity, struct rt_bytes id);
#define PS_DEDUPE_PLAIN (UINT64_C(1) << 48)
/* ps_store_dedupe_scan passes the hash and offset of every command id in a shard's deduplication
 * window, and above the offset `after`, to a visitor of this type, in any order. It is used to fill
 * the in-memory filter after a start. The visitor returns false to stop. */
typedef bool ps_visit_id_fn(void *arg, uint64_t hash, uint64_t offset);
rt_err ps_store_dedupe_scan(struct ps_store *store, uint32_t shard, uint64_t after,
	ps_visit_id_fn *visit, void *arg, struct rt_errinfo *info);
/* Returns, in ascending order and in a malloc'd array, up to out->max offsets in from..upto of
 * records that carry the tag. Covers only records up to the index watermark. */
rt_err ps_store_tagged(struct ps_store *store, uint32_t shard, struct rt_bytes tag, uint64_t from,
	uint64_t upto, struct ps_offsets *out, struct rt_errinfo *info);
/* Returns the name of a column family, or NULL past the last. */
const char *ps_store_family_name(uint32_t index);
/* ps_store_meta_scan passes each meta row whose key starts with `prefix` to a visitor of this type.
 * The row is borrowed for the call, and the visitor returns false to stop. */
typedef bool ps_visit_row_fn(void *arg, struct rt_bytes key, struct rt_bytes value);
rt_err ps_store_meta_scan(struct ps_store *store, struct rt_bytes prefix, ps_visit_row_fn *visit,
	void *arg, struct rt_errinfo *info);
/* Copies the value of a meta row into malloc'd memory, or returns RT_E_NOTFOUND. Callers' keys must
 * not start with a NUL byte. */
rt_err ps_store_meta_get(
	struct ps_store *store, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info);

/* An entity's state after the event `seq`, whose record is at `offset`. Losing a snapshot only
 * costs replay time. A snapshot replaces the entity's previous one. ps_store_snapshot_get returns
 * it with a malloc'd state, or RT_E_NOTFOUND if there is none with seq <= upto_seq. */
struct ps_snapshot {
	uint64_t seq, offset;
	uint32_t version; /* version of the aggregate's snapshot format */
	struct rt_bytes state;
};
rt_err ps_store_snapshot_get(struct ps_store *store, uint32_t shard, struct rt_bytes pid,
	uint64_t upto_seq, struct ps_snapshot *out, struct rt_errinfo *info);
rt_err ps_store_snapshot_put(struct ps_store *store, uint32_t shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot, struct rt_errinfo *info);

/* The result of ps_store_verify, which checks a store that no process has open. It reads every
 * family with checksums, and checks the records' encoding, that offsets have no gaps, each entity's
 * sequence numbers, and that the index matches the log. Its `progress` may be NULL. */
struct ps_verify_report {
	uint64_t records, events, entities, snapshots, problems;
};
rt_err ps_store_verify(const char *dir, void (*progress)(void *arg, const char *line), void *arg,
	struct ps_verify_report *out, struct rt_errinfo *info);

#define PS_STORE_PARTS 8u /* the journal and the seven column families */

/* The store's metrics. Any thread may call ps_store_stats. */
struct ps_store_stats {
	struct ps_store_part {
		const char *name;
		uint64_t bytes;
	} parts[PS_STORE_PARTS]; /* their sizes add up to disk_bytes */
	uint64_t disk_bytes, memtable_bytes, block_cache_bytes, free_space_bytes, reserve_bytes;
	uint64_t syncs, appended_records, appended_bytes;
	struct rt_latency_snapshot sync_times;
	uint64_t stall_ns;   /* how long writes have waited for indexing or checkpoints, in total */
	uint64_t syncing_ms; /* how long the sync in progress has been running */
	bool failed;         /* true if a write or sync failed; `failure` has the reason */
	bool is_damaged;     /* true if the failure was caused by damaged data */
	bool space_low;
	char failure[256];
	char sweep_stall[256]; /* why a sweep or a purge is stalled; empty if none is */
};
void ps_store_stats(struct ps_store *store, struct ps_store_stats *out);

#endif
