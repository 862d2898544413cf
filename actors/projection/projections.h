/*
 * projections.h - all projections and models of a process: their runners, their control from
 * outside, and the queries of their views. What the daemon and tests call.
 *
 * Threads:  call, query and caught_up from any thread that may block; never from a worker.
 * Blocking: call waits for the projection to come to the end of a transaction, query for a position
 *           and for the database, both bounded. close lets every runner commit and joins it.
 */
#ifndef ACTORS_PROJECTION_PROJECTIONS_H
#define ACTORS_PROJECTION_PROJECTIONS_H

#include "actors/projection/query.h"

struct ac_projections;

struct ac_projections_options {
	const struct ac_registry *registry; /* outlives it */
	const char *view_url;
	const char *feed_url;     /* nodes to read the feed from, with commas */
	const char *instance;     /* unique among the processes that share a view */
	uint32_t shard_count;     /* 0: asked of the feed */
	const char *const *names; /* of projections and models; ends with NULL. NULL: all */
	uint64_t home;            /* a hash of the host and the data directory */
	bool is_private;          /* the views lie in that directory */
	uint64_t reserve_bytes;   /* of their disk; rebuilds leave half of it free */
	void (*moved)(void *arg); /* a view has got on: on a runner's thread; or NULL */
	void *arg;
};

/* RT_E_NOTFOUND: no projection or model of that name, or no type of theirs. The view and the feed
 * need not be there yet. */
RT_NODISCARD rt_err ac_projections_open(const struct ac_projections_options *options,
	struct ac_projections **out, struct rt_errinfo *info);
/* When nobody calls any more. NULL is a no-op. */
void ac_projections_close(struct ac_projections *projections);

/* Sees to projections. name is the verb, json an object; out gets JSON text.
 *
 *   list                            {"projections":[status...]}
 *   status      {projection}        how it stands
 *   pause resume                    status
 *   reset       {to} or {time_ms}   to: "beginning" (clears the tables), "end" or a token; "clear":
 *                                   true or false instead; status
 *   skip        parks the event that it stopped at, or lets what waits for causes go on; status
 *   parked      {limit}             {"parked":[...]}
 *   redrive     {shard,offset,index} or all that are parked: {"applied":n,"failed":n}
 *   drop        {shard,offset,index} or {all:true}: {"dropped":n}
 *   rebuild abort swap-back take-over   status
 *   drop-old    {all}               status
 *
 * A model in memory has list and status only.
 *
 * RT_E_NOTFOUND: no such verb or projection. RT_E_INVAL: info says what of json. RT_E_UNAVAILABLE,
 * RT_E_TIMEOUT, RT_E_AGAIN: not now. RT_E_EXISTS: it is being rebuilt already. */
RT_NODISCARD rt_err ac_projections_call(struct ac_projections *projections, const char *name,
	struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info);
/* See query.h. RT_E_NOTFOUND: no projection of that name runs here. */
RT_NODISCARD rt_err ac_projections_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);
/* See query.h. */
RT_NODISCARD rt_err ac_projections_reached(struct ac_projections *projections,
	const char *projection, const char *position, struct rt_errinfo *info);
/* Asks where the feed's end is, for brief. Blocking; one thread at a time. */
void ac_projections_refresh_head(struct ac_projections *projections);
/* Appends a short status of each, [{...},...], without asking anybody: as good as what was learnt
 * last. Returns the events that they are behind by, all together. */
uint64_t ac_projections_summary(struct ac_projections *projections, struct pr_buffer *out);
/* What the views take on this machine, in SQLite, as measured last. */
uint64_t ac_projections_disk_bytes(struct ac_projections *projections);
/* Has every projection been where the feed's end was when it began to run, or does it not run:
 * paused, stopped, or of another version? */
bool ac_projections_caught_up(struct ac_projections *projections);

#endif
