/*
 * path_breakers.h - the URLs of a destination as a tree of prefixes, each with a circuit breaker, so that a
 * failure holds back only the URLs that it is about.
 *
 *   ""  --  "/hooks/"  --  "/hooks/send?"  --  "/hooks/send?to=7" (exact)
 *
 * A failure to connect counts at the root, which stands for the whole destination. Any other
 * failure counts at its exact URL. It also counts at a prefix, once for each child, if nothing
 * below that prefix has responded within a minute: that catches URLs which contain an id and are
 * used once. A child that several effects share is left to its own breaker.
 *
 * Threads: one. The caller gives the time.
 * Limits:  of the paths without a task, 4,096 sound and 4,096 failing ones are remembered.
 */
#ifndef CMD_TROUPED_EFFECTS_PATH_BREAKERS_H
#define CMD_TROUPED_EFFECTS_PATH_BREAKERS_H

#include <sys/queue.h>

#include "cmd/trouped/effects/breaker.h"
#include "runtime/base/bytes.h"

#define TD_PATHS_BUCKETS 4096u

struct td_path {
	struct td_path *parent; /* NULL: the root */
	const char *text;
	bool exact;
	struct td_breaker breaker;
	bool stalled;                     /* requests hang here; set through td_path_stall */
	uint32_t tasks;                   /* that wait or are in flight, here and below */
	uint32_t in_flight;               /* here and below */
	uint32_t open;                    /* of a root: open breakers in its tree */
	uint64_t response_ms, latency_ms; /* of the last sound response; 0: there was none */
	uint64_t progress_ms;             /* since then requests are in flight without a response */
	LIST_ENTRY(td_path) restricted;

	/* The caller's. */
	uint32_t shard, counted;

	/* Private. */
	uint64_t hash;
	LIST_HEAD(, td_path) children;
	LIST_ENTRY(td_path) sibling, bucket;
	struct td_idle_paths *idle_in;
	TAILQ_ENTRY(td_path) idle;
	uint32_t epoch, blamed_epoch; /* parent->epoch + 1: the parent has counted its failure */
	bool shared, unreachable, listed, listed_open;
};

struct td_idle_paths {
	TAILQ_HEAD(, td_path) list;
	uint32_t count;
};

/* The trees of all destinations. */
struct td_paths {
	LIST_HEAD(, td_path) restricted; /* those that are stalled or have an open breaker */
	LIST_HEAD(, td_path) buckets[TD_PATHS_BUCKETS];
	struct td_idle_paths healthy, failing;
};

void td_paths_init(struct td_paths *paths);
/* A root is the caller's memory. done frees the tree, which must have no tasks. */
void td_path_root_init(struct td_path *root);
void td_path_root_done(struct td_paths *paths, struct td_path *root);
struct td_path *td_path_root_of(struct td_path *path);

/* Returns the longest known path that covers `text`, a URL's path and query. */
struct td_path *td_path_find(struct td_paths *paths, struct td_path *root, struct rt_bytes text);
/* Returns the exact path for a new task. first_attempt: the effect has not failed before. */
struct td_path *td_path_acquire(
	struct td_paths *paths, struct td_path *root, struct rt_bytes text, bool first_attempt);
void td_path_release(struct td_paths *paths, struct td_path *path);

/* These look at a path and all its prefixes. */
bool td_path_is_open(const struct td_path *path);
bool td_path_is_stalled(const struct td_path *path);
bool td_path_admits(const struct td_path *path, uint64_t now_ms);
/* `request` only tells one request from another. */
void td_path_begin(struct td_path *path, const void *request, uint64_t now_ms);
void td_path_end(struct td_paths *paths, struct td_path *path, const void *request,
	enum td_outcome outcome, uint64_t began_ms, uint64_t now_ms);

/* Closes the breakers below a root that have had nothing to probe with for a quarter of an hour. */
void td_path_root_expire(struct td_paths *paths, const struct td_path *root, uint64_t now_ms);
/* The path admits no request until one gets a response or all have ended. */
void td_path_stall(struct td_paths *paths, struct td_path *path);

#endif
