/*
 * feed_parts.h - private declarations for the parts of a feed read that other nodes serve for this
 * node (feed_parts.c), and that this node serves for others (feed_serve.c).
 *
 * A *part* is a ReadFeed for those shards of a request that one other node holds. It travels as a
 * frame of its own on the CALL lane. That node selects the events, and its page is merged into the
 * request's page. If a request ends before its parts, the parts are kept for a while, and the same
 * reader's next request adopts them if it has the same position. So a waiting reader has only one
 * long poll in flight at each node, even if another node responds first.
 *
 * Threads: shard thread 0.
 * Limits:  SH_PARTS_MAX parts at a time. Pages that no request has adopted take at most
 *          SH_PARTS_BYTES in total.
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

/* The state of a request for shards that this node lacks. The arrays have one bit for each
 * shard. */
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
/* Initialises `reader` and `parts` of a new request->remote. */
void sh_parts_begin(struct sh_feed_request *request);
/* Asks the node for these shards; it may wait for events for so long. */
void sh_parts_ask(
	struct sh_feed_request *request, uint64_t node, const uint64_t *shards, uint32_t wait_ms);
/* Takes over the parts that an earlier request of the same reader left. */
void sh_parts_adopt(struct sh_feed_request *request);
/* Some parts were asked for the events of this moment, and have not come. */
bool sh_parts_pending(const struct sh_feed_request *request);
/* Returns true if a part of the request has arrived with events. */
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
