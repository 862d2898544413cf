/*
 * feed_source.h - pages of the feed for one runner.
 *
 * One long poll is under way, and its answer is kept until it is taken. Beside it there may be one
 * question that does not wait. The poll goes on meanwhile: if it were given up, the client library
 * would keep its place until it ends.
 *
 * Positions go with the marks of their histories, and come with them. A node that is older than
 * marks is asked again without them.
 *
 * Threads:  ask, drop and take_code with the owner's lock held, on the owner's thread; answers come
 *           on threads of the client library, which take the lock and signal the bell.
 * Memory:   at most one answer of each is kept. That of a poll that was dropped is freed.
 * Blocking: open and close (waits for callbacks), and the questions at the end of this file.
 */
#ifndef ACTORS_PROJECTION_FEED_SOURCE_H
#define ACTORS_PROJECTION_FEED_SOURCE_H

#include <troupe/client.h>
#include <uv.h>

#include "actors/projection/page.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define AC_PROJECTION_ID_MAX 40u

struct ac_projection_source;

enum ac_projection_lane {
	AC_PROJECTION_POLL,
	AC_PROJECTION_PEEK,
	AC_PROJECTION_LANES
};

/* lock and bell are the owner's: the bell is signalled when an answer is there. */
RT_NODISCARD rt_err ac_projection_source_open(const char *url, uv_mutex_t *lock, uv_cond_t *wakeup,
	struct ac_projection_source **out, struct rt_errinfo *info);
void ac_projection_source_close(struct ac_projection_source *source); /* without the lock */
struct troupe_client *ac_projection_source_client(const struct ac_projection_source *source);

struct ac_projection_feed_request {
	const uint64_t *position; /* NULL: the end */
	const uint32_t *marks;    /* of the position; NULL: not known, or of no interest */
	uint32_t shard_count;
	const bool *shards;       /* those that are wanted; NULL: all */
	const char *type, *tag;   /* NULL: all */
	const char *const *types; /* likewise, several; ends with NULL */
	uint32_t limit, wait_ms, max_bytes;
	uint32_t timeout_ms; /* of a blocking read, beyond wait_ms; 0: 5,000 */
};
/* With the lock. Drops the one before it. */
void ac_projection_source_request(struct ac_projection_source *source, enum ac_projection_lane lane,
	const struct ac_projection_feed_request *ask);
void ac_projection_source_drop(struct ac_projection_source *source); /* both lanes */
/* Is a poll under way, or an answer there? */
bool ac_projection_source_busy(
	const struct ac_projection_source *source, enum ac_projection_lane lane);
bool ac_projection_source_answered(
	const struct ac_projection_source *source, enum ac_projection_lane lane);
/* The first lane that has an answer. LANES: none has. */
enum ac_projection_lane ac_projection_source_ready(const struct ac_projection_source *source);
/* Throws the answer away, and returns its code. Needs answered. */
int ac_projection_source_take_code(
	struct ac_projection_source *source, enum ac_projection_lane lane);

/* Without the lock; needs answered. Takes the answer as a page of the feed: fills *page, its upto
 * and marks. TROUPE_GONE: the feed does not have what was asked from. error holds the words of
 * other codes. */
int ac_projection_source_take_page(struct ac_projection_source *source,
	enum ac_projection_lane lane, uint32_t shard_count, struct ac_projection_page *page,
	char error[320]);

/* Without the lock, blocking: reads one page at once. Whatever it returns, *out is to be freed with
 * troupe_answer_free. */
int ac_projection_source_read(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct troupe_answer *out);
/* The same into *page. RT_E_UNAVAILABLE: the feed did not answer; RT_E_NOMEM. RT_E_PROTO: the page
 * cannot be read, which info does not say. */
RT_NODISCARD rt_err ac_projection_source_fetch(struct ac_projection_source *source,
	const struct ac_projection_feed_request *ask, struct ac_projection_page *page,
	struct rt_errinfo *info);
/* What "end" means now: offsets[shard_count]. */
RT_NODISCARD rt_err ac_projection_source_end(struct ac_projection_source *source,
	uint32_t shard_count, uint64_t *offsets, struct rt_errinfo *info);
/* The same, malloc'd. NULL: the feed cannot be asked, or shard_count is 0. */
uint64_t *ac_projection_source_head(
	struct ac_projection_source *source, uint32_t shard_count, struct rt_errinfo *info);
/* The id of the cluster; "" if its nodes are too old to tell. */
RT_NODISCARD rt_err ac_projection_source_cluster(struct ac_projection_source *source,
	char out[AC_PROJECTION_ID_MAX], struct rt_errinfo *info);
/* How many shards the cluster has. */
RT_NODISCARD rt_err ac_projection_source_shards(
	struct ac_projection_source *source, uint32_t *out, struct rt_errinfo *info);

#endif
