/*
 * consumers.h - reports the status of all consumers of the feed (process managers and projections),
 * and executes `troupe projection` for the projections that run in workers.
 *
 * The leader of the meta group lists the consumers that run in workers (proto/consumers.proto).
 * Each node caches that list, so that a status never waits for another node.
 *
 * Threads:  call open, stop and free from one thread; the other functions from any.
 * Order:    call stop before the node drains, and free after the node is closed.
 * Blocking: only stop blocks, until the `troupe projection` calls in progress have ended.
 */
#ifndef CMD_TROUPED_CONSUMERS_CONSUMERS_H
#define CMD_TROUPED_CONSUMERS_CONSUMERS_H

#include <jansson.h>

#include "cmd/trouped/internal_client.h"
#include "cmd/trouped/views/projection_runner.h"

struct td_consumers;

struct td_consumers_options {
	const struct ac_registry *registry; /* must outlive the consumers */
	/* This node's projections; NULL if it lacks the view role. */
	struct td_views *views;
	struct td_client client; /* not open yet */
};

rt_err td_consumers_open(const struct td_consumers_options *options, struct td_consumers **out,
	struct rt_errinfo *info);
/* td_consumers_stop ends the `troupe projection` calls in progress and rejects later ones;
 * td_consumers_free also frees the object. Both accept NULL. */
void td_consumers_stop(struct td_consumers *consumers);
void td_consumers_free(struct td_consumers *consumers);

/* Requests a fresh list of consumers from the meta group's leader for the cache, unless such a
 * request is in flight. Call it every second. */
void td_consumers_refresh(struct td_consumers *consumers);
/* Returns the "consumers" array of the node's status (docs/monitoring.md); the caller owns it. The
 * array has the consumers of workers, from the cache, followed by the node's own, which are read
 * from "threads" and "projections" in `status`. */
json_t *td_consumers_list(struct td_consumers *consumers, const json_t *status);
/* Selects the projections of workers from a result of td_consumers_list, in the form that `troupe
 * projection status` gets: one entry for each name and database, with the generation being built
 * under "rebuild". A NULL name selects all. The caller owns the result. */
json_t *td_consumers_projections(const json_t *list, const char *name);

/* Serves a call of KIND_PROJECTION, usually later and on another thread. A call that is not about a
 * worker's projection is passed on to the node's views. */
void td_consumers_submit(struct td_consumers *consumers, struct ac_call *call);
/* Sets UNAVAILABLE as the response to a call that needs the view role, so that the client tries
 * another node. Does not run the call's `done`. */
void td_consumers_fail_without_views(struct ac_call *call);

#endif
