/*
 * result.h - counts the outcomes and latencies of a load test, and prints them as JSON or as a
 * table.
 *
 * Latency covers every call that was sent, whatever its outcome. It is measured from the time at
 * which the call was due, and counts for the stage of that time. For throughput, a call counts at
 * the time at which its response arrived.
 *
 * Threads: one at a time.
 * Memory:  15 KiB for each struct tr_counters.
 */
#ifndef CMD_TROUPE_BENCH_RESULT_H
#define CMD_TROUPE_BENCH_RESULT_H

#include "cmd/troupe/bench/plan.h"
#include "cmd/troupe/format.h"
#include "runtime/base/hist.h"

#define TR_CODES        (TROUPE_E_PROTOCOL + 1)
#define TR_REASON_BYTES 240u

struct tr_counters {
	struct rt_hist latency; /* in nanoseconds */
	uint64_t codes[TR_CODES];
	uint64_t done; /* OK responses that arrived in this period, whenever their calls were due */
	uint64_t retried; /* calls that were sent more than once */
	/* Calls that were never sent because they were more than --timeout late. */
	uint64_t dropped;
	char refusal[TR_REASON_BYTES]; /* the reason of the first refusal */
};

struct tr_result {
	struct tr_counters all, operations[TR_OPERATIONS_MAX], stages[1 + TR_STAGES_MAX];
	/* For a test that sends at a fixed rate (the open model): the latency measured from when
	 * each call was actually sent, not from when it was due. */
	struct rt_hist service;
	uint64_t elapsed_ns; /* measured from the end of the warm-up */
	double cpu_us;
	bool interrupted;
};

void tr_counters_add(
	struct tr_counters *counters, const struct troupe_answer *answer, uint64_t latency_ns);
/* Appends a summary such as "8,210/s  p50 1.20 ms  p99 ...", for counters that cover `seconds`. */
void tr_counters_line(const struct tr_counters *counters, double seconds, struct pr_buffer *out);

/* Appends the result as one line of JSON, without a newline. */
void tr_result_json(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out);
void tr_result_table(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out);

#endif
