/*
 * query.h - runs the named SQL queries of one view, from many threads at once. A query may wait
 * until the view has reached a position (read-your-writes).
 *
 * A waiting caller is woken when the local runner commits. For shards that another instance writes,
 * the caller polls the database with backoff.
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
RT_NODISCARD rt_err ac_projection_queries_reached(
	struct ac_projection_queries *queries, const char *position, struct rt_errinfo *info);

struct ac_projection_query {
	const char *query;
	/* The query's parameters as a JSON object; empty if there are none. */
	struct rt_bytes parameters;
	/* The position that the view must reach first: a feed's token, or the "shard:offset" of a
	 * command's response. "" does not wait. */
	const char *position;
	uint32_t timeout_ms;
};
/* Runs the query and writes {"rows":[...],"position":"..."} to `out`. Returns RT_E_NOTFOUND for an
 * unknown query, RT_E_INVAL for bad parameters or a malformed position, RT_E_TIMEOUT if the query
 * took too long or the view did not reach the position (`info` says where it is), RT_E_TOOLARGE if
 * the result is too large, or RT_E_UNAVAILABLE if the database cannot be used. */
RT_NODISCARD rt_err ac_projection_queries_run(struct ac_projection_queries *queries,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);

#endif
