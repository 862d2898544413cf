/*
 * feed.h - serves the feed: long-poll reads of the events of all shards, in commit order within
 * each shard.
 *
 * A request gets its response at once if there are matching events after its position. Otherwise it
 * waits until such an event is committed, or gets an empty page at its timeout. A *position* is an
 * offset for each shard, encoded as one printable token (proto/position.h). If the position is not
 * in this store's history, the request fails with GONE.
 *
 * Each commit is examined once, however many requests wait, because waiting requests are indexed by
 * entity, tag or type. The shard thread serves small pages of new events from memory (tail.h).
 * Reader threads read and encode all other pages.
 *
 * Shards that this node does not hold are read at nodes that do (feed_parts.h), so any node serves
 * a feed over all shards. Clients take a page without `more` for the end. So where the local replica
 * is catching up, a request that does not wait continues at the leader, if one is found in time.
 * Without a leader the request gets what the replica has, and its last page is marked `stale`.
 *
 * Threads: shard thread 0. Any shard thread may call sh_feed_progressed.
 * Limits:  a page holds at most SH_FEED_BYTES_MAX plus one record. The feed reads in one client
 *          message share SH_FEED_MESSAGE_BYTES.
 */
#ifndef SHARDING_FEED_FEED_H
#define SHARDING_FEED_FEED_H

#include <stdatomic.h>

#include "actors/entity/shard.h"
#include "sharding/region/tail.h"

#define SH_FEED_BYTES         (512u * 1024u)
#define SH_FEED_BYTES_MAX     (4u * 1024u * 1024u)
#define SH_FEED_BYTES_MIN     (16u * 1024u)
#define SH_FEED_MESSAGE_BYTES (24u * 1024u * 1024u)

struct sh_feed;
struct sh_location;

struct sh_feed_options {
	/* the state that the shards of shard thread 0 share; the feed runs on that thread */
	struct ac_host *host;
	uint32_t shard_count;
	uint32_t readers; /* number of reader threads */
	/* Arrays indexed by shard: the newest committed offset, and an offset from which all
	 * committed records have the same term (history.h). */
	const _Atomic uint64_t *committed, *since;
	const _Atomic uint8_t *freshness; /* as in struct sh_region_options */
	struct sh_tails *tails;
	/* Sends frames to other nodes, to read the shards that this node lacks. NULL for a
	 * standalone node. */
	const struct sh_wire *wire;
	uint64_t instance; /* random id of this process */
	/* Finds a node that holds a shard (sh_region_locate). Called on the shard thread that owns
	 * the shard. */
	void (*place)(struct rt_thread *thread, struct sh_location *place);
	/* Counts the calls in flight on the node; feed reads for other nodes are added to it. */
	_Atomic uint64_t *calls;
};

struct sh_feed *sh_feed_open(const struct sh_feed_options *options);
void sh_feed_free(struct sh_feed *feed);
/* Handles a feed read, on shard thread 0. The call always gets a response. */
void sh_feed_call(struct sh_feed *feed, struct ac_call *call);
/* Tells the feed that records were committed, so that it wakes the requests that wait for them. */
void sh_feed_progressed(struct sh_feed *feed);
/* sh_feed_frame handles a feed request or page from another node (outgoing.h). sh_feed_lost fails
 * the reads in flight at a node that became unreachable. Call both on shard thread 0. */
void sh_feed_frame(struct sh_feed *feed, uint64_t from, struct rt_bytes frame);
void sh_feed_lost(struct sh_feed *feed, uint64_t node);
/* Stops the feed, and responds to all waiting requests. Call it on shard thread 0. */
void sh_feed_stop(struct sh_feed *feed);

struct sh_feed_stats {
	uint64_t waiting; /* requests that are waiting for events now */
	uint64_t reads;   /* feed reads received so far */
	uint64_t spot;    /* pages that the shard thread read directly from memory */
	uint64_t threads; /* pages that were read on a reader thread */
	uint64_t woken;   /* long polls that were woken by a commit */
};
/* Any thread may call this function. */
void sh_feed_stats(const struct sh_feed *feed, struct sh_feed_stats *out);

#endif
