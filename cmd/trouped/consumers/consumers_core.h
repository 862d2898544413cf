/*
 * consumers_core.h - what the sources of consumers.h share.
 *
 *   consumers.c  calls to $consumers, and the copy of its list
 *   status_json.c    the shapes of consumers in STATUS and in the answers of `troupe projection`
 *   projection_verbs.c      the verbs of `troupe projection`
 */
#ifndef CMD_TROUPED_CONSUMERS_CONSUMERS_CORE_H
#define CMD_TROUPED_CONSUMERS_CONSUMERS_CORE_H

#include <pthread.h>

#include "cmd/trouped/consumers/consumers.h"
#include "cmd/trouped/views/call_pool.h"

struct td_consumers {
	struct td_consumers_options options;
	struct troupe_client *client; /* NULL: this process has a node */
	struct td_call_pool *pool;    /* its threads serve the verbs */

	pthread_mutex_t lock; /* of what follows */
	pthread_cond_t answered;
	bool stopping, refreshing;
	struct rt_bytes listing; /* JSON of the last Listing of all; empty: none */
	uint64_t asked_ms;       /* when that was asked for */
	uint64_t fed_by;         /* the node that answered */
};

/* ---- consumers.c ---- */
/* These block until `deadline_ms` at most, and leave the answer in `out`, which has none. */
/* Calls $consumers with JSON. An answer to List for "all" also becomes the copy. */
void td_consumers_call(struct td_consumers *consumers, const char *id, const char *name,
	const char *json, uint64_t deadline_ms, struct ac_call *out);
/* Has the views answer the verb "list". */
void td_consumers_call_views(
	struct td_consumers *consumers, uint64_t deadline_ms, struct ac_call *out);
/* Returns the consumers of workers from the copy, in the shape of STATUS. The caller owns them. */
json_t *td_consumers_of_workers(struct td_consumers *consumers);

/* ---- status_json.c; the caller owns each result ---- */
/* Converts the JSON of a Listing. stale: it is too old to say how they stand. */
json_t *td_consumers_read(struct rt_bytes listing, uint64_t fed_by, bool stale);
/* Appends the process managers, views and read models of a STATUS to `list`. */
void td_consumers_add_own(const struct ac_registry *registry, const json_t *status, json_t *list);

/* ---- projection_verbs.c ---- */
enum td_served td_consumers_serve(void *arg, struct ac_call *call, bool late);

#endif
