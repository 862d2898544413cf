/*
 * replay.h - opens the journal of a store and puts its logs together: what RocksDB has, and behind
 * that the tails. Private to this module.
 *
 * The journal is read by itself first, from where ps_checkpoint_save said. RocksDB may be ahead of that
 * place, never behind it. An erasure that is not known to have reached the disk is done again: all
 * that the shard got since is still in the journal.
 */
#ifndef PERSISTENCE_REPLAY_H
#define PERSISTENCE_REPLAY_H

#include "persistence/db.h"

/* RT_E_CORRUPT names the file; also when journal and RocksDB do not fit together. */
RT_NODISCARD rt_err ps_replay(struct ps_store *store, struct rt_errinfo *info);

#endif
