/*
 * consumers_core.h - the private declarations behind consumers.h.
 *
 *   consumer_list_cache.c        calls to $consumers, and the cache of its list
 *   status_json.c                the JSON of consumers in the status and for `troupe projection`
 *   projection_admin_commands.c  the verbs of `troupe projection`
 */
#ifndef CMD_TROUPED_CONSUMERS_CONSUMERS_CORE_H
#define CMD_TROUPED_CONSUMERS_CONSUMERS_CORE_H

#include <pthread.h>

#include "cmd/trouped/consumers/consumers.h"
#include "cmd/trouped/views/blocking_call_pool.h"

struct td_consumers {
	struct td_consumers_options options;
	struct td_call_pool *pool; /* serves the verbs */

	pthread_mutex_t lock; /* guards the fields below */
	pthread_cond_t answered;
	bool stopping, refreshing;
	/* The cache: the JSON of the last Listing of all consumers, or empty. */
	struct rt_bytes listing;
	uint64_t asked_ms; /* when the cached list was requested */
	uint64_t fed_by;   /* the id of the node that sent the list */
	/* While some consumer's state in `listing` is "unknown", the last list without such a
	 * state; otherwise empty. */
	struct rt_bytes complete;
	uint64_t complete_ms;
};

/* ---- consumer_list_cache.c ---- */
/* The next two functions block until `deadline_ms` at most, and store the response in `out`, which
 * must not hold a response yet. */
/* Calls $consumers with a JSON payload. A response to List for "all" also updates the cache. */
void td_consumers_call(struct td_consumers *consumers, const char *id, const char *name,
	const char *json, uint64_t deadline_ms, struct ac_call *out);
/* Lists the projections that run in this node, as `troupe projection list` does. */
void td_consumers_call_views(
	struct td_consumers *consumers, uint64_t deadline_ms, struct ac_call *out);
/* Returns the cached list of the consumers that run in workers, as the JSON array that the node's
 * status shows. The caller owns the array. */
json_t *td_consumers_of_workers(struct td_consumers *consumers);

/* ---- status_json.c; the caller owns each result ---- */
/* Converts the JSON of a Listing, the consumer service's list of consumers, to the form that the
 * node's status uses. If `stale`, the listing is too old to trust, and states and lags are reported
 * as unknown. */
json_t *td_consumers_read(struct rt_bytes listing, uint64_t fed_by, bool stale);
/* Appends to `list` the process managers, views and read models that `status` shows as running in
 * the node. */
void td_consumers_add_own(const struct ac_registry *registry, const json_t *status, json_t *list);

/* ---- projection_admin_commands.c ---- */
enum td_served td_consumers_serve(void *arg, struct ac_call *call, bool late);

#endif
