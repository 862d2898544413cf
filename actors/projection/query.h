/*
 * query.h - named queries of one view, by many threads at once, which may wait for a position.
 *
 * A caller that waits is woken when the runner here commits. For shards that another instance
 * writes it looks into the view again, at growing intervals.
 *
 * Threads: any; the caller blocks, at most until its time is up.
 * Limits:  AC_PROJECTION_READERS at once, others queue; an answer of AC_PROJECTION_RESULT_MAX bytes.
 */
#ifndef ACTORS_PROJECTION_QUERY_H
#define ACTORS_PROJECTION_QUERY_H

#include "actors/projection/runner.h"
#include "proto/json.h"

#define AC_PROJECTION_READERS    4u
#define AC_PROJECTION_RESULT_MAX (8u << 20)

struct ac_projection_queries;

struct ac_projection_queries *ac_projection_queries_open(struct ac_projection_runner *runner);
/* When nobody asks any more. */
void ac_projection_queries_close(struct ac_projection_queries *queries);
/* Closes idle readers. A file that one of them has open keeps its disk space although it is dropped. */
void ac_projection_queries_trim(struct ac_projection_queries *queries);

/* Is the view there already? RT_E_AGAIN: no, and info says where it is, or that it is starting.
 * Blocks for a look into the database only, where other instances write. "": it has started.
 * RT_E_INVAL: no position. */
RT_NODISCARD rt_err ac_projection_queries_reached(
	struct ac_projection_queries *queries, const char *position, struct rt_errinfo *info);

struct ac_projection_query {
	const char *query;
	struct rt_bytes parameters; /* a JSON object; empty: none */
	const char *position;       /* a token, or "shard:offset" of a command's answer; "": any */
	uint32_t timeout_ms;
};
/* {"rows":[...],"position":"..."}. RT_E_NOTFOUND: no such query, RT_E_INVAL: its parameters or
 * position, RT_E_TIMEOUT: the view has not reached the position (info says where it is) or the
 * query took too long, RT_E_TOOLARGE, RT_E_UNAVAILABLE: no database. */
RT_NODISCARD rt_err ac_projection_queries_run(struct ac_projection_queries *queries,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info);

#endif
