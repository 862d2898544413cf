/*
 * tail.h - the newest committed records of every shard, in memory, for feeds.
 *
 * A feed that keeps up reads from here, one that is behind from the log. The bytes are those of the
 * replicas' caches, held (cache.h), not copied. Nothing is kept while no feed wants it.
 *
 * Threads: push on the worker that owns the shard; everything else on any.
 * Order:   what is pushed can be taken before the region says that it is committed: readers keep to
 *          the committed offset.
 * Limits:  SH_TAIL_BYTES over all shards, each has its part of them. What is taken stays in memory
 *          until it is given back: SH_TAIL_VIEW records a reader.
 */
#ifndef SHARDING_REGION_TAIL_H
#define SHARDING_REGION_TAIL_H

#include "runtime/base/budget.h"
#include "sharding/replica/cache.h"

#define SH_TAIL_BYTES ((uint32_t)rt_budget(RT_BUDGET_TAILS))
#define SH_TAIL_VIEW  256u

struct sh_tails;

struct sh_tails *sh_tails_new(uint32_t shard_count);
void sh_tails_free(struct sh_tails *tails); /* nothing is taken; NULL is a no-op */

/* Whether records are kept. Any thread. */
void sh_tails_want(struct sh_tails *tails, bool wanted);
bool sh_tails_wanted(const struct sh_tails *tails);

/* The record that follows the last one; after a gap the older ones go. */
void sh_tails_push(
	struct sh_tails *tails, uint32_t shard, uint64_t offset, const struct sh_shared *record);
/* The log was replaced. */
void sh_tails_clear(struct sh_tails *tails, uint32_t shard);

struct sh_tail_view {
	uint64_t from; /* offset of the first */
	uint32_t count;
	struct sh_shared records[SH_TAIL_VIEW];
};
/* Records from, from + 1, ... upto at most, until their bytes reach max_bytes. False: from is not
 * here. True: at least one; give them back. */
bool sh_tails_acquire(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t max_bytes, struct sh_tail_view *out);
void sh_tails_release(struct sh_tail_view *view);
bool sh_tails_has(struct sh_tails *tails, uint32_t shard, uint64_t offset);
/* Bytes of the records from..upto; false: not all of them are here, or they are more than most. */
bool sh_tails_bytes(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t most, size_t *out_bytes);

#endif
