/*
 * plan.h - all that a load is to be, from the options of troupe bench and the file of --plan.
 *
 * The file has the names of the options, `name = value` a line. Options go before it.
 *
 * Memory: borrows the settings. Threads: one reads it; then it does not change.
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
	bool open, poisson; /* open: levels are rates, else callers */
	bool keep_going;
	uint32_t callers; /* the most that are under way */
	uint32_t connections;
	uint64_t progress_ns; /* 0: not asked for */
	struct cmd_config_file file;
};

/* seed: unless the settings have one. RT_E_INVAL, RT_E_IO: info names the option or the line. */
RT_NODISCARD rt_err tr_plan_new(const struct tr_settings *settings, uint64_t seed,
	struct tr_plan **out, struct rt_errinfo *info);
void tr_plan_free(struct tr_plan *plan); /* NULL is a no-op */

#endif
