/*
 * result.h - what became of the calls of a load, as JSON and as a table.
 *
 * Latency is of every call that was sent, however it ended, from when it should have been sent; it
 * counts for the stage of that time. A rate is of the time at which the answers came.
 *
 * Threads: one at a time. Memory: 15 KiB for each tally.
 */
#ifndef CMD_TROUPE_BENCH_RESULT_H
#define CMD_TROUPE_BENCH_RESULT_H

#include "cmd/troupe/bench/plan.h"
#include "runtime/base/hist.h"

#define TR_CODES        (TROUPE_E_PROTOCOL + 1)
#define TR_REASON_BYTES 240u

struct tr_counters {
	struct rt_hist latency; /* nanoseconds */
	uint64_t codes[TR_CODES];
	uint64_t done;    /* OK answers that came in its time, whenever their calls were due */
	uint64_t retried; /* sent more than once */
	uint64_t dropped; /* never sent: more than --timeout behind the schedule */
	char refusal[TR_REASON_BYTES]; /* the first */
};

struct tr_result {
	struct tr_counters all, operations[TR_OPERATIONS_MAX], stages[1 + TR_STAGES_MAX];
	struct rt_hist service; /* open model: from when a call was sent */
	uint64_t elapsed_ns;    /* from the end of the warm-up */
	double cpu_us;
	bool interrupted;
};

void tr_counters_add(
	struct tr_counters *counters, const struct troupe_answer *answer, uint64_t latency_ns);
uint64_t tr_counters_failed(const struct tr_counters *counters); /* neither done nor refused */
/* "8,210/s  p50 1.20 ms  p99 ...", of so many seconds. */
void tr_counters_line(const struct tr_counters *counters, double seconds, struct pr_buffer *out);

/* One line, without its end. */
void tr_result_json(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out);
void tr_result_table(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out);

/* For people: "12,345", and "870 us", "1.25 ms" or "3.10 s". */
struct tr_formatted {
	char text[32];
};
struct tr_formatted tr_format_count(double count);
struct tr_formatted tr_format_time(double us);
/* Text of others, so that a terminal shows it and does not obey it. */
void tr_format_escaped(const char *text, struct pr_buffer *out);

#endif
