/*
 * chunk.h - turns a chunk of committed records into sorted index, dedupe, tag and timer rows.
 * Private to this module: the indexer fills chunks from the shard threads, and ps_store_open fills
 * one from the log.
 *
 * Order:   the rows are written first, and then the in-memory index watermarks advance. The
 *          watermarks on disk advance only once all rows below them are durable (ps_chunk_save). A
 *          marker row, written before the index rows, records how far they reach. After a crash,
 *          rows above the watermark can thus be found, however the records are divided into chunks
 *          then.
 * Memory:  a staged record is a header and its bytes in one piece. A chunk borrows staged records.
 * Threads: one thread at a time.
 */
#ifndef PERSISTENCE_CHUNK_H
#define PERSISTENCE_CHUNK_H

#include "persistence/db.h"
#include "persistence/record.h"

struct ps_staged {
	uint64_t offset, first_seq;
	uint64_t hash;   /* of the command id, meaningful when has_id */
	uint64_t entity; /* hash of the pid */
	uint32_t events;
	uint32_t tags_size; /* after the pid: size u8 and bytes of each */
	uint32_t timers_size;
	uint16_t shard;
	uint16_t pid_size; /* 0: only moves the watermark */
	uint16_t wipes;    /* of its shard when it was staged, the lower half */
	bool has_id;
	uint8_t bytes[]; /* pid, tags, timers */
};

/* Bytes to reserve, a multiple of 8, and the copy into 8-aligned memory of that size. */
size_t ps_staged_size(const struct ps_record *record);
size_t ps_staged_bytes(const struct ps_staged *staged);
/* For how many records it counts in chunks and the backlog, which bound memory: until it is indexed
 * the shard's leader holds its timers too. */
static inline uint32_t ps_staged_weight(const struct ps_staged *staged)
{
	return 1 + staged->timers_size / 32;
}
void ps_staged_put(
	struct ps_staged *at, uint32_t shard, uint64_t offset, const struct ps_record *record);

struct ps_chunk;
struct ps_chunk *ps_chunk_new(struct ps_store *store);
void ps_chunk_free(struct ps_chunk *chunk);
/* Offsets of one shard ascend, between wipes. RT_E_NOMEM. */
RT_NODISCARD rt_err ps_chunk_add(struct ps_chunk *chunk, const struct ps_staged *staged);
/* Forgets what was added. */
void ps_chunk_clear(struct ps_chunk *chunk);
/* Writes the rows, moves the watermarks, empties the chunk. What is of a log that was wiped since
 * is left out. A failure fails the store, but for RT_E_NOSPACE with ps_db_writable still RT_OK: the
 * chunk is as it was, to be written later. */
RT_NODISCARD rt_err ps_chunk_write(struct ps_chunk *chunk, struct rt_errinfo *info);
/* Flushes the rows of all chunks so far, and the watermarks behind them: a crash no longer takes
 * them back. wait: also for the last flush. */
RT_NODISCARD rt_err ps_chunk_save(struct ps_store *store, bool wait, struct rt_errinfo *info);

#endif
