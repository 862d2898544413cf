/*
 * stages.h - the load profile of a test over time, and the arrival times of calls in the open
 * model.
 *
 * A level is a number of callers, or of calls per second. Times count from the start of the load.
 */
#ifndef CMD_TROUPE_BENCH_STAGES_H
#define CMD_TROUPE_BENCH_STAGES_H

#include "runtime/base/random.h"

#define TR_STAGES_MAX 64u
#define TR_NEVER      UINT64_MAX

/* One stage of a load test, in which the load level (a rate of calls, or a number of callers)
 * changes linearly from `from` to `to`. */
struct tr_stage {
	uint64_t begin_ns, end_ns;
	double from, to;
};

/* The stages of a test, without gaps between them. The first is the warm-up, which may be empty. */
struct tr_stages {
	struct tr_stage at[1 + TR_STAGES_MAX];
	uint32_t count;
};

void tr_stages_add(struct tr_stages *stages, uint64_t duration_ns, double from, double to);
/* These return the index of the stage and the level at a time. After the end they return the last
 * stage and the level 0. */
uint32_t tr_stages_index(const struct tr_stages *stages, uint64_t time_ns);
double tr_stages_level(const struct tr_stages *stages, uint64_t time_ns);

/* Generates the times at which calls are due, one after the other. The times do not depend on the
 * responses. */
struct tr_arrivals {
	const struct tr_stages *stages;
	bool poisson; /* true for Poisson arrivals, false for even spacing */
	struct rt_random random;
	uint32_t stage;
	double calls;    /* the integral of the rate from the start of the stage to due_ns */
	uint64_t due_ns; /* when the next call is due; TR_NEVER after the last call */
};

void tr_arrivals_init(
	struct tr_arrivals *arrivals, const struct tr_stages *stages, bool poisson, uint64_t seed);
void tr_arrivals_next(struct tr_arrivals *arrivals);

#endif
