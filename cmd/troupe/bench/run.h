/*
 * run.h - a plan carried out against a node: the set-up, then the load.
 *
 * Closed model: an answer sends the next call. Open model: calls are sent when they are due, by the
 * calling thread or from an answer. One that finds all callers busy waits and keeps its time.
 *
 * Threads:  answers come on those of the client library; one lock covers what they share.
 * Memory:   of the callers, however far the load is behind its schedule.
 * Blocking: until the load has ended and all calls are answered or given up.
 */
#ifndef CMD_TROUPE_BENCH_RUN_H
#define CMD_TROUPE_BENCH_RUN_H

#include "cmd/troupe/bench/result.h"

/* Progress and failures go to standard error. SIGINT ends the load early. *out is zeroed before;
 * its elapsed_ns stays 0 when nothing was measured. */
enum tr_exit tr_run(
	const struct tr_options *options, const struct tr_plan *plan, struct tr_result *out);

#endif
