/*
 * checkpoint.h - committed records move from the journal into RocksDB, and the journal's oldest
 * segments are used again. Private to this module.
 *
 * A pass is due whenever the journal has grown by so many bytes (ps_store_options.journal_bytes,
 * less on a disk with little room). It writes a table file for each shard. These follow the files
 * that the shard has and overlap nothing, so they go to the last level and are never merged. A tail
 * that is too short for a file, or not committed, is written again at the journal's end instead.
 *
 * Order:   files are moved in, then tails shrink, then RocksDB is told from where the journal is
 *          needed, and only then are segments dropped.
 * Limits:  the writer waits while the journal has grown by twice as much; so it, and the memory of
 *          the tails, are bounded however slow the disk is.
 * Threads: one at a time takes steps: the settler's, or the caller's where there is no writer.
 * Failure: a disk without room is tried again later, and the writer does not wait meanwhile: the
 *          node refuses commands already. Anything else fails the store.
 */
#ifndef PERSISTENCE_CHECKPOINT_H
#define PERSISTENCE_CHECKPOINT_H

#include "persistence/db.h"

/* Makes spares, and a pass if one is due or forced. A forced one makes files of short tails too.
 * stop: ends a pass early when it becomes true; may be NULL. RT_E_NOSPACE: try again later. */
RT_NODISCARD rt_err ps_checkpoint_step(
	struct ps_store *store, bool force, const _Atomic bool *stop, struct rt_errinfo *info);
/* Gives RocksDB the meta rows and erasures so far, durably. */
RT_NODISCARD rt_err ps_checkpoint_save(struct ps_store *store, struct rt_errinfo *info);
/* At open: what was saved last. */
RT_NODISCARD rt_err ps_checkpoint_load(
	struct ps_store *store, struct ps_start *out, struct rt_errinfo *info);

/* ---- the thread ---- */
struct ps_checkpointer;
struct ps_checkpointer *ps_checkpointer_start(
	struct ps_store *store);                                 /* NULL: there is no thread */
void ps_checkpointer_stop(struct ps_checkpointer *checkpointer); /* NULL is a no-op */
/* After an append of so many bytes. took_spare: it began a segment. */
void ps_checkpoint_note(struct ps_store *store, uint64_t bytes, bool took_spare);
/* Whether the writer has to wait; the store's `room` says when to look again. */
bool ps_checkpoint_is_behind(const struct ps_store *store);
/* So many bytes of the disk may still be used. */
void ps_checkpoint_fit(struct ps_store *store, uint64_t space);

#endif
