/*
 * url_circuit_breakers.h - a tree of the URL prefixes of each destination, with a circuit breaker
 * at each prefix, so that a failure holds back only the URLs that it concerns.
 *
 *   ""  --  "/hooks/"  --  "/hooks/send?"  --  "/hooks/send?to=7" (exact)
 *
 * A failure to connect counts at the root, which stands for the whole destination. Any other
 * failure counts at its exact URL. It also counts at a prefix, once for each child, if nothing
 * below that prefix has responded within a minute; this catches URLs that contain an id and are
 * used only once. The failures of a child that several effects share do not open its parent's
 * breaker.
 *
 * Threads:  one. The caller passes the time.
 * Limits:   of the paths that have no task, 4,096 healthy and 4,096 failing ones are remembered.
 */
#ifndef CMD_TROUPED_EFFECTS_URL_CIRCUIT_BREAKERS_H
#define CMD_TROUPED_EFFECTS_URL_CIRCUIT_BREAKERS_H

#include <stdint.h>
#include <sys/queue.h>

#include "runtime/base/bytes.h"

#define TD_PATHS_BUCKETS        4096u
#define TD_BREAKER_FAILURES     5u
#define TD_BREAKER_PAUSE_MS     1000u
#define TD_BREAKER_PAUSE_MAX_MS 30000u

enum td_outcome {
	TD_OUTCOME_NOT_SENT, /* no request was sent */
	TD_OUTCOME_HEALTHY,
	/* Connected, but got no response, or a status that signals overload. */
	TD_OUTCOME_UNHEALTHY,
	TD_OUTCOME_UNREACHABLE /* could not connect */
};

/* A circuit breaker decides whether a request may start, from how the last requests ended. A zeroed
 * breaker is closed.
 *
 *   closed --TD_BREAKER_FAILURES in a row--> open --backoff--> one probe --fails--> longer backoff
 *      ^                                                           |
 *      +--------------------------- a response --------------------+
 */
struct td_breaker {
	uint32_t failures;
	uint32_t pause_ms; /* the current backoff; 0 if the breaker is closed */
	uint64_t probe_ms; /* when the backoff ends and a probe may start */
	const void *probe; /* the probe request; NULL if none is in flight */
};

static inline bool td_breaker_is_open(const struct td_breaker *breaker)
{
	return breaker->pause_ms != 0;
}

struct td_path {
	struct td_path *parent; /* NULL for the root */
	const char *text;
	bool exact;
	struct td_breaker breaker;
	bool stalled;       /* requests to this path hang; set by td_path_stall */
	uint32_t tasks;     /* tasks that wait or are in flight, at this path and below */
	uint32_t in_flight; /* requests in flight at this path and below */
	/* only in the root of a tree of URL paths: the number of open circuit breakers in that
	 * tree */
	uint32_t open;
	/* Time and latency of the last healthy response; 0 if there was none. */
	uint64_t response_ms, latency_ms;
	uint64_t progress_ms; /* since this time, requests have been in flight without a response */
	LIST_ENTRY(td_path) restricted;

	/* For the caller's use: the shard of the path's last effect, and a scratch counter. */
	uint32_t shard, counted;

	/* The fields below are private to url_circuit_breakers.c. */
	uint64_t hash;
	LIST_HEAD(, td_path) children;
	LIST_ENTRY(td_path) sibling, bucket;
	struct td_idle_paths *idle_in;
	TAILQ_ENTRY(td_path) idle;
	/* `epoch` grows whenever this path's breaker closes. When the parent's breaker counts a
	 * failure of this path, blamed_epoch is set to parent->epoch + 1, so that the path counts
	 * only once in each epoch of the parent. */
	uint32_t epoch, blamed_epoch;
	bool shared, unreachable, listed, listed_open;
};

struct td_idle_paths {
	TAILQ_HEAD(, td_path) list;
	uint32_t count;
};

/* The path trees of all destinations. */
struct td_paths {
	/* the URL paths at which requests hang, or whose circuit breaker is open */
	LIST_HEAD(, td_path) restricted;
	LIST_HEAD(, td_path) buckets[TD_PATHS_BUCKETS];
	struct td_idle_paths healthy, failing;
};

void td_paths_init(struct td_paths *paths);
/* Initializes, in the caller's memory, the root of one destination's tree of URL paths.
 * td_path_root_done frees the tree, in which no effect may be waiting or in flight. */
void td_path_root_init(struct td_path *root);
void td_path_root_done(struct td_paths *paths, struct td_path *root);
struct td_path *td_path_root_of(struct td_path *path);

/* Returns the tree node of the longest known prefix of `text`, which is a URL's path and query. */
struct td_path *td_path_find(struct td_paths *paths, struct td_path *root, struct rt_bytes text);
/* Returns the tree node for exactly `text`, the URL path and query of a new task, and creates the
 * node if needed. first_attempt is true if the effect has not failed before. */
struct td_path *td_path_acquire(
	struct td_paths *paths, struct td_path *root, struct rt_bytes text, bool first_attempt);
void td_path_release(struct td_paths *paths, struct td_path *path);

/* These three functions check the path and all of its prefixes. */
bool td_path_is_open(const struct td_path *path);
bool td_path_is_stalled(const struct td_path *path);
bool td_path_admits(const struct td_path *path, uint64_t now_ms);
/* Records that a request to the URL path starts. The request becomes the probe of each open circuit
 * breaker of the path or its prefixes. `request` serves only as an identity. Call td_path_end for
 * every request that was started. */
void td_path_begin(struct td_path *path, const void *request, uint64_t now_ms);
void td_path_end(struct td_paths *paths, struct td_path *path, const void *request,
	enum td_outcome outcome, uint64_t began_ms, uint64_t now_ms);

/* Closes each open circuit breaker, among the URL paths below `root`, that has had no effect to
 * send as a probe request for 15 minutes. */
void td_path_root_expire(struct td_paths *paths, const struct td_path *root, uint64_t now_ms);
/* Marks the URL path as stalled: no new request to it may start until a request in flight gets a
 * response, or all requests in flight have ended. */
void td_path_stall(struct td_paths *paths, struct td_path *path);

#endif
