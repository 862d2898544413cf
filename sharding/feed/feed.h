/*
 * feed.h - reads events over all shards, in commit order per shard, as a long poll.
 *
 * A request is answered at once if there are events after its position that it wants, else when
 * such an event is committed, else empty when its time is up. The position is one printable token
 * (proto/position.h). If it is not in the history of this store, the request fails with GONE.
 *
 * Each commit is looked at once, however many requests wait: those that want one of its records are
 * found by entity, tag or type. Events that are new and small are answered from memory (tail.h) by
 * the worker; everything else is read and packed by the reader threads.
 *
 * Shards that this node does not hold are read at nodes that do (feed_parts.h), so any node serves
 * a feed over all shards.
 *
 * Threads: worker 0; sh_feed_progressed from any worker.
 * Limits:  a page is at most SH_FEED_BYTES_MAX and one record; the feed reads of one message share
 *          SH_FEED_MESSAGE_BYTES.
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
	struct ac_host *host; /* of worker 0 */
	uint32_t shard_count;
	uint32_t readers; /* threads */
	/* Of each shard: the newest committed offset, and one from which on all committed records
	 * are of one term (history.h). */
	const _Atomic uint64_t *committed, *since;
	struct sh_tails *tails;
	/* To other nodes, for shards that are not here; NULL: a node alone. */
	const struct sh_wire *wire;
	uint64_t instance; /* random, of this process */
	/* On the worker that owns the shard: finds a node that has it (region.h). */
	void (*place)(struct rt_thread *thread, struct sh_location *place);
	_Atomic uint64_t *calls; /* under way on the node: reads for other nodes count too */
};

struct sh_feed *sh_feed_open(const struct sh_feed_options *options);
void sh_feed_free(struct sh_feed *feed);
/* On worker 0. Always answered. */
void sh_feed_call(struct sh_feed *feed, struct ac_call *call);
/* Something was committed. */
void sh_feed_progressed(struct sh_feed *feed);
/* On worker 0: a frame of another node about feeds (outgoing.h); a node cannot be reached. */
void sh_feed_frame(struct sh_feed *feed, uint64_t from, struct rt_bytes frame);
void sh_feed_lost(struct sh_feed *feed, uint64_t node);
/* On worker 0. Answers all requests that wait. */
void sh_feed_stop(struct sh_feed *feed);

struct sh_feed_stats {
	uint64_t waiting; /* now */
	uint64_t reads;   /* calls so far */
	uint64_t spot;    /* pages that the worker read from memory */
	uint64_t threads; /* pages that reader threads read */
	uint64_t woken;   /* waits that a commit ended */
};
void sh_feed_stats(const struct sh_feed *feed, struct sh_feed_stats *out); /* any thread */

#endif
