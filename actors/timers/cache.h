/*
 * cache.h - the timers of a shard that are in memory, indexed by name, by age, and by due time
 * within each queue.
 *
 * Every timer that is set is either in the cache, or on disk at or after the `front` or `again` of
 * its queue. A cached timer is never older than its row, so a row counts only if its name is not in
 * the cache. Two rules keep that true. An unindexed timer, whose record may not have its rows yet,
 * stays cached even if it only clears a name. And no timer is marked as indexed while a scan reads
 * the disk.
 *
 *   UNCOMMITTED --commit--> WAITING <--> IN_FLIGHT --> REPLACED (in flight, no longer cached)
 *               \--commit--> INACTIVE (cleared, paused or parked; cached while unindexed)
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_TIMERS_CACHE_H
#define ACTORS_TIMERS_CACHE_H

#include "actors/call/call.h"
#include "actors/call/timer_calls.h"
#include "persistence/index/timer_rows.h"
#include "runtime/base/queue.h"

#define AC_BACKOFF_MAX_MS 10000u /* longest backoff between two attempts to fire a timer */

#define AC_NOWHERE ((struct ps_due){UINT64_MAX, UINT64_MAX})

/* A queue's name determines its kind. The queue of entities' timers has an empty name, and each
 * queue of effects is named after its destination. */

enum ac_queue_kind {
	AC_OF_TIMERS,
	AC_OF_SCHEDULES,
	AC_OF_EFFECTS,
	/* Nothing in the queue fires; unknown queues of later versions count as this kind too. */
	AC_OF_INACTIVE
};
enum ac_queue_kind ac_queue_kind_of(struct rt_bytes name);

struct ac_queue {
	TAILQ_ENTRY(ac_queue) place;
	enum ac_queue_kind kind;
	struct ac_timer **heap; /* min-heap of the waiting timers, by at_ms */
	uint32_t count, cap;
	/* `of_sender` is scratch for leases.c: how many of the queue's effects one sending node has
	 * leased */
	uint32_t in_flight, of_sender;
	/* The queue's stored rows before this position have been read into memory. */
	struct ps_due front;
	/* The queue position of the earliest timer that was evicted from memory after failing, and
	 * must be read from the store again. */
	struct ps_due again;
	/* when to read the evicted timers back from the store, starting at `again` */
	uint64_t again_ms;
	/* an upper bound for the retry times of the failed timers in this queue's heap */
	uint64_t retry_ms;
	/* the last delay before rereading evicted timers (again_ms); grows on failures */
	uint32_t backoff_ms;
	/* These fields are only for queues of effects. skips.c sets them when a sending node asks
	 * the leader to pass over the effects for some URLs ("skips"). */
	uint64_t skipped_until_ms; /* no rows of the queue are read before this time */
	/* hash of the skips (the effects that senders currently do not want) when effects were last
	 * passed over */
	uint64_t skips_hash;
	/* when the queue was last reread because the senders' lists of unwanted URLs (skips.h)
	 * changed */
	uint64_t rescanned_ms;
	struct rt_bytes name;
	uint8_t bytes[];
};

enum ac_timer_state {
	AC_TIMER_UNCOMMITTED,
	AC_TIMER_WAITING,
	AC_TIMER_IN_FLIGHT,
	AC_TIMER_INACTIVE,
	AC_TIMER_REPLACED
};

struct ac_timer {
	struct ac_timer *next;       /* next in the hash bucket, or in a scan's list of rows */
	TAILQ_ENTRY(ac_timer) age;   /* link in cache->unindexed */
	LIST_ENTRY(ac_timer) leased; /* link in cache->leased, for an effect in flight */
	struct ac_queue *queue;      /* set while the timer is WAITING or IN_FLIGHT */
	/* The state of sending the command, while a timer or schedule is in flight. If the timer is
	 * replaced meanwhile (AC_TIMER_REPLACED), `firing` becomes the owner of this struct. */
	struct ac_firing *firing;
	char *error;       /* why the timer's command failed; NULL if it has not failed */
	struct ps_due due; /* if due.ms is 0, this entry cancels the timer that has the same name */
	/* `at_ms` is the time of the next attempt or, for a leased effect, the end of its lease. */
	uint64_t hash, at_ms, sender;
	uint32_t index, failures; /* `index` is the position in the queue's heap */
	enum ac_timer_state state;
	bool unindexed;
	struct rt_bytes pid, name, packed;
	uint8_t bytes[];
};

struct ac_timer_cache {
	struct ac_timer **buckets;
	uint32_t mask, count, failing;
	/* Timers whose rows may not be in the store yet, in the order in which they were set. */
	TAILQ_HEAD(, ac_timer) unindexed;
	/* the first timer in `unindexed` whose record is not committed yet */
	struct ac_timer *open;
	TAILQ_HEAD(, ac_queue) queues;
	LIST_HEAD(, ac_timer) leased;
};

/* Returns a malloc'd copy of the row, which is not in any cache yet. Any thread may call this. */
struct ac_timer *ac_timer_new(const struct ps_timer_row *row);
/* Decodes the timer, including its persistence id. The result points into `timer`. */
struct ps_timer ac_timer_decode(const struct ac_timer *timer);

void ac_timer_cache_init(struct ac_timer_cache *cache);
void ac_timer_cache_clear(struct ac_timer_cache *cache);
struct ac_timer *ac_timer_cache_find(
	const struct ac_timer_cache *cache, struct rt_bytes pid, struct rt_bytes name);
/* Returns the queue with this name, and creates it if necessary. */
struct ac_queue *ac_timer_cache_queue(struct ac_timer_cache *cache, struct rt_bytes name);
/* Frees the queue if it has no timers left, in memory or on disk. */
void ac_timer_cache_tidy(struct ac_timer_cache *cache, struct ac_queue *queue);

/* Both functions take ownership of the timer. `put` adds a timer that the log's newest record has
 * set, and replaces any cached timer of that name. `load` adds a timer that was just read from the
 * store, unless a timer of that name is cached. */
void ac_timer_cache_put(struct ac_timer_cache *cache, struct ac_timer *timer);
void ac_timer_cache_load(
	struct ac_timer_cache *cache, struct ac_queue *queue, struct ac_timer *timer);
void ac_timer_cache_commit(struct ac_timer_cache *cache, uint64_t upto);
/* Flags the timers that were set at offsets up to `watermark` as indexed, and evicts them, since
 * they can be read from the store. A timer stays cached if it is in flight or has failed. It also
 * stays if it is due by the time `keep_ms` and its queue has at most `most` timers. */
void ac_timer_cache_evict(
	struct ac_timer_cache *cache, uint64_t watermark, uint64_t keep_ms, uint32_t most);
/* Removes the timer from the cache. Frees it unless a firing still uses it. */
void ac_timer_cache_remove(struct ac_timer_cache *cache, struct ac_timer *timer);

static inline struct ac_timer *ac_queue_first(const struct ac_queue *queue)
{
	return queue->count > 0 ? queue->heap[0] : NULL;
}
/* Takes the queue's first timer, marks it as in flight, and returns it. */
struct ac_timer *ac_timer_cache_take(struct ac_timer_cache *cache, struct ac_queue *queue);
/* Puts a timer that was in flight back into its queue, to be tried at `at_ms`. */
void ac_timer_cache_return(struct ac_timer *timer, uint64_t at_ms);
/* Ends all retry backoffs of the queue if one of them would last longer than the maximum backoff.
 * That happens when the cluster's clock, which measures them, is set back. No timer fires before
 * its original due time. */
void ac_queue_limit_backoffs(struct ac_queue *queue, uint64_t time_ms);

#endif
