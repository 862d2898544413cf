/*
 * checkpoint.h - moves committed records from the journal into RocksDB, so that the journal's
 * oldest segments can be reused. Private to this module.
 *
 * A checkpoint is due whenever the journal has grown by ps_store_options.journal_bytes, or by less
 * if disk space is short. It writes one table file for each shard. These files follow the shard's
 * existing files and overlap nothing, so they go to RocksDB's last level, where only merge.h
 * rewrites them. A tail that is uncommitted, or too short for a file, is rewritten at the end of
 * the journal instead.
 *
 * Unlike with RocksDB's own flushes, a record is compressed only once, and the write rate stays
 * even. Because short tails are rewritten, an idle shard costs neither files nor old segments.
 *
 * Order:   the files are ingested, the tails shrink, the journal's new start is saved in RocksDB,
 *          and only then are segments dropped.
 * Limits:  the writer waits while the journal has grown by two checkpoints' worth. The journal and
 *          the tails' memory are thus bounded, however slow the disk is.
 * Threads: one thread at a time runs ps_checkpoint_step: the checkpointer or, in a store without a
 *          writer, the caller. It shares the shards with the store's checkpoint_pool.
 * Failure: on a full disk the checkpoint is retried later. The writer does not wait meanwhile,
 *          since the node already rejects commands. Any other error fails the store.
 */
#ifndef PERSISTENCE_LOG_CHECKPOINT_H
#define PERSISTENCE_LOG_CHECKPOINT_H

#include "persistence/db.h"

/* Preallocates journal segments, and runs a checkpoint if one is due or forced. A forced checkpoint
 * writes table files even for shards with few records. `stop` may be NULL, and ends the checkpoint
 * early when it becomes true. After RT_E_NOSPACE, retry later. */
rt_err ps_checkpoint_step(
	struct ps_store *store, bool force, const _Atomic bool *stop, struct rt_errinfo *info);
/* Returns true if a committed sweep (removal of records) of the shard waits for a checkpoint: it
 * cannot be applied while its own last record is only in the journal. */
bool ps_checkpoint_is_wanted(struct ps_store *store, uint32_t shard);
/* Makes all meta rows written so far, and all deletions of rows, durable in RocksDB. */
rt_err ps_checkpoint_save(struct ps_store *store, struct rt_errinfo *info);
/* Reads from RocksDB the first segment and group of the journal that recovery still needs, as they
 * were last saved. Used during open. */
rt_err ps_checkpoint_load(struct ps_store *store, struct ps_start *out, struct rt_errinfo *info);

/* ---- the checkpointer thread ---- */
struct ps_checkpointer;
/* Starts the checkpointer, merger and sweeper threads. Returns NULL if they cannot be started. */
struct ps_checkpointer *ps_checkpointer_start(struct ps_store *store);
void ps_checkpointer_stop(struct ps_checkpointer *checkpointer); /* NULL is a no-op */
enum ps_checkpoint_request {
	/* checkpoint the shards whose sweep cannot be applied while it is only in the journal */
	PS_CHECKPOINT_SWEEPS = 1,
	PS_CHECKPOINT_REPLACE = 2 /* checkpoint, and delete all existing journal segments */
};
/* Asks the checkpointer for a checkpoint. The request stays in store->checkpoint.requests until the
 * checkpointer has attempted it. */
void ps_checkpoint_request(struct ps_store *store, enum ps_checkpoint_request request);
/* Counts `bytes` of journal growth towards the next checkpoint. took_spare is true if the append
 * used up a preallocated segment. */
void ps_checkpoint_note(struct ps_store *store, uint64_t bytes, bool took_spare);
/* Returns true if the writer must wait for a checkpoint. The store's condition `space` is signalled
 * when that may have changed. */
bool ps_checkpoint_is_behind(const struct ps_store *store);
/* Adapts the size of checkpoints to the disk space that may still be used. */
void ps_checkpoint_fit(struct ps_store *store, uint64_t space);

#endif
