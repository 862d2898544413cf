/*
 * projections.h - all projections and in-memory read models of a process. This is the interface
 * that the daemon and the tests use to run them, to control them and to query their views.
 *
 * A projection applies the events of the feed to a view, which is a set of SQL tables. A read model
 * applies them to state in memory. A position is an offset for each shard.
 *
 * Threads:  call the functions from any thread that may block, never from a shard thread.
 * Blocking: ac_projections_call waits for the projection to finish its transaction, and
 *           ac_projections_query for the database; both waits are bounded.
 *           ac_projections_close lets every runner commit, and joins its thread.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_PROJECTIONS_H
#define ACTORS_CONSUMER_PROJECTION_PROJECTIONS_H

#include "actors/consumer/projection/options.h"
#include "actors/consumer/projection/query.h"

struct ac_projections;

/* Starts a thread for each projection and read model. The database and the feed need not be
 * reachable yet. Returns RT_E_NOTFOUND if options->names has an unknown name, or if an aggregate
 * type that one of them follows is not loaded. */
rt_err ac_projections_open(const struct ac_projections_options *options,
	struct ac_projections **out, struct rt_errinfo *info);
/* Stops and frees all projections and read models. No other call may be in progress. NULL is a
 * no-op. */
void ac_projections_close(struct ac_projections *projections);

/*
 * Executes an operator's verb. `name` is the verb, `json` is an object with its arguments, and the
 * result is appended to `out` as JSON. Every verb except list needs the argument "projection".
 *
 *   verb      further arguments      result
 *   list                             {"projections":[status...]}
 *   status, pause, resume, skip      status
 *   reset     {to} or {time_ms}      status
 *   parked    {limit}                {"parked":[...]}
 *   redrive   {shard,offset,index}   {"applied":n,"failed":n}
 *   drop      {shard,offset,index}   {"dropped":n}
 *   drop-old  {all}                  status
 *   rebuild, abort, swap-back, take-over: status
 *
 * For reset, "to" is "beginning" (which clears the tables), "end" or a position token; "clear":true
 * or false overrides whether the tables are cleared. skip parks the event at which the projection
 * stopped (parked events are its dead letters), or releases the shards that wait for events they
 * depend on. redrive without an event retries all parked events; drop with {"all":true} discards
 * all of them. A read model supports only list and status.
 *
 * Returns RT_E_NOTFOUND for an unknown verb or projection, RT_E_INVAL for bad arguments (`info`
 * says which), RT_E_EXISTS if a rebuild is already running, and RT_E_UNAVAILABLE, RT_E_TIMEOUT or
 * RT_E_AGAIN if the verb should be retried later.
 */
rt_err ac_projections_call(struct ac_projections *projections, const char *name,
	struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info);
/* Runs a named query of a view or read model, and writes its JSON result to `out`. Returns
 * RT_E_NOTFOUND if no projection of that name runs here; the other errors are those of
 * ac_projection_queries_run in query.h. */
rt_err ac_projections_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);
/* Checks, without waiting, whether a view or read model has reached question->position. Returns
 * RT_OK if so, RT_E_AGAIN if not yet, RT_E_INVAL for a malformed position, or RT_E_NOTFOUND for an
 * unknown projection. */
rt_err ac_projections_reached(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct rt_errinfo *info);
/* Verifies the next pages of the SQLite views; implements `scrub` of struct sh_node_hooks. */
rt_err ac_projections_scrub(
	struct ac_projections *projections, uint64_t *cursor, struct rt_errinfo *info);
/* Fetches the position of the feed's end, from which ac_projections_summary computes the lag.
 * Blocks. Only one thread at a time may call it. */
void ac_projections_refresh_head(struct ac_projections *projections);
/* Appends a JSON array with a short status of each projection and read model. Makes no calls: the
 * lag is measured against the last ac_projections_refresh_head. Returns the total lag in events. */
uint64_t ac_projections_summary(struct ac_projections *projections, struct pr_buffer *out);
/* Returns the disk space that the SQLite views use on this machine, as last measured. */
uint64_t ac_projections_disk_bytes(struct ac_projections *projections);
/* Appends the name and the last measured sizes of each view, as the items of a JSON array. */
void ac_projections_add_sizes(struct ac_projections *projections, struct pr_buffer *out);
/* Returns true if every projection has either reached the position where the feed ended when it
 * started to run, or is not running (paused, stopped, or its view is of another version). */
bool ac_projections_caught_up(struct ac_projections *projections);

#endif
