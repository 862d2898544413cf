/*
 * projection_runner.h - runs the projections of a node, and serves the calls about them:
 * KIND_PROJECTION (operator actions), KIND_VIEW (queries) and, on a node without the write role,
 * KIND_TYPES.
 *
 * Queries and actions have separate thread pools, so a slow pause delays no query and slow queries
 * delay no pause.
 *
 * Threads:  call new, start, stop and free from one thread; the other functions from any.
 * Order:    call new, open the RPC server, then call start, because projections read events through
 *           that server. Call stop while the server still serves those reads, and free after it is
 *           closed.
 * Blocking: start and stop block; submit and status never do.
 */
#ifndef CMD_TROUPED_VIEWS_PROJECTION_RUNNER_H
#define CMD_TROUPED_VIEWS_PROJECTION_RUNNER_H

#include "actors/call/call.h"
#include "actors/catalog/registry.h"
#include "cmd/trouped/internal_client.h"
#include "proto/json.h"

struct td_views;

struct td_views_options {
	const struct ac_registry *registry; /* must outlive the views */
	const char *view_url;
	const char *data; /* the node's data directory */
	/* The disk space that is to stay free (--disk-reserve). */
	uint64_t reserve_bytes;
	/* The projections to run, as a NULL-terminated list of names. NULL runs all. */
	const char *const *names;
	/* This process's name, which must be unique among the processes that share the views. */
	const char *instance;
	/* The client that fetches the catalog of types if this process lacks the write role. The
	 * caller sets its fields, but does not open it. */
	struct td_client client;
};

/* Starts the thread pools, but no projection yet. Fails as td_client_open does, or with
 * RT_E_NOMEM. */
rt_err td_views_new(
	const struct td_views_options *options, struct td_views **out, struct rt_errinfo *info);
/* Opens the projections, which read their events from feed_url. Calls that arrive earlier wait, up
 * to their deadline. Returns RT_E_NOTFOUND if options.names names an unknown projection. */
rt_err td_views_start(struct td_views *views, const char *feed_url, struct rt_errinfo *info);
/* Stops the projections after they have committed their open transactions. Waiting calls and later
 * calls get UNAVAILABLE. */
void td_views_stop(struct td_views *views);
/* Stops the views if necessary, and frees them. NULL is a no-op. */
void td_views_free(struct td_views *views);

/* Queues the call for a thread pool. Its `done` runs later on another thread, or at once if the
 * call is rejected. */
void td_views_submit(struct td_views *views, struct ac_call *call);
/* Appends a short status of each projection to `out`, as the JSON array [{"name":...},...]. */
void td_views_status(struct td_views *views, struct pr_buffer *out);
/* Appends the JSON member "viewBytes":N and a comma, where N is the disk space that the views use
 * on this machine. Appends nothing if `views` is NULL. */
void td_views_add_bytes(struct td_views *views, struct pr_buffer *fields);
/* Appends the member "views", with the sizes of each view, to an open JSON object. The list is
 * empty if `views` is NULL. */
void td_views_add_usage(struct td_views *views, struct pr_buffer *object);
/* Returns true if every projection that is not paused or stopped has reached the position where the
 * feed ended when the projection started. Sets *out_behind to the total lag in events. */
bool td_views_caught_up(struct td_views *views, uint64_t *out_behind);
/* Implements `scrub` of struct sh_node_hooks, and blocks. */
rt_err td_views_scrub(struct td_views *views, uint64_t *cursor, struct rt_errinfo *info);

#endif
