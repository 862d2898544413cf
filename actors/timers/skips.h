/*
 * skips.h - the destinations and URLs for which a sending node currently wants no effects
 * (Take.skips in proto/timers.proto), for example because a circuit breaker is open.
 *
 * A queue that every waiting node skips is evicted from memory and is not read. Effects for a
 * skipped URL are passed over, so that later effects in the queue are still sent; they are read
 * again when the skips change. Neither case writes a record.
 *
 * Threads: the shard's thread.
 */
#ifndef ACTORS_TIMERS_SKIPS_H
#define ACTORS_TIMERS_SKIPS_H

#include "actors/timers/cache.h"
#include "proto/timers.pb-c.h"

struct ac_skip {
	struct rt_bytes destination, path;
	bool exact, breaker_open;
};

/* The URL prefixes whose effects a sending node does not want to lease for now ("skips"), sorted by
 * destination and then by path. */
struct ac_skips {
	struct ac_skip *items;
	size_t count;
};

/* Copies the list of unwanted URLs from a sending node's poll (Take) into one allocation;
 * free(result.items) releases it. */
struct ac_skips ac_skips_copy(const Troupe__Timers__Take *take);
/* Returns those skips in `all` that apply to the queue's destination. A skip is a destination or
 * URL for which a sending node currently wants no effects. The result borrows `all`. */
struct ac_skips ac_skips_of(struct ac_skips all, const struct ac_queue *queue);

/* A skip names effects that a sender does not want now. These return true if `skips`, a result of
 * ac_skips_of, covers the whole queue, or this effect. */
bool ac_skips_cover_queue(struct ac_skips skips);
bool ac_skips_cover_effect(struct ac_skips skips, const struct ac_timer *effect);
/* Passes over the effects at the front of the queue whose URLs the sending node currently refuses
 * (`skips`), as when a circuit breaker is open. Returns true if the queue's first effect may be
 * leased now. */
bool ac_skips_advance(struct ac_skips skips, struct ac_timer_cache *cache, struct ac_queue *queue,
	uint64_t time_ms);
/* If the list of unwanted URLs has changed since effects were passed over, schedules a new read of
 * the effects. */
void ac_skips_review(struct ac_skips skips, struct ac_queue *queue, uint64_t time_ms);
/* Evicts a queue's effects from memory, until the time at which the queue's first effect expires.
 * No scan of the shard's timers may be in flight. */
void ac_skips_unload(struct ac_timer_cache *cache, struct ac_queue *queue, uint64_t time_ms);

#endif
