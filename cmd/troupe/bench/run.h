/*
 * run.h - runs a load test against a node: first the set-up, then the load.
 *
 * In the closed model, each response triggers the next call. In the open model, calls are sent when
 * they are due, by the calling thread or from a response callback. If all callers are busy, a due
 * call waits, and its latency still counts from when it was due.
 *
 * Threads:  responses arrive on the client library's threads. One lock protects the shared state.
 * Memory:   proportional to the number of callers, however far the load is behind its schedule.
 * Blocking: until the load has ended and every call has got a response or failed.
 */
#ifndef CMD_TROUPE_BENCH_RUN_H
#define CMD_TROUPE_BENCH_RUN_H

#include "cmd/troupe/bench/result.h"

/* Runs the plan. Progress and failures are printed on standard error, and SIGINT ends the load
 * early. *out must start zeroed; its elapsed_ns stays 0 if nothing was measured. */
enum tr_exit tr_run(
	const struct tr_options *options, const struct tr_plan *plan, struct tr_result *out);

#endif
