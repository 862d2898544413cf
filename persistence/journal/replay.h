/*
 * replay.h - recovery at open: replays the journal, and joins each log's part in RocksDB with its
 * tail in the journal. Private to this module.
 *
 * The journal is first read on its own, from the start that ps_checkpoint_save recorded. RocksDB
 * may be ahead of that point, but never behind it. If a log's rows were deleted from RocksDB and
 * the deletion is not known to be durable, they are deleted again. That is safe because all later
 * records of the shard are still in the journal.
 */
#ifndef PERSISTENCE_JOURNAL_REPLAY_H
#define PERSISTENCE_JOURNAL_REPLAY_H

#include "persistence/db.h"

/* Replays the journal. Returns RT_E_CORRUPT, naming the file, if it is damaged or inconsistent with
 * RocksDB. */
rt_err ps_replay(struct ps_store *store, struct rt_errinfo *info);

#endif
