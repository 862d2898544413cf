/*
 * chunk.h - turns a chunk of committed records into sorted index, dedupe, tag and timer rows.
 * Private to this module: the indexer fills chunks from the shard threads, and ps_store_open fills
 * one from the log.
 *
 * Order:   the rows are written first, and then the in-memory index watermarks advance. The
 *          watermarks on disk advance only once all rows below them are durable (ps_chunk_save).
 *          So a crash can leave index rows above the watermark. A marker row, written before the
 *          index rows, records the offset that they reach. The leftover rows can thus be found
 *          even if the records are divided into different chunks after the restart.
 * Memory:  a staged record is a header and its bytes in one piece. A chunk borrows staged records.
 * Threads: one thread at a time. ps_chunk_write shares its work with the store's index_pool.
 */
#ifndef PERSISTENCE_INDEX_CHUNK_H
#define PERSISTENCE_INDEX_CHUNK_H

#include "persistence/db.h"
#include "persistence/record.h"

struct ps_staged {
	uint64_t offset, first_seq;
	uint64_t hash;   /* hash of the command id; valid only if has_id */
	uint64_t entity; /* hash of the pid */
	uint32_t events;
	/* Bytes of the tags, which follow the pid, each as a u8 size and its bytes. */
	uint32_t tags_size;
	uint32_t timers_size;
	uint16_t shard;
	/* 0 if the record needs no index rows, and only advances the index watermark */
	uint16_t pid_size;
	uint16_t wipes;  /* low 16 bits of the log's wipe count when the record was queued */
	bool is_lasting; /* of the command id */
	bool has_id;
	bool is_awaited; /* not a command, but for example a sweep, which applies once indexed */
	bool has_only_locks; /* all timers are locks and verdicts of transactions */
	uint8_t bytes[];     /* pid, tags, timers */
};

/* ps_staged_size returns the bytes to reserve for a staged record, a multiple of 8. ps_staged_put
 * copies the record into 8-aligned memory of that size. */
size_t ps_staged_size(const struct ps_record *record);
size_t ps_staged_bytes(const struct ps_staged *staged);
/* Returns the record's weight in the limits on chunk size and backlog, which bound memory. Timers
 * add weight, because the shard's leader also holds them until the record is indexed. It does not
 * hold released locks. Those never reach the index if the same chunk sets and clears them. */
static inline uint32_t ps_staged_weight(const struct ps_staged *staged)
{
	return 1 + staged->timers_size / (staged->has_only_locks ? 256 : 32);
}
void ps_staged_put(
	struct ps_staged *at, uint32_t shard, uint64_t offset, const struct ps_record *record);

/* The most threads that write one chunk, each the rows of some shards. */
#define PS_CHUNK_SLICES 8u

struct ps_chunk;
struct ps_chunk *ps_chunk_new(struct ps_store *store);
void ps_chunk_free(struct ps_chunk *chunk);
/* Adds a record. Between wipes, a shard's offsets must ascend. Returns RT_E_NOMEM if out of
 * memory. */
rt_err ps_chunk_add(struct ps_chunk *chunk, const struct ps_staged *staged);
/* Empties the chunk without writing it. */
void ps_chunk_clear(struct ps_chunk *chunk);
/* Writes the rows, advances the watermarks and empties the chunk. Records of a log that has been
 * wiped since are skipped. An error fails the store, except RT_E_NOSPACE while ps_db_writable still
 * returns RT_OK: the chunk is then unchanged, and can be written later. */
rt_err ps_chunk_write(struct ps_chunk *chunk, struct rt_errinfo *info);
/* Flushes the rows of all chunks so far, and then the watermarks, so that they survive a crash.
 * With `wait` it also waits for the last flush. */
rt_err ps_chunk_save(struct ps_store *store, bool wait, struct rt_errinfo *info);

#endif
