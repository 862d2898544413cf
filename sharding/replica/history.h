/*
 * history.h - which past a place in a shard's log belongs to.
 *
 * Each term begins with its leader's own record, which has something random in it. A place's mark
 * is a hash of the first record of its term. A store that was put back from a copy goes on with
 * terms that begin otherwise, so its marks differ from there on, and are the same before.
 *
 * What is committed never changes, and nor do marks: those that were read are remembered, the
 * newest SH_HISTORY_KNOWN of each shard. The region says from which offset on everything is of one
 * term, so a position near the end of the log costs one comparison a shard.
 *
 * Threads: worker 0. The job of a sh_history_read runs on a reader thread.
 */
#ifndef SHARDING_REPLICA_HISTORY_H
#define SHARDING_REPLICA_HISTORY_H

#include <stdatomic.h>

#include "persistence/reader.h"

#define SH_HISTORY_KNOWN 4u

struct sh_history;

struct sh_history_options {
	uint32_t shard_count;
	/* Of every shard: the newest committed offset, and one from which on all committed records
	 * are of one term (UINT64_MAX: none is known). */
	const _Atomic uint64_t *committed, *since;
};

struct sh_history *sh_history_new(const struct sh_history_options *options); /* malloc'd */

enum sh_history_answer {
	SH_HISTORY_KNOWN_MARK,
	SH_HISTORY_AHEAD, /* not committed here */
	SH_HISTORY_UNREAD /* has to be read: sh_history_want */
};
/* The mark is never 0 for an offset from 1 on, and 0 for 0. */
enum sh_history_answer sh_history_mark(
	struct sh_history *history, uint32_t shard, uint64_t offset, uint32_t *out_mark);

/* The mark of all places in the term that begins with this record. */
uint32_t sh_history_mark_of(struct rt_bytes record);

/* Reads the first record of the term that holds the offset; the caller frees it. Blocks. */
RT_NODISCARD rt_err sh_history_first_record(struct ps_store *store, uint32_t shard, uint64_t offset,
	struct rt_bytes *out, struct rt_errinfo *info);

/* Marks to be read from the log. */
struct sh_history_place {
	uint32_t shard;
	uint32_t mark;
	uint64_t first, upto; /* of the term: its first offset; known up to there */
};
struct sh_history_read {
	struct ps_job job; /* its `done` is the caller's; work is set by sh_history_want */
	struct sh_history_place *places;
	uint32_t count, cap;
	rt_err err;
	struct rt_errinfo info;
};
/* After SH_HISTORY_UNREAD. */
void sh_history_want(
	struct sh_history *history, struct sh_history_read *read, uint32_t shard, uint64_t offset);
/* After the read: what was found is known from now on. Frees what it needed. */
void sh_history_learn(struct sh_history *history, struct sh_history_read *read);

#endif
