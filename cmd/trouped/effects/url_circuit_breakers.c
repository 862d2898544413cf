/* url_circuit_breakers.c - maintains the tree of URL prefixes, and decides which circuit breakers a
 * failure counts against. */
#include "cmd/trouped/effects/url_circuit_breakers.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/hash.h"

#define PREFIXES_MAX 5u
#define IDLE_MAX     4096u
/* An open circuit breaker is closed if its URL has no requests this long after a probe was due.
 * This is longer than the backoff between two attempts of an effect. */
#define UNUSED_MS    900000u
#define HEALTHY_MS   60000u /* how long a response keeps the prefixes of its URL healthy */

/* ---- the tree ---- */

void td_paths_init(struct td_paths *paths)
{
	memset(paths, 0, sizeof(*paths));
	TAILQ_INIT(&paths->healthy.list);
	TAILQ_INIT(&paths->failing.list);
}

void td_path_root_init(struct td_path *root)
{
	*root = (struct td_path){.text = "", .hash = rt_hash_mix((uintptr_t)root)};
}

struct td_path *td_path_root_of(struct td_path *path)
{
	while (path->parent != NULL) {
		path = path->parent;
	}
	return path;
}

/* Lists the path in paths->restricted exactly if it is stalled or its circuit breaker is open, and
 * updates the root path's count of open breakers. */
static void path_update_lists(struct td_paths *paths, struct td_path *path)
{
	bool open = td_breaker_is_open(&path->breaker), restricted = open || path->stalled;
	if (open != path->listed_open) {
		struct td_path *root = td_path_root_of(path);
		root->open = open ? root->open + 1 : root->open - 1;
	}
	if (restricted && !path->listed) {
		LIST_INSERT_HEAD(&paths->restricted, path, restricted);
	} else if (!restricted && path->listed) {
		LIST_REMOVE(path, restricted);
	}
	path->listed = restricted;
	path->listed_open = open;
}

static void path_leave_idle(struct td_path *path)
{
	if (path->idle_in != NULL) {
		TAILQ_REMOVE(&path->idle_in->list, path, idle);
		path->idle_in->count--;
		path->idle_in = NULL;
	}
}

/* Adds a node of the tree of URL prefixes to one of the two lists of idle nodes (`failing` or
 * `healthy`), if the node has neither tasks nor children. */
static void path_note_idle(struct td_paths *paths, struct td_path *path)
{
	if (path->parent != NULL && path->tasks == 0 && LIST_EMPTY(&path->children)) {
		path->idle_in = path->breaker.failures > 0 ? &paths->failing : &paths->healthy;
		TAILQ_INSERT_TAIL(&path->idle_in->list, path, idle);
		path->idle_in->count++;
	}
}

/* Frees a node of the tree of URL prefixes. The node must have no children. */
static void path_free(struct td_paths *paths, struct td_path *path)
{
	RT_ASSERT(path->parent != NULL && path->tasks == 0 && !path->stalled);
	path_leave_idle(path);
	path->breaker = (struct td_breaker){0};
	path_update_lists(paths, path);
	LIST_REMOVE(path, sibling);
	LIST_REMOVE(path, bucket);
	path_note_idle(paths, path->parent);
	free(path);
}

void td_path_root_done(struct td_paths *paths, struct td_path *root)
{
	while (!LIST_EMPTY(&root->children)) {
		struct td_path *leaf = root;
		while (!LIST_EMPTY(&leaf->children)) {
			leaf = LIST_FIRST(&leaf->children);
		}
		path_free(paths, leaf);
	}
	root->breaker = (struct td_breaker){0};
	path_update_lists(paths, root);
}

static struct td_path *path_child(struct td_paths *paths, struct td_path *parent,
	struct rt_bytes text, bool exact, bool create)
{
	uint64_t hash = rt_hash_mix(parent->hash + rt_hash(text.data, text.size) + exact);
	struct td_path *path;
	LIST_FOREACH (path, &paths->buckets[hash % TD_PATHS_BUCKETS], bucket) {
		if (path->hash == hash && path->parent == parent && path->exact == exact &&
			rt_bytes_equal(rt_bytes_str(path->text), text)) {
			return path;
		}
	}
	if (!create) {
		return NULL;
	}
	path = RT_MUST(calloc(1, sizeof(*path) + text.size + 1));
	*path = (struct td_path){.parent = parent, .exact = exact, .hash = hash};
	path->text = memcpy(path + 1, text.data, text.size);
	LIST_INSERT_HEAD(&paths->buckets[hash % TD_PATHS_BUCKETS], path, bucket);
	LIST_INSERT_HEAD(&parent->children, path, sibling);
	return path;
}

static struct td_path *path_descend(
	struct td_paths *paths, struct td_path *path, struct rt_bytes text, bool create)
{
	struct td_path *child = path;
	for (size_t i = 1, depth = 0; child != NULL && i < text.size && depth < PREFIXES_MAX; i++) {
		if (text.data[i] == '/' || text.data[i] == '?' || text.data[i] == '&') {
			child = path_child(
				paths, path, rt_bytes_of(text.data, i + 1), false, create);
			path = child != NULL ? child : path;
			depth++;
		}
	}
	child = child != NULL ? path_child(paths, path, text, true, create) : NULL;
	return child != NULL ? child : path;
}

struct td_path *td_path_find(struct td_paths *paths, struct td_path *root, struct rt_bytes text)
{
	return path_descend(paths, root, text, false);
}

static void path_close_breaker(struct td_paths *paths, struct td_path *path)
{
	path->breaker = (struct td_breaker){0};
	path->epoch++;
	path->unreachable = false;
	path_update_lists(paths, path);
}

static bool path_is_blamed(const struct td_path *path)
{
	return path->blamed_epoch == path->parent->epoch + 1;
}

struct td_path *td_path_acquire(
	struct td_paths *paths, struct td_path *root, struct rt_bytes text, bool first_attempt)
{
	struct td_path *exact = path_descend(paths, root, text, true);
	for (struct td_path *path = exact; path != root; path = path->parent) {
		path_leave_idle(path);
		if (path->tasks++ > 0 || (first_attempt && path_is_blamed(path))) {
			path->shared = true;
			if (path_is_blamed(path) && !path->parent->unreachable) {
				path_close_breaker(paths, path->parent);
			}
		}
	}
	root->tasks++;
	return exact;
}

void td_path_release(struct td_paths *paths, struct td_path *path)
{
	RT_ASSERT(path != NULL);
	for (struct td_path *each = path; each != NULL; each = each->parent) {
		each->tasks--;
	}
	path_note_idle(paths, path);
	while (paths->healthy.count > IDLE_MAX || paths->failing.count > IDLE_MAX) {
		struct td_idle_paths *full =
			paths->healthy.count > IDLE_MAX ? &paths->healthy : &paths->failing;
		path_free(paths, TAILQ_FIRST(&full->list));
	}
}

/* ---- requests ---- */

bool td_path_is_open(const struct td_path *path)
{
	while (path != NULL && !td_breaker_is_open(&path->breaker)) {
		path = path->parent;
	}
	return path != NULL;
}

bool td_path_is_stalled(const struct td_path *path)
{
	while (path != NULL && !path->stalled) {
		path = path->parent;
	}
	return path != NULL;
}

static bool breaker_admits(const struct td_breaker *breaker, uint64_t now_ms)
{
	return !td_breaker_is_open(breaker) ||
	       (breaker->probe == NULL && now_ms >= breaker->probe_ms);
}

bool td_path_admits(const struct td_path *path, uint64_t now_ms)
{
	while (path != NULL && !path->stalled && breaker_admits(&path->breaker, now_ms)) {
		path = path->parent;
	}
	return path == NULL;
}

void td_path_begin(struct td_path *path, const void *request, uint64_t now_ms)
{
	for (; path != NULL; path = path->parent) {
		path->progress_ms = path->in_flight++ == 0 ? now_ms : path->progress_ms;
		if (td_breaker_is_open(&path->breaker)) {
			path->breaker.probe = request;
		}
	}
}

/* Records that a request has ended, and whether it counts as a failure. Requests that were
 * in flight when the breaker opened do not lengthen the backoff. */
static void breaker_end(
	struct td_breaker *breaker, const void *request, bool failed, uint64_t now_ms)
{
	bool probe = breaker->probe == request;
	breaker->probe = probe ? NULL : breaker->probe;
	if (failed && !td_breaker_is_open(breaker) && ++breaker->failures >= TD_BREAKER_FAILURES) {
		breaker->pause_ms = TD_BREAKER_PAUSE_MS;
	} else if (failed && probe) {
		breaker->pause_ms = rt_backoff_ms(1, breaker->pause_ms, TD_BREAKER_PAUSE_MAX_MS);
	} else {
		return;
	}
	breaker->probe_ms = now_ms + breaker->pause_ms;
}

/* Returns true if a request that failed after connecting counts against the circuit breaker of
 * `path`. `child` is the next longer prefix of the request's URL, or NULL if `path` is the exact
 * URL. */
static bool path_takes_blame(struct td_path *path, struct td_path *child, uint64_t now_ms)
{
	if (child == NULL) {
		return true;
	}
	bool healthy = path->response_ms != 0 && now_ms - path->response_ms < HEALTHY_MS;
	if (healthy || child->shared || path_is_blamed(child)) {
		return td_breaker_is_open(&path->breaker);
	}
	child->blamed_epoch = path->epoch + 1;
	return true;
}

void td_path_end(struct td_paths *paths, struct td_path *path, const void *request,
	enum td_outcome outcome, uint64_t began_ms, uint64_t now_ms)
{
	for (struct td_path *child = NULL; path != NULL; child = path, path = path->parent) {
		bool unreachable = outcome == TD_OUTCOME_UNREACHABLE && path->parent == NULL;
		if (outcome == TD_OUTCOME_HEALTHY ||
			(outcome == TD_OUTCOME_UNHEALTHY && path->unreachable)) {
			path_close_breaker(paths, path);
		}
		if (outcome == TD_OUTCOME_HEALTHY) {
			path->response_ms = path->progress_ms = now_ms;
			path->latency_ms = now_ms - began_ms;
		}
		path->unreachable = path->unreachable || unreachable;
		breaker_end(&path->breaker, request,
			unreachable || (outcome == TD_OUTCOME_UNHEALTHY &&
					       path_takes_blame(path, child, now_ms)),
			now_ms);
		path->in_flight--;
		path->stalled =
			path->stalled && outcome != TD_OUTCOME_HEALTHY && path->in_flight > 0;
		path_update_lists(paths, path);
	}
}

void td_path_root_expire(struct td_paths *paths, const struct td_path *root, uint64_t now_ms)
{
	for (struct td_path *path = LIST_FIRST(&paths->restricted), *next;
		path != NULL && root->open > 0; path = next) {
		next = LIST_NEXT(path, restricted);
		if (path != root && path->tasks == 0 &&
			now_ms >= path->breaker.probe_ms + UNUSED_MS &&
			td_path_root_of(path) == root) {
			path_close_breaker(paths, path);
		}
	}
}

void td_path_stall(struct td_paths *paths, struct td_path *path)
{
	RT_ASSERT(path->in_flight > 0);
	path->stalled = true;
	path_update_lists(paths, path);
}
