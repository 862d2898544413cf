/*
 * plan.h - the complete description of a load test, read from the options of troupe bench and the
 * --plan file.
 *
 * The file has one `name = value` per line, with the names of the options. Options override the
 * file.
 *
 * Memory:  the plan borrows the settings.
 * Threads: one thread builds the plan, which is immutable afterwards.
 */
#ifndef CMD_TROUPE_BENCH_PLAN_H
#define CMD_TROUPE_BENCH_PLAN_H

#include "cmd/settings/config_file.h"
#include "cmd/troupe/bench/mix.h"
#include "cmd/troupe/bench/stages.h"
#include "cmd/troupe/options.h"

#define TR_CONNECTIONS_MAX 256u

struct tr_plan {
	struct tr_mix mix;
	struct tr_stages stages;
	/* `open` is true if the stages' levels are rates (open model), and false if they are
	 * numbers of callers. `poisson` selects random arrivals. */
	bool open, poisson;
	bool keep_going;
	uint32_t callers; /* the maximum number of calls in flight */
	uint32_t connections;
	uint64_t progress_ns; /* interval of --progress; 0 if it was not given */
	struct cmd_config_file file;
};

/* Builds a plan. `seed` is used unless the settings have one. Returns RT_E_INVAL or RT_E_IO, with
 * the option or the line of the file in info. */
rt_err tr_plan_new(const struct tr_settings *settings, uint64_t seed, struct tr_plan **out,
	struct rt_errinfo *info);
/* Frees the plan. Does nothing for NULL. */
void tr_plan_free(struct tr_plan *plan);

#endif
