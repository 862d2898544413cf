/*
 * feed_request.h - describes one read of the feed, and packs it as a ReadFeed message
 * (proto/troupe.proto).
 *
 * Threads: any.
 */
#ifndef ACTORS_CONSUMER_FEED_FEED_REQUEST_H
#define ACTORS_CONSUMER_FEED_FEED_REQUEST_H

#include "proto/shard_offsets.h"

struct ac_projection_feed_request {
	/* The offsets after which to read, one for each shard. NULL means the feed's current
	 * end. */
	const uint64_t *position;
	/* The history marks of `position`, or NULL if they are unknown or not to be checked. */
	const uint32_t *marks;
	uint32_t shard_count;
	/* One flag for each shard, true to read that shard. NULL reads all shards. */
	const bool *shards;
	/* If not NULL, only this shard is read, after this offset. `position` and `shards` must
	 * then be NULL. */
	const struct pr_shard_offset *only;
	/* Read only events of this aggregate type, and with this tag. NULL disables the filter. */
	const char *type, *tag;
	/* Read only events of these aggregate types (a NULL-terminated list). NULL disables the
	 * filter. */
	const char *const *types;
	/* also read the events that announce deletions (`notices`), and erasures or redactions
	 * (`changes`) */
	bool notices, changes;
	bool stale; /* For a blocking read: take the feed's end from the node's own replicas. */
	uint64_t since_ms; /* see ReadFeed.since_ms in proto/troupe.proto */
	uint32_t limit, wait_ms, max_bytes;
	/* The timeout of a blocking read, in addition to wait_ms. 0 means 5,000. */
	uint32_t timeout_ms;
};

/* Returns the packed ReadFeed, which the caller frees with rt_bytes_free. */
struct rt_bytes ac_projection_feed_request_pack(const struct ac_projection_feed_request *ask);

#endif
