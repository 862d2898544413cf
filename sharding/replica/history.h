/*
 * history.h - history marks, which tell whether an offset in a shard's log belongs to this store's
 * history.
 *
 * Each term begins with a record of its leader that contains a random salt. The *mark* of an offset
 * is a hash of the first record of its term. A store that was restored from a backup continues with
 * different first records, so its marks differ from the restore point on, and are unchanged before
 * it.
 *
 * Committed records never change, so marks are cached: the newest SH_HISTORY_KNOWN of each shard.
 * The region publishes where the current term begins, so checking a position near the end of the
 * log costs one comparison per shard.
 *
 * Threads: shard thread 0. The job of a struct sh_history_read runs on a reader thread.
 */
#ifndef SHARDING_REPLICA_HISTORY_H
#define SHARDING_REPLICA_HISTORY_H

#include <stdatomic.h>

#include "persistence/read/reader.h"

#define SH_HISTORY_KNOWN 4u

struct sh_history;

struct sh_history_options {
	uint32_t shard_count;
	/* Arrays indexed by shard: the newest committed offset, and an offset from which all
	 * committed records have the same term (UINT64_MAX if none is known). */
	const _Atomic uint64_t *committed, *since;
};

/* Release the result with free(). */
struct sh_history *sh_history_new(const struct sh_history_options *options);

enum sh_history_answer {
	SH_HISTORY_KNOWN_MARK,
	SH_HISTORY_AHEAD, /* the offset is not committed on this node */
	SH_HISTORY_UNREAD /* the mark is not cached: read it with sh_history_want */
};
/* Looks up the history mark of an offset in the cache. The mark is 0 for offset 0, and nonzero for
 * every other offset. */
enum sh_history_answer sh_history_mark(
	struct sh_history *history, uint32_t shard, uint64_t offset, uint32_t *out_mark);

/* Returns the history mark of all offsets in the term that begins with this record. */
uint32_t sh_history_mark_of(struct rt_bytes record);

/* Reads the first record of the term that contains the offset. The caller frees *out. Blocks on the
 * disk. */
rt_err sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info);

/* One history mark that is to be read from the log. */
struct sh_history_place {
	uint32_t shard;
	uint32_t mark;
	/* The first offset of the Raft term that the mark is for, and the last offset known to be
	 * in that term. */
	uint64_t first, upto;
};
struct sh_history_read {
	struct ps_job job; /* the caller sets job.done; sh_history_want sets job.work */
	struct sh_history_place *places;
	uint32_t count, cap;
	rt_err err;
	struct rt_errinfo info;
};
/* Makes `read` also load from the log the history mark of this shard and offset. Call it after
 * sh_history_mark returned SH_HISTORY_UNREAD. */
void sh_history_want(
	struct sh_history *history, struct sh_history_read *read, uint32_t shard, uint64_t offset);
/* Caches the history marks (proto/position.h) that `read` has loaded from the log, and frees its
 * list of offsets. */
void sh_history_learn(struct sh_history *history, struct sh_history_read *read);

#endif
