/*
 * indexer.h - the thread that turns committed records into index, dedupe, tag and timer rows, in
 * sorted chunks, and writes snapshots.
 *
 * Threads: stage and flush on the worker that owns the shard, in offset order per shard.
 * Memory:  stage copies what it needs. Staged bytes travel to the thread in blocks.
 * Limits:  a chunk is cut at PS_CHUNK_RECORDS or after PS_CHUNK_MS; at most PS_BACKLOG_RECORDS
 *          wait, then the writer waits (ps_indexer_backlog).
 * Failure: a disk without room is tried again until it has some; a stop gives up, and the next open
 *          makes the rows. Anything else fails the store.
 */
#ifndef PERSISTENCE_INDEXER_H
#define PERSISTENCE_INDEXER_H

#include "persistence/record.h"
#include "persistence/store.h"
#include "runtime/base/budget.h"
#include "runtime/sched/thread.h"

#define PS_CHUNK_RECORDS   (PS_BACKLOG_RECORDS / 4)
#define PS_CHUNK_MS        1500u
#define PS_BACKLOG_RECORDS ((uint32_t)(rt_budget(RT_BUDGET_UNINDEXED) / 256)) /* 524,288 at most */

struct ps_indexer;
struct ps_stage; /* one per worker */

RT_NODISCARD rt_err ps_indexer_start(
	struct ps_store *store, uint32_t threads, struct ps_indexer **out, struct rt_errinfo *info);
/* Writes everything staged, moves the watermark, stops. NULL is a no-op. */
void ps_indexer_stop(struct ps_indexer *indexer);
struct ps_stage *ps_indexer_stage(struct ps_indexer *indexer, uint32_t thread);
uint64_t ps_indexer_backlog(const struct ps_indexer *indexer);

/* A committed record. Non-command kinds only move the watermark. What is staged before the worker
 * was told of a wipe of the shard is dropped. */
void ps_stage_record(
	struct ps_stage *stage, uint32_t shard, uint64_t offset, const struct ps_record *record);
/* A snapshot whose events are all committed; copied. Dropped silently when the queue is full. */
void ps_stage_snapshot(struct ps_stage *stage, uint32_t shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot);
/* Writes what this worker has staged without waiting for more, then runs post on the worker: the
 * rows are on disk. When the store fails or the indexer stops before, post never runs: the worker
 * would read an index with holes. */
struct ps_barrier {
	struct rt_post post;
	struct rt_thread *thread;
	struct ps_barrier *next;
};
void ps_stage_barrier(struct ps_stage *stage, struct ps_barrier *barrier);
/* Hands what is staged over. Call at the end of a turn; cheap when there is little. */
void ps_stage_flush(struct ps_stage *stage);

#endif
