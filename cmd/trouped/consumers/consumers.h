/*
 * consumers.h - what operators see of everything that follows the feed, and the verbs of
 * `troupe projection` for the projections of workers.
 *
 * The meta group's leader feeds the consumers of workers (proto/consumers.proto). Each node keeps a
 * copy of that leader's list, so that a status never waits for another node.
 *
 * Threads:  open, stop and free from one thread; the others from any.
 * Order:    stop before the node drains; free after the node is closed.
 * Blocking: only stop, until the verbs that are being served have noticed it.
 */
#ifndef CMD_TROUPED_CONSUMERS_CONSUMERS_H
#define CMD_TROUPED_CONSUMERS_CONSUMERS_H

#include <jansson.h>

#include "cmd/trouped/views/views.h"

struct td_consumers;

struct td_consumers_options {
	const struct ac_registry *registry; /* outlives it */
	struct td_views *views;             /* NULL: without the view role */
	/* Gives a call to this process's node. NULL: there is none, and `elsewhere` is asked. */
	void (*submit)(void *node, struct ac_call *call);
	void *node;
	const char *elsewhere; /* URLs with commas */
};

RT_NODISCARD rt_err td_consumers_open(const struct td_consumers_options *options,
	struct td_consumers **out, struct rt_errinfo *info);
/* NULL is a no-op for both. */
void td_consumers_stop(struct td_consumers *consumers);
void td_consumers_free(struct td_consumers *consumers);

/* Asks for a new copy of the list, unless such a request is in flight. Call it every second. */
void td_consumers_refresh(struct td_consumers *consumers);
/* Returns the "consumers" of STATUS (docs/operate.md), which the caller owns: those of workers from
 * the copy, then those that `status` has in "workers" and "projections". */
json_t *td_consumers_list(struct td_consumers *consumers, const json_t *status);
/* Returns the projections of workers in such a list, as the verb "status" shows them: one for each
 * name and database, with the generation that is being built as its "rebuild". name NULL: all. */
json_t *td_consumers_projections(const json_t *list, const char *name);

/* Answers a call of KIND_PROJECTION, now or later on another thread. What is not about a projection
 * of workers goes to the views. */
void td_consumers_submit(struct td_consumers *consumers, struct ac_call *call);
/* Fails a call that needs the view role, so that a client tries another node. Does not run done. */
void td_consumers_fail_without_views(struct ac_call *call);

#endif
