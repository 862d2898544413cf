/*
 * stages.h - how much load there is at which time, and when the calls of an open model are due.
 *
 * A level is a number of callers or of calls a second. Times count from the beginning of the load.
 */
#ifndef CMD_TROUPE_BENCH_STAGES_H
#define CMD_TROUPE_BENCH_STAGES_H

#include <stdbool.h>

#include "runtime/base/random.h"

#define TR_STAGES_MAX 64u
#define TR_NEVER      UINT64_MAX

/* The level goes from one value to the other in a straight line. */
struct tr_stage {
	uint64_t begin_ns, end_ns;
	double from, to;
};

/* Without gaps. The first is the warm-up, which may take no time. */
struct tr_stages {
	struct tr_stage at[1 + TR_STAGES_MAX];
	uint32_t count;
};

void tr_stages_add(struct tr_stages *stages, uint64_t duration_ns, double from, double to);
/* From the end on: the last one, and 0. */
uint32_t tr_stages_index(const struct tr_stages *stages, uint64_t time_ns);
double tr_stages_level(const struct tr_stages *stages, uint64_t time_ns);

/* The schedule, one call after the other. It does not depend on what becomes of them. */
struct tr_arrivals {
	const struct tr_stages *stages;
	bool poisson; /* else at even distances */
	struct rt_random random;
	uint32_t stage;
	double calls;    /* that the rate amounts to from the stage's beginning to due_ns */
	uint64_t due_ns; /* TR_NEVER: there are no more */
};

void tr_arrivals_init(
	struct tr_arrivals *arrivals, const struct tr_stages *stages, bool poisson, uint64_t seed);
void tr_arrivals_next(struct tr_arrivals *arrivals);

#endif
