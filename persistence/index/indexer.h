/*
 * indexer.h - the background thread that turns committed records into index, dedupe, tag and timer
 * rows, which it writes in sorted chunks. It also writes snapshots. To stage a record means to
 * queue it for this thread.
 *
 * Writing these rows with the synced records would cost several times as much.
 *
 * Threads: stage and flush on the thread that owns the shard, in offset order for each shard.
 * Memory:  staging copies what the indexer needs, and passes it on in blocks.
 * Limits:  a chunk is written at PS_CHUNK_RECORDS records, or when it is old (chunk_age.h). With
 *          PS_BACKLOG_RECORDS records waiting (ps_indexer_backlog), the writer waits for the
 *          indexer.
 * Failure: on a full disk the indexer retries until there is space. If it is stopped meanwhile, the
 *          next open builds the missing rows. Any other error fails the store.
 */
#ifndef PERSISTENCE_INDEX_INDEXER_H
#define PERSISTENCE_INDEX_INDEXER_H

#include "persistence/record.h"
#include "persistence/store.h"
#include "runtime/base/budget.h"
#include "runtime/sched/thread.h"

#define PS_CHUNK_RECORDS   (PS_BACKLOG_RECORDS / 4)
#define PS_CHUNK_MS        1500u
/* Maximum number of staged records that wait for the indexer; at most 524,288. */
#define PS_BACKLOG_RECORDS ((uint32_t)(rt_budget(RT_BUDGET_UNINDEXED) / 256))

struct ps_indexer;
struct ps_stage; /* one shard thread's queue to the indexer */

rt_err ps_indexer_start(
	struct ps_store *store, uint32_t threads, struct ps_indexer **out, struct rt_errinfo *info);
/* Indexes all staged records, advances the index watermark, and stops the thread. Does nothing if
 * indexer is NULL. */
void ps_indexer_stop(struct ps_indexer *indexer);
struct ps_stage *ps_indexer_stage(struct ps_indexer *indexer, uint32_t thread);
uint64_t ps_indexer_backlog(const struct ps_indexer *indexer);

/* Queues a committed record for indexing. A record that is not a command, a patch or part of a
 * sweep only advances the index watermark. If the shard is wiped, records that were staged before
 * its thread learned of the wipe are dropped. */
void ps_stage_record(
	struct ps_stage *stage, uint32_t shard, uint64_t offset, const struct ps_record *record);
/* Queues a copy of a snapshot for writing. All its events must be committed. If the queue is full,
 * the snapshot is silently dropped. */
void ps_stage_snapshot(struct ps_stage *stage, uint32_t shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot);
/* A request for ps_stage_barrier. The indexer immediately writes all records that this thread has
 * staged, and runs `post` on the thread once the rows are on disk. If the store fails or the
 * indexer stops first, `post` never runs, because the thread would read an incomplete index. */
struct ps_barrier {
	struct rt_post post;
	struct rt_thread *thread;
	struct ps_barrier *next;
};
void ps_stage_barrier(struct ps_stage *stage, struct ps_barrier *barrier);
/* Hands the staged records to the indexer. Call it at the end of each loop iteration; it is cheap
 * if little is staged. */
void ps_stage_flush(struct ps_stage *stage);

#endif
