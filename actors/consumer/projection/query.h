/*
 * query.h - runs the named SQL queries of one view, from many threads at once. For
 * read-your-writes, the caller first repeats ac_projection_queries_reached until the view has
 * reached the position of its write.
 *
 * Threads: any; the caller blocks, at most until its timeout.
 * Limits:  AC_PROJECTION_READERS queries run at once and the others queue. A result has at most
 *          AC_PROJECTION_RESULT_MAX bytes.
 */
#ifndef ACTORS_CONSUMER_PROJECTION_QUERY_H
#define ACTORS_CONSUMER_PROJECTION_QUERY_H

#include "actors/consumer/projection/runner.h"
#include "proto/json.h"

#define AC_PROJECTION_READERS    4u
#define AC_PROJECTION_RESULT_MAX (8u << 20)

struct ac_projection_queries;

struct ac_projection_queries *ac_projection_queries_open(struct ac_projection_runner *runner);
/* Closes the database readers and frees the object. No query may be in progress. NULL is a
 * no-op. */
void ac_projection_queries_close(struct ac_projection_queries *queries);
/* Closes the idle database readers. The file of a dropped generation keeps its disk space as long
 * as a reader has it open. */
void ac_projection_queries_trim(struct ac_projection_queries *queries);

/* Checks whether the view has reached `position`; "" only checks that the projection has started.
 * Returns RT_OK if so, RT_E_INVAL for a malformed position, RT_E_UNAVAILABLE if the view is
 * damaged, or RT_E_AGAIN if not yet; `info` then says where the view is or that it is starting.
 * Blocks only to read the offsets of shards that other instances write. */
rt_err ac_projection_queries_reached(
	struct ac_projection_queries *queries, const char *position, struct rt_errinfo *info);

struct ac_projection_query {
	const char *query;
	/* The query's parameters as a JSON object; empty if there are none. */
	struct rt_bytes parameters;
	/* The position that ac_projections_reached checks: a feed's token, the "shard:offset" of a
	 * command's response, or "" for none. */
	const char *position;
	uint32_t timeout_ms;
};
/* Runs the query at the view's current position, and writes {"rows":[...],"position":"..."} to
 * `out`. Returns RT_E_NOTFOUND for an unknown query, RT_E_INVAL for bad parameters, RT_E_TIMEOUT if
 * the query took too long, RT_E_TOOLARGE if the result is too large, or RT_E_UNAVAILABLE if the
 * database cannot be used. */
rt_err ac_projection_queries_run(struct ac_projection_queries *queries,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);

#endif
