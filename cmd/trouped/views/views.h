/*
 * views.h - the projections of a node, and the calls about them: KIND_PROJECTION, KIND_VIEW, and on
 * a node without commands KIND_TYPES.
 *
 * Two desks serve them, so that a projection that takes long to pause holds up no question, and
 * questions that take long hold up no pause.
 *
 * Threads:  new, start, stop, free from one thread; the others from any.
 * Order:    new, then the listener, then start (it reads events through the listener); stop while
 *           the listener still answers those reads; free when it is closed.
 * Blocking: start and stop; take and status never.
 */
#ifndef CMD_TROUPED_VIEWS_VIEWS_H
#define CMD_TROUPED_VIEWS_VIEWS_H

#include "actors/contract/call.h"
#include "actors/contract/registry.h"
#include "proto/json.h"

struct td_views;

struct td_views_options {
	const struct ac_registry *registry; /* outlives it */
	const char *view_url;
	const char *data;         /* the node's data directory */
	uint64_t reserve_bytes;   /* of the disk */
	const char *const *names; /* of projections, ends with NULL; NULL: all */
	const char *instance;     /* unique among the processes that share the views */
	const char *elsewhere;    /* nodes with commands, where this one has none; NULL: it has */
};

RT_NODISCARD rt_err td_views_new(
	const struct td_views_options *options, struct td_views **out, struct rt_errinfo *info);
/* Opens the projections; until then calls are told to come again. RT_E_NOTFOUND: no projection of
 * one of the names. */
RT_NODISCARD rt_err td_views_start(
	struct td_views *views, const char *feed_url, struct rt_errinfo *info);
/* Ends the projections, after what they have under way; waiting calls are answered, later ones
 * refused. */
void td_views_stop(struct td_views *views);
void td_views_free(struct td_views *views); /* stops; NULL is a no-op */

/* Answers the call, now or later on another thread. */
void td_views_submit(struct td_views *views, struct ac_call *call);
/* Appends [{"name":...},...]. */
void td_views_status(struct td_views *views, struct pr_buffer *out);
/* Appends "viewBytes":N and a comma: what the views take on this machine. NULL appends nothing. */
void td_views_add_bytes(struct td_views *views, struct pr_buffer *fields);
/* Has every projection that is not paused or stopped been where the events ended when it started?
 * *out_behind: events. */
bool td_views_caught_up(struct td_views *views, uint64_t *out_behind);

#endif
