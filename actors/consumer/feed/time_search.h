/*
 * time_search.h - finds the feed position of a wall-clock time: in each shard, the position just
 * before the first event with that time or a later one. All events after that position are
 * included, whatever their times. For an imported event, the time of its import is used.
 *
 * The search does no I/O, so that views in the node and the consumer service can share it. The
 * caller reads the page that ac_time_search_next asks for, and passes it to ac_time_search_take. A
 * failed read may be retried.
 *
 * Threads: not thread-safe.
 */
#ifndef ACTORS_CONSUMER_FEED_TIME_SEARCH_H
#define ACTORS_CONSUMER_FEED_TIME_SEARCH_H

#include "actors/consumer/feed/feed_request.h"

#define AC_TIME_SEARCH_END UINT64_MAX /* pass as time_ms to find the end of the feed */

struct ac_time_search;

/* Free the result with free(). */
struct ac_time_search *ac_time_search_new(uint32_t shard_count, uint64_t time_ms);
/* Returns the position once it is found: an offset for each shard, which the search owns. Until
 * then, returns NULL and sets *ask, which points into the search. */
const uint64_t *ac_time_search_next(
	struct ac_time_search *search, struct ac_projection_feed_request *ask);
/* Takes the packed EventPage of the last request. Returns false if the page is malformed. */
bool ac_time_search_take(struct ac_time_search *search, struct rt_bytes page);

#endif
