/*
 * feed_parts.h - parts of feeds that other nodes read for this one (feed_parts.c), and that this
 * one reads for others (feed_serve.c). Only sources of feeds include it.
 *
 * A part is a ReadFeed for those shards of a request that one other node has. It is sent as a frame
 * of its own on the lane of calls. That node chooses the events, and its page goes into the page of
 * the request. When a request ends before its parts, they stay for a while, and the next request of
 * the same reader with the same position takes them over. So a reader that waits has one long poll
 * under way at each node, even when another node answers first.
 *
 * Threads: worker 0.
 * Limits:  SH_PARTS_MAX at a time; pages that no request has taken over have SH_PARTS_BYTES in all.
 */
#ifndef SHARDING_FEED_FEED_PARTS_H
#define SHARDING_FEED_FEED_PARTS_H

#include "runtime/base/budget.h"
#include "sharding/feed/feed_core.h"

#define SH_PARTS_MAX   16384u
#define SH_PARTS_BYTES rt_budget(RT_BUDGET_PAGES)

static inline void sh_bits_remove(uint64_t *bits, uint32_t shard)
{
	bits[shard / 64] &= ~(UINT64_C(1) << shard % 64);
}
static inline void sh_bits_union(uint64_t *bits, const uint64_t *others)
{
	for (uint32_t i = 0; i < SH_BITS; i++) {
		bits[i] |= others[i];
	}
}
static inline void sh_bits_subtract(uint64_t *bits, const uint64_t *others)
{
	for (uint32_t i = 0; i < SH_BITS; i++) {
		bits[i] &= ~others[i];
	}
}
static inline bool sh_bits_overlap(const uint64_t *bits, const uint64_t *others)
{
	uint64_t both = 0;
	for (uint32_t i = 0; i < SH_BITS; i++) {
		both |= bits[i] & others[i];
	}
	return both != 0;
}

/* Of a request that wants shards which are not here. One bit for each shard. */
struct sh_feed_remote {
	Troupe__ReadFeed *in;
	struct rt_bytes reader;      /* malloc'd: what is asked for, without places and time */
	struct sh_feed_part **parts; /* the list of feed->parts that has this reader's */
	uint64_t shards[SH_BITS];    /* to be read at other nodes */
	uint64_t stay[SH_BITS];   /* the position is ahead of the log here, which will get there */
	uint64_t at_end[SH_BITS]; /* the position is the end, wherever that is */
	uint64_t asked[SH_BITS];  /* in a part */
	uint64_t clear[SH_BITS];  /* it is known whether there were events */
	uint64_t more[SH_BITS];   /* and there are more */
	uint64_t placed[SH_BITS]; /* the region was asked for the leader */
	uint64_t until_ms;        /* then it fails if one of the shards was not found */
	bool gathering, resting;  /* its timer runs until parts are late; until it looks again */
	char why[160];            /* a part failed */
};

/* ---- feed_parts.c ---- */
/* Sets reader and parts of request->away, which is new. */
void sh_parts_begin(struct sh_feed_request *request);
/* Asks the node for these shards; it may wait for events for so long. */
void sh_parts_ask(
	struct sh_feed_request *request, uint64_t node, const uint64_t *shards, uint32_t wait_ms);
/* Takes over the parts that an earlier request of the same reader left. */
void sh_parts_adopt(struct sh_feed_request *request);
/* Some parts were asked for the events of this moment, and have not come. */
bool sh_parts_pending(const struct sh_feed_request *request);
/* Some have events. */
bool sh_parts_have_events(const struct sh_feed_request *request);
/* Puts the parts that have come into the page, as far as it has room. False: the request has
 * failed. */
bool sh_parts_take(struct sh_feed_request *request, struct ac_page *page);
/* The request ends. */
void sh_parts_leave(struct sh_feed_request *request);
void sh_parts_answered(struct sh_feed *feed, uint64_t from, struct rt_bytes answers);
void sh_parts_tick(struct rt_thread *thread, struct rt_timer *timer);
void sh_parts_free(struct sh_feed *feed);

/* ---- feed_serve.c ---- */
void sh_feed_serve(struct sh_feed *feed, uint64_t from, struct rt_bytes batch);

#endif
