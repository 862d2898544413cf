/*
 * store.h - what one node stores: a journal, and behind it a RocksDB database with the families
 * log, index, dedupe, tags, timers, snapshots, meta.
 *
 * A shard's log is the replicated log, the event store and the feed at once: records (record.h) at
 * offsets. The newest are in the journal, the others in RocksDB (checkpoint.h); a reader sees no
 * difference. They are readable before they are durable, so whoever reads near the end passes the
 * committed offset it may see as a limit.
 *
 * Threads:    open and close alone; the write calls on the writer thread only (writer.h); reads,
 *             and ps_erase_run for logs that nobody writes, on any thread that may block
 *             (reader.h), never on a worker.
 * Durability: what ps_store_sync returned RT_OK for survives a power cut. After any other code the
 *             fate of everything since the last good sync is unknown: the handle refuses further
 *             writes (RT_E_CLOSED); close and open again.
 * Failure:    damage is RT_E_CORRUPT with the file named in the detail; never a short result.
 */
#ifndef PERSISTENCE_STORE_H
#define PERSISTENCE_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/latency.h"

struct ps_store;

/* A repeated command is recognized while its record is among the last this many of its shard. */
#define PS_DEDUPE_WINDOW 1048576u

/* So much moves from the journal into RocksDB at a time, where memory and disk are ample. */
#define PS_CHECKPOINT_BYTES (UINT64_C(256) << 20)

/* A small row of the meta family, written in the same synced batch as the log (term, vote...). */
struct ps_meta_row {
	struct rt_bytes key, value;
};

/* The format that this build writes (docs/storage.md). */
#define PS_STORE_FORMAT 4u

#define PS_RESERVE_BYTES (UINT64_C(256) << 20)

struct ps_store_options {
	const char *dir;
	bool create;          /* make a new store when dir holds none */
	uint32_t shard_count; /* for a new store, 0 is 64; an existing one must agree or 0 */
	const struct ps_meta_row *first_row; /* a new store is never there without it; NULL: none */
	/* The reserve: refuse proposals below this much free disk. 0: PS_RESERVE_BYTES plus the size of
	 * the largest index. */
	uint64_t free_space_low_bytes;
	uint64_t journal_bytes; /* how much moves into RocksDB at a time; 0: the usual */
	bool read_only;         /* nothing is written or indexed: one of an older format stays so */
	bool leave_tail; /* records above the index watermark may be uncommitted: leave them without
			  * rows; whoever learns that they are committed runs catchup.h */
};

/* Opens, replays, rebuilds index and dedupe rows above the index watermark. RT_E_NOTFOUND: no
 * store there and create is false. RT_E_CORRUPT: damaged; the detail names the file where RocksDB
 * does. RT_E_VERSION: a format this build does not know. RT_E_FENCED: another process has it open.
 * Progress goes to the log. */
RT_NODISCARD rt_err ps_store_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info);
/* Flushes memtables, so that the next open has nothing to index. NULL is a no-op. */
void ps_store_close(struct ps_store *store);

uint32_t ps_store_shard_count(const struct ps_store *store);
/* Logs in it, shard_count + 1: index shard_count is the log of the cluster itself. Whatever takes a
 * shard here takes that index too. A store made before there was one has it empty. */
uint32_t ps_store_log_count(const struct ps_store *store);
/* Random id made when the store was created, printable. */
const char *ps_store_id(const struct ps_store *store);
/* First and last offset in the log of a shard; first - 1 when it is empty. Any thread. */
uint64_t ps_store_first_offset(const struct ps_store *store, uint32_t shard);
uint64_t ps_store_last_offset(const struct ps_store *store, uint32_t shard);
/* Last offset that a sync covered. Any thread. */
uint64_t ps_store_durable_offset(const struct ps_store *store, uint32_t shard);
/* True below free_space_low_bytes, looked at about once a second: refuse new commands. Any thread,
 * cheap. */
bool ps_store_space_low(const struct ps_store *store);
/* Every record at or below it has its index, dedupe, tag and timer rows on disk. Any thread. */
uint64_t ps_store_index_watermark(const struct ps_store *store, uint32_t shard);

/* ---- the log ---- */
enum ps_row_kind {
	PS_ROW_RECORD, /* the record at offset, which follows the shard's last one */
	PS_ROW_CUT,    /* deletes all records of the shard from offset on */
	PS_ROW_WIPE,   /* deletes all records and all that is derived from them; the log is empty
			* and its first record will stand at offset */
	PS_ROW_DROPPED /* not written; in rounds only */
};
struct ps_log_row {
	uint32_t shard;
	enum ps_row_kind kind;
	uint64_t offset;
	struct rt_bytes record;
	bool committed; /* a record that is known to be, as all before it, though it is not staged */
};
/* Writer thread. Rows sorted by shard and, within one, in the order in which they apply: records,
 * cuts and wipes of a shard may alternate, and last and durable are right for the outcome when it
 * returns. All rows and meta rows are there after a crash, or none. Not durable before
 * ps_store_sync, but with a wipe of records among them all of them are, and it waits for the
 * indexer. RT_E_INVAL: a cut would take what is staged or otherwise known as committed; nothing was
 * written. A reader that runs meanwhile sees the log of before or of after, or its start; a load by
 * index rows of a shard that is being wiped may answer RT_E_CORRUPT. */
RT_NODISCARD rt_err ps_store_append(struct ps_store *store, const struct ps_log_row *rows,
	size_t row_count, const struct ps_meta_row *meta, size_t meta_count,
	struct rt_errinfo *info);
RT_NODISCARD rt_err ps_store_sync(struct ps_store *store, struct rt_errinfo *info);

/* Reads records of one shard in order, from..upto inclusive. The visitor returns false to stop.
 * The bytes are borrowed for the call. RT_E_CORRUPT also when an offset is missing in between. */
typedef bool ps_visit_fn(void *arg, uint64_t offset, struct rt_bytes record);
RT_NODISCARD rt_err ps_store_read(struct ps_store *store, uint32_t shard, uint64_t from,
	uint64_t upto, ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* The same for a reader that stops after about so many bytes: no more than that is read ahead. */
struct ps_span {
	uint32_t shard;
	uint64_t from, upto;
	size_t bytes;
};
RT_NODISCARD rt_err ps_store_read_span(struct ps_store *store, const struct ps_span *span,
	ps_visit_fn *visit, void *arg, struct rt_errinfo *info);
/* One record, copied to malloc'd memory that the caller frees. RT_E_NOTFOUND. */
RT_NODISCARD rt_err ps_store_get(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info);

/* A hash chained over offset and bytes of each record, to compare the copies of a log: the same
 * first and last and the same bytes give the same hash, on any machine. */
struct ps_log_hash {
	uint64_t first, last; /* last < first: no record */
	uint64_t hash;
};
/* From the log's first record to upto or the last durable one. Reads them all, so on a reader
 * thread. A log that is cut or wiped meanwhile: what was read until then, or RT_E_NOTFOUND. */
RT_NODISCARD rt_err ps_store_hash(struct ps_store *store, uint32_t shard, uint64_t upto,
	struct ps_log_hash *out, struct rt_errinfo *info);

/* ---- what is derived from the log ---- */
struct ps_offsets {
	uint64_t *at; /* malloc'd */
	size_t count, cap, max;
};
/* An entity; with bytes: a command id of it. */
struct ps_id {
	uint32_t shard;
	struct rt_bytes pid, bytes;
	uint64_t below; /* with bytes: only records below this offset count; 0: all */
};
/* Offsets, ascending, of the records of one entity that hold events >= from_seq; at most out->max.
 * Only what is at or below the index watermark. */
RT_NODISCARD rt_err ps_store_index(struct ps_store *store, const struct ps_id *entity,
	uint64_t from_seq, struct ps_offsets *out, struct rt_errinfo *info);
/* The same, of records at offsets from..upto. */
struct ps_entity_span {
	uint32_t shard;
	struct rt_bytes pid;
	uint64_t from, upto;
};
RT_NODISCARD rt_err ps_store_index_span(struct ps_store *store, const struct ps_entity_span *span,
	struct ps_offsets *out, struct rt_errinfo *info);
/* Hash of a command id for one entity (rt_hash of its persistence id), 48 bits. The dedupe family
 * is keyed by it and a filter of known ids in memory should be too. Equal hashes of different ids
 * cost a read, never a wrong answer. entity 0: as rows of earlier versions have it, which know the
 * id alone; such a hash has PS_DEDUPE_PLAIN set, which keys do not hold. */
uint64_t ps_dedupe_hash(uint64_t entity, struct rt_bytes id);
#define PS_DEDUPE_PLAIN (UINT64_C(1) << 48)
/* Visits the hash and offset of every id of a shard within the window, in order of the hash: for
 * filling such a filter in the background after start. The visitor returns false to stop. */
typedef bool ps_visit_id_fn(void *arg, uint64_t hash, uint64_t offset);
RT_NODISCARD rt_err ps_store_dedupe_scan(struct ps_store *store, uint32_t shard,
	ps_visit_id_fn *visit, void *arg, struct rt_errinfo *info);
/* Offsets, ascending, from..upto, of records that carry a tag, at most max. malloc'd array. Only
 * what is at or below the index watermark. */
RT_NODISCARD rt_err ps_store_tagged(struct ps_store *store, uint32_t shard, struct rt_bytes tag,
	uint64_t from, uint64_t upto, struct ps_offsets *out, struct rt_errinfo *info);
/* Rows whose key begins with prefix, borrowed for the call; the visitor returns false to stop. */
typedef bool ps_visit_row_fn(void *arg, struct rt_bytes key, struct rt_bytes value);
RT_NODISCARD rt_err ps_store_meta_scan(struct ps_store *store, struct rt_bytes prefix,
	ps_visit_row_fn *visit, void *arg, struct rt_errinfo *info);
/* malloc'd value. Keys of callers do not begin with a NUL. RT_E_NOTFOUND. */
RT_NODISCARD rt_err ps_store_meta_get(
	struct ps_store *store, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info);

/* Snapshot of an entity: the state after event seq, whose record is at offset. Losing one costs
 * time only. get: malloc'd state, RT_E_NOTFOUND. upto_seq: the newest kept one with seq <= it. */
struct ps_snapshot {
	uint64_t seq, offset;
	uint32_t version; /* of the aggregate's snapshot format */
	struct rt_bytes state;
};
RT_NODISCARD rt_err ps_store_snapshot_get(struct ps_store *store, uint32_t shard,
	struct rt_bytes pid, uint64_t upto_seq, struct ps_snapshot *out, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_store_snapshot_put(struct ps_store *store, uint32_t shard,
	struct rt_bytes pid, const struct ps_snapshot *snapshot, struct rt_errinfo *info);

/* Reads every family with checksums, checks record encoding, gapless offsets, sequence numbers per
 * entity and index rows against the log. progress may be NULL. Works on a store nobody has open. */
struct ps_verify_report {
	uint64_t records, events, entities, snapshots, problems;
};
RT_NODISCARD rt_err ps_store_verify(const char *dir, void (*progress)(void *arg, const char *line),
	void *arg, struct ps_verify_report *out, struct rt_errinfo *info);

/* Numbers for status pages. Any thread. */
struct ps_store_stats {
	uint64_t disk_bytes, memtable_bytes, block_cache_bytes, free_space_bytes, reserve_bytes;
	uint64_t syncs, appended_records, appended_bytes;
	struct rt_latency_snapshot sync_times;
	uint64_t syncing_ms; /* the sync that is under way has taken so long */
	bool failed;         /* a write or sync failed; text says which */
	bool space_low;
	char failure[256];
};
void ps_store_stats(struct ps_store *store, struct ps_store_stats *out);

#endif
