/*
 * cache.h - the timers of a shard that are in memory: by name, by age, and in their queues by time.
 *
 * Every timer that is set is here, or on disk at or behind the `front` or `again` of its queue. One
 * that is here is never older than its row, so a row counts only if its name is not here. To keep
 * that true a young one, whose record may lack its rows, stays even if it only clears a name; and
 * none grows old while the disk is read.
 *
 *   OPEN --committed--> WAITS <--> AWAY        REPLACED: away, and no longer here
 *       \--committed--> RESTS: cleared, paused or parked; here while it is young
 *
 * Threads: one.
 */
#ifndef ACTORS_TIMERS_CACHE_H
#define ACTORS_TIMERS_CACHE_H

#include <sys/queue.h>

#include "actors/contract/call.h"
#include "persistence/timer_rows.h"

#define AC_BACKOFF_MAX_MS 10000u /* between two attempts to fire a timer */

#define AC_NOWHERE ((struct ps_due){UINT64_MAX, UINT64_MAX})

/* Queues that are no destination; that of entities' timers has no name. */
#define AC_QUEUE_SCHEDULES "$schedule"
#define AC_QUEUE_PAUSED    "$paused"
#define AC_QUEUE_PARKED    "$parked"

enum ac_queue_kind {
	AC_OF_TIMERS,
	AC_OF_SCHEDULES,
	AC_OF_EFFECTS,
	AC_OF_INACTIVE /* nothing comes of their times; so is a queue of a later release */
};
enum ac_queue_kind ac_queue_kind_of(struct rt_bytes name);

struct ac_queue {
	TAILQ_ENTRY(ac_queue) place;
	enum ac_queue_kind kind;
	struct ac_timer **heap; /* those that wait, by at_ms */
	uint32_t count, cap;
	uint32_t in_flight, of_sender; /* of_taker: leases.c counts there */
	struct ps_due front;           /* no row before it is unread */
	struct ps_due again;           /* none before it has failed and left memory, */
	uint64_t again_ms;             /* and from then on they are read again */
	uint64_t retry_ms;             /* no retry in the heap is later */
	uint32_t backoff_ms;           /* for so long they were left alone the last time */
	/* For effects, set by skips.c. */
	uint64_t skipped_until_ms; /* no page is read before this time */
	uint64_t skips_hash;       /* of the skips for which effects were passed over */
	uint64_t rescanned_ms;     /* when a change of the skips last caused a new read */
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
	struct ac_timer *next;        /* of its bucket, or of rows that were read */
	TAILQ_ENTRY(ac_timer) age;    /* while it is young */
	LIST_ENTRY(ac_timer) leased;  /* an effect that is away */
	struct ac_queue *queue;       /* WAITS, AWAY */
	struct ac_firing *firing;     /* away, and no effect: whose it is once it is replaced */
	char *error;                  /* why its command failed; NULL: it has not */
	struct ps_due due;            /* ms 0: it clears the name */
	uint64_t hash, at_ms, sender; /* at_ms: when it is tried, or its taker's time is over */
	uint32_t index, failures;     /* index: in the heap */
	enum ac_timer_state state;
	bool unindexed;
	struct rt_bytes pid, name, packed;
	uint8_t bytes[];
};

struct ac_timer_cache {
	struct ac_timer **buckets;
	uint32_t mask, count, failing;
	TAILQ_HEAD(, ac_timer) unindexed; /* by ticket */
	struct ac_timer *open;            /* the first of them that is not committed */
	TAILQ_HEAD(, ac_queue) queues;
	LIST_HEAD(, ac_timer) leased;
};

/* A copy of the row, in nothing yet; for free(). Any thread. */
struct ac_timer *ac_timer_new(const struct ps_timer_row *row);
/* With its pid. Borrows the timer. */
struct ps_timer ac_timer_decode(const struct ac_timer *timer);

void ac_timer_cache_init(struct ac_timer_cache *cache);
void ac_timer_cache_clear(struct ac_timer_cache *cache);
struct ac_timer *ac_timer_cache_find(
	const struct ac_timer_cache *cache, struct rt_bytes pid, struct rt_bytes name);
struct ac_queue *ac_timer_cache_queue(
	struct ac_timer_cache *cache, struct rt_bytes name); /* made if need be */
/* Frees the queue if nothing is left of it. */
void ac_timer_cache_tidy(struct ac_timer_cache *cache, struct ac_queue *queue);

/* Both take the timer. put: of the newest record; load: of a row that was just read. */
void ac_timer_cache_put(struct ac_timer_cache *cache, struct ac_timer *timer);
void ac_timer_cache_load(
	struct ac_timer_cache *cache, struct ac_queue *queue, struct ac_timer *timer);
void ac_timer_cache_commit(struct ac_timer_cache *cache, uint64_t upto);
/* Those with rows grow old. Of them stay what is due by keep_ms while its queue has no more than
 * `most`, and what is away or has failed. */
void ac_timer_cache_evict(
	struct ac_timer_cache *cache, uint64_t watermark, uint64_t keep_ms, uint32_t most);
/* Out of memory; it is freed, unless a firing has it. */
void ac_timer_cache_remove(struct ac_timer_cache *cache, struct ac_timer *timer);

static inline struct ac_timer *ac_queue_first(const struct ac_queue *queue)
{
	return queue->count > 0 ? queue->heap[0] : NULL;
}
/* The first one is away from now on. */
struct ac_timer *ac_timer_cache_take(struct ac_timer_cache *cache, struct ac_queue *queue);
/* One that was away waits again. */
void ac_timer_cache_return(struct ac_timer *timer, uint64_t at_ms);
/* Backoffs count by the cluster's time, which may be set back. If one would now last longer than any
 * backoff does, all of the queue end. No timer becomes due before its own time. */
void ac_queue_limit_backoffs(struct ac_queue *queue, uint64_t time_ms);

#endif
