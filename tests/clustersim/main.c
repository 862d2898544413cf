/* clustersim: its command line is that of tests/support/seeds.h. With `day MINUTES` in front, each
 * seed is one long life (day.c); with `nights`, one night of the table of nights.c, by turns; with
 * `sweeps`, a world in which data is removed (sweeps.h); with `together`, one with transactions
 * (together.h); with `runs`, one with a process manager in workers (runs.h); with `disasters`,
 * one that is recovered or restored (disasters.h). */
#include <stdlib.h>
#include <string.h>

#include "actors/entity/dedupe.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/log.h"
#include "tests/clustersim/clustersim.h"

/* Ample for the command ids of a seed. Clearing filters of the usual 1 MiB at every start of a node
 * would take an eighth of the run. */
#define FILTER_BYTES 1024u /* so small that the filters are saved after 64 records */

static uint32_t minutes;
static bool nights, sweeps, together, runs, disasters;

static void run(uint64_t seed, uint32_t leaning, uint64_t *stats, struct seeds_trace *trace)
{
	struct cs *cs = calloc(1, sizeof(*cs));
	RT_ASSERT(cs != NULL);
	cs->seed = seed;
	cs->leaning = leaning;
	cs->day.minutes = minutes;
	cs->night = nights;
	cs->swept = sweeps || disasters;
	cs->is_doomed = disasters;
	cs->transacts = together;
	cs->has_runs = runs;
	cs->stats = (struct cs_stats *)(void *)stats;
	cs->trace = trace;
	rt_log_set_level(trace->on ? RT_LOG_INFO : RT_LOG_OFF);
	rt_log_set_sink(cs_trace_log, cs);
	cs_run(cs);
	free(cs);
}

int main(int argc, char **argv)
{
#define X(name) #name,
	static const char *const stats[] = {CS_STATS(X)};
#undef X
	const struct seeds_program program = {
		.stats = stats, .stat_count = sizeof(stats) / sizeof(stats[0]), .run = run};
	if (argc > 2 && strcmp(argv[1], "day") == 0) {
		minutes = (uint32_t)strtoul(argv[2], NULL, 10);
		if (minutes == 0 || minutes % CS_DAY_PARTS != 0) {
			fprintf(stderr, "day %s: minutes are a multiple of %u\n", argv[2],
				CS_DAY_PARTS);
			return 2;
		}
		argv[2] = argv[0];
		return seeds_main(argc - 2, argv + 2, &program);
	}
	ac_filter_fit((uint32_t)(rt_budget(RT_BUDGET_IDS) / 2 / FILTER_BYTES));
	nights = argc > 1 && strcmp(argv[1], "nights") == 0;
	sweeps = argc > 1 && strcmp(argv[1], "sweeps") == 0;
	together = argc > 1 && strcmp(argv[1], "together") == 0;
	runs = argc > 1 && strcmp(argv[1], "runs") == 0;
	disasters = argc > 1 && strcmp(argv[1], "disasters") == 0;
	if (nights || sweeps || together || runs || disasters) {
		argv[1] = argv[0];
		return seeds_main(argc - 1, argv + 1, &program);
	}
	return seeds_main(argc, argv, &program);
}
