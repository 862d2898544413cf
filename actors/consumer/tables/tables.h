/*
 * tables.h - decides how the tables of a worker's projection are created, rebuilt, swapped and
 * fenced. The worker runs the statements on its own connection (docs/projection-protocol.md).
 *
 * The node keeps nothing between calls. Each call has the results of all scripts of its task so far,
 * and the task runs again from its start until it needs a result that is missing. So any node can
 * continue a task, and since a script is a whole transaction, no lock is held during a call.
 *
 * For tests, a task may set "suspendMs", the pause after a failed swap, and "challengeMs", how long
 * a take-over or rebuild waits for a worker of another cluster.
 *
 * Threads: any thread. Nothing blocks.
 */
#ifndef ACTORS_CONSUMER_TABLES_TABLES_H
#define ACTORS_CONSUMER_TABLES_TABLES_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Sets *out to the malloc'd JSON response to a request. Returns RT_E_INVAL or RT_E_TOOLARGE if the
 * request is invalid, and RT_E_AGAIN if another cluster or version has begun its task. */
rt_err ac_tables_respond(
	struct rt_bytes request, const char *cluster, char **out, struct rt_errinfo *info);

#endif
