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
	/* Identifies the client that is reading the feed across its requests: the encoded request
	 * without position, shards and timeout; malloc'd. */
	struct rt_bytes reader;
	/* the bucket of the hash table feed->parts that holds this reader's reads at other nodes */
	struct sh_feed_part **parts;
	uint64_t shards[SH_BITS]; /* the shards that must be read from other nodes */
	/* The request reads the local log instead of asking another node, although that log ends
	 * before the position, or is behind. */
	uint64_t stay[SH_BITS];
	/* the request starts at the shard's end, whose offset is not known yet */
	uint64_t at_end[SH_BITS];
	uint64_t asked[SH_BITS];  /* a read of the shard has already been sent to another node */
	uint64_t clear[SH_BITS];  /* another node has told whether the shard has new events */
	uint64_t more[SH_BITS];   /* the shard has more events */
	uint64_t stale[SH_BITS];  /* another node's page with the shard was marked `stale` */
	uint64_t placed[SH_BITS]; /* the shard's region has been asked which node leads the shard */
	/* the request fails at this time if, for some shard, no node that has it has been found */
	uint64_t until_ms;
	/* What the request's timer is running for: the timeout for parts in flight (gathering), or
	 * the pause before the next attempt (resting). */
	bool gathering, resting;
	char why[160]; /* the error of the last read at another node (part) that failed */
};

/* Returns true while the position "end" lacks the offset of a remote shard. The request then takes no
 * events, because the position of their page would lead to that shard's beginning. */
static inline bool sh_feed_lacks_an_end(const struct sh_feed_remote *remote)
{
	return sh_bits_overlap(remote->at_end, remote->shards);
}

/* ---- feed_parts.c ---- */
/* Initialises two fields of a new request->remote: `reader`, which identifies the requests of the
 * same reader, and `parts`. */
void sh_parts_begin(struct sh_feed_request *request);
/* Sends `node` a part: a read of the feed of these shards only. That node may wait up to wait_ms
 * for events. */
void sh_parts_ask(
	struct sh_feed_request *request, uint64_t node, const uint64_t *shards, uint32_t wait_ms);
/* Takes over the parts (reads at other nodes) that the same reader's previous request left behind
 * when it ended. */
void sh_parts_adopt(struct sh_feed_request *request);
/* Returns true if the request still awaits the response to one of its parts (reads at other nodes),
 * not counting long polls. */
bool sh_parts_pending(const struct sh_feed_request *request);
/* Returns true if a part of the request has arrived with events. */
bool sh_parts_have_events(const struct sh_feed_request *request);
/* Adds the events that other nodes have returned for the request (its parts) to the page, as far as
 * they fit. Returns false if the request has failed. */
bool sh_parts_take(struct sh_feed_request *request, struct ac_page *page);
/* Detaches the parts (reads at other nodes) of a feed request that is ending, so that the same
 * reader's next request can take them over. */
void sh_parts_leave(struct sh_feed_request *request);
void sh_parts_answered(struct sh_feed *feed, uint64_t from, struct rt_bytes answers);
void sh_parts_tick(struct rt_thread *thread, struct rt_timer *timer);
void sh_parts_free(struct sh_feed *feed);

/* ---- feed_serve.c ---- */
void sh_feed_serve(struct sh_feed *feed, uint64_t from, struct rt_bytes batch);

#endif
