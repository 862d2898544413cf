/*
 * feed_source.h - reads pages of the feed from the nodes, for one runner or read model.
 *
 * The source has two *lanes*, each for one request at a time. The POLL lane has a long poll in
 * flight, whose response is kept until the owner takes it. The PEEK lane is for a request that does
 * not wait for events. The poll continues meanwhile, because even an abandoned poll would count as
 * in flight in the client library until it ends.
 *
 * Requests and responses carry positions with their marks, which identify the history of each shard
 * (proto/position.h). If a node is too old to know marks, the request is repeated without them.
 *
 * Threads:  call request, drop and take_code on the owner's thread with the owner's lock held.
 *           Responses arrive on threads of the client library, which take that lock and signal
 *           `wakeup`.
 * Memory:   each lane keeps at most one response. The response to a dropped request is freed.
 * Blocking: open, close (which waits for callbacks), and the reads at the end of this file.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_FEED_SOURCE_H
#define ACTORS_CONSUMER_PROJECTION_FEED_SOURCE_H

#include <troupe/client.h>
#include <uv.h>

#include "actors/catalog/registry.h"
#include "actors/consumer/feed/feed_request.h"
#include "actors/consumer/feed/page.h"
#include "runtime/base/err.h"

#define AC_PROJECTION_ID_MAX 40u

struct ac_projection_source;

enum ac_projection_lane {
	AC_PROJECTION_POLL,
	AC_PROJECTION_PEEK,
	AC_PROJECTION_LANES
};

/* Opens a client for the nodes at `url`. `lock` and `wakeup` belong to the owner; `wakeup` is
 * signalled when a response has arrived. Both may be NULL if the source only makes blocking
 * reads. */
rt_err ac_projection_source_open(const char *url, uv_mutex_t *lock, uv_cond_t *wakeup,
	struct ac_projection_source **out, struct rt_errinfo *info);
/* Closes the client and frees the source. Call it without the owner's lock. */
void ac_projection_source_close(struct ac_projection_source *source);
struct troupe_client *ac_projection_source_client(const struct ac_projection_source *source);

/* Sends a feed request in one of the source's two lanes, POLL (long polls) or PEEK (reads that do
 * not wait). A lane holds one request, so its previous request or response is dropped. The caller
 * holds the lock that was passed to ac_projection_source_open. */
void ac_projection_source_request(struct ac_projection_source *source, enum ac_projection_lane lane,
	const struct ac_projection_feed_request *ask);
/* Drops the requests and responses of both the long poll and the non-waiting read (the two lanes).
 * The caller holds the owner's lock. */
void ac_projection_source_drop(struct ac_projection_source *source);
/* Returns true if the lane, the source's channel for one kind of feed request (POLL or PEEK), has a
 * request in flight or a response that has not been taken. */
bool ac_projection_source_busy(
	const struct ac_projection_source *source, enum ac_projection_lane lane);
bool ac_projection_source_answered(
	const struct ac_projection_source *source, enum ac_projection_lane lane);
/* Returns which of the two feed requests, the long poll (POLL) or the non-waiting read (PEEK), has
 * a response; the first if both have. Returns AC_PROJECTION_LANES if neither has. */
enum ac_projection_lane ac_projection_source_ready(const struct ac_projection_source *source);
/* Discards the lane's response and returns its client code (TROUPE_OK or an error). The lane must
 * have a response. */
int ac_projection_source_take_code(
	struct ac_projection_source *source, enum ac_projection_lane lane);

/* Moves the response to the request in `lane` (POLL or PEEK) into *page, including the position at
 * which the page ends (page->upto and page->marks). That response must have arrived, and the caller
 * must not hold the lock. Returns a client code: TROUPE_OK, TROUPE_GONE if the requested position
 * is not in the feed's history, or another error, which `error` describes. May block to bring the
 * registry's catalog up to date. */
int ac_projection_source_take_page(struct ac_projection_source *source,
	const struct ac_registry *registry, enum ac_projection_lane lane, uint32_t shard_count,
	struct ac_projection_page *page, char error[320]);

/* Reads one page, blocking, and returns a client code. Call it without the lock. Free *out with
 * troupe_answer_free whatever the result is. */
int ac_projection_source_read(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct troupe_answer *out);
/* Reads one page into *page, blocking. Returns RT_E_UNAVAILABLE if the feed did not respond with a
 * page, RT_E_NOMEM, or RT_E_PROTO if the page is malformed. */
rt_err ac_projection_source_fetch(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct ac_projection_page *page,
	struct rt_errinfo *info);
/* Asks the feed whether the request's position is part of the feed's history, rather than from
 * another cluster or from before a restore, and stores the result in *out. Returns RT_E_UNAVAILABLE
 * if the feed cannot tell now. Blocks. */
rt_err ac_projection_source_has(struct ac_projection_source *source,
	const struct ac_projection_feed_request *position, bool *out, struct rt_errinfo *info);
/* Sends the feed request `ask`, blocks until the page arrives, and parses the position at which
 * that page ends into `offsets` and `marks`. `marks` may be NULL. */
rt_err ac_projection_source_position(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, uint64_t *offsets, uint32_t *marks,
	struct rt_errinfo *info);
/* Fetches the position of the feed's current end into offsets[0..shard_count). It is the end of the
 * node's own replicas, so that a status needs no leader. Blocks. */
rt_err ac_projection_source_end(struct ac_projection_source *source, uint32_t shard_count,
	uint64_t *offsets, struct rt_errinfo *info);
/* Returns the position of the feed's current end as a malloc'd array of offsets. Returns NULL if
 * the feed cannot be reached or shard_count is 0. Blocks. */
uint64_t *ac_projection_source_head(
	struct ac_projection_source *source, uint32_t shard_count, struct rt_errinfo *info);
/* Fetches the cluster's id into `out`; it is "" if the node is too old to report one. Blocks. */
rt_err ac_projection_source_cluster(struct ac_projection_source *source,
	char out[AC_PROJECTION_ID_MAX], struct rt_errinfo *info);
/* Fetches the cluster's number of shards into *out. Blocks. */
rt_err ac_projection_source_shards(
	struct ac_projection_source *source, uint32_t *out, struct rt_errinfo *info);

#endif
