/*
 * tail.h - keeps the *tail* of every shard, its newest committed records, in memory for feeds.
 *
 * A feed that keeps up reads from the tails, and a feed that lags reads from the log. The records
 * are references into the replicas' caches (cache.h), not copies. Nothing is kept while no feed is
 * active.
 *
 * Threads: only the thread that owns a shard pushes to its tail. Any thread may call the other
 *          functions.
 * Order:   a pushed record is visible before the region publishes its commit, so readers must stop
 *          at the committed offset.
 * Limits:  SH_TAIL_BYTES, divided among the shards. Acquired records stay in memory until they are
 *          released: at most SH_TAIL_VIEW records per reader.
 */
#ifndef SHARDING_REGION_TAIL_H
#define SHARDING_REGION_TAIL_H

#include "runtime/base/budget.h"
#include "sharding/replica/cache.h"

#define SH_TAIL_BYTES ((uint32_t)rt_budget(RT_BUDGET_TAILS))
#define SH_TAIL_VIEW  256u

struct sh_tails;

struct sh_tails *sh_tails_new(uint32_t shard_count);
/* every acquired sh_tail_view must have been released; NULL is a no-op */
void sh_tails_free(struct sh_tails *tails);

/* Sets whether shard threads should keep each shard's newest committed records in memory for feeds.
 * Any thread may call it. */
void sh_tails_want(struct sh_tails *tails, bool wanted);
bool sh_tails_wanted(const struct sh_tails *tails);

/* Appends a record to the shard's tail. If offset does not follow the last record, discards the
 * older records first. */
void sh_tails_push(
	struct sh_tails *tails, uint32_t shard, uint64_t offset, const struct sh_shared *record);
/* Empties the shard's tail, for example because its log was replaced. */
void sh_tails_clear(struct sh_tails *tails, uint32_t shard);

struct sh_tail_view {
	uint64_t from; /* log offset of records[0] */
	uint32_t count;
	struct sh_shared records[SH_TAIL_VIEW];
};
/* Fills *out with consecutive records from offset `from` up to at most `upto`, stopping once they
 * reach max_bytes. Returns false if `from` is not in the tail. Otherwise *out has at least one
 * record, and must be passed to sh_tails_release. */
bool sh_tails_acquire(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t max_bytes, struct sh_tail_view *out);
void sh_tails_release(struct sh_tail_view *view);
bool sh_tails_has(struct sh_tails *tails, uint32_t shard, uint64_t offset);
/* Sets *out_bytes to the total size of the records from..upto. Returns false if some of them are
 * not among the shard's newest records that are cached for feeds, or if the size exceeds `most`. */
bool sh_tails_bytes(struct sh_tails *tails, uint32_t shard, uint64_t from, uint64_t upto,
	size_t most, size_t *out_bytes);

#endif
