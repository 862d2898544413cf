/*
 * budget.c - the table of memory budgets: for each its fraction of the limit, minimum and usual
 * size.
 */
#include "runtime/base/budget.h"

#include <pthread.h>

#include "runtime/base/memory.h"

#define MIB       (UINT64_C(1) << 20)
/* Budgets are counted in parts of the memory limit. This is the number of parts, which have 1 MiB
 * each on the smallest supported machine. */
#define PARTS     512u
/* How many of those PARTS all budgets together may use. The rest of the memory is for read models
 * and the kernel's page cache. */
#define PARTS_ALL 480u
/* the largest number of these parts that the budget for connections gets, even on a large
 * machine */
#define PARTS_MAX 120u

static const struct {
	uint32_t parts, least_mib, usual_mib;
} lines[RT_BUDGETS] = {
	[RT_BUDGET_PROGRAM] = {40, 40, 128},
	[RT_BUDGET_ENTITIES] = {64, 1, UINT32_MAX},
	[RT_BUDGET_BLOCKS] = {16, 1, 1024},
	[RT_BUDGET_MEMTABLES] = {40, 8, 440},
	[RT_BUDGET_UNINDEXED] = {24, 4, 128},
	[RT_BUDGET_SNAPSHOTS] = {16, 13, 64}, /* the minimum must hold the largest entity state */
	[RT_BUDGET_IDS] = {48, 1, 8192},
	[RT_BUDGET_REPLICAS] = {12, 1, 4096},
	[RT_BUDGET_PEERS] = {24, 6, 384},
	[RT_BUDGET_TAILS] = {8, 1, 32},
	[RT_BUDGET_PAGES] = {4, 1, 32},
	[RT_BUDGET_VIEWS] = {32, 4, 512},
	[RT_BUDGET_BATCHES] = {8, 1, 128},
	[RT_BUDGET_CALLS] = {8, 1, 32},
	[RT_BUDGET_MESSAGES] = {16, 4, 512},
	[RT_BUDGET_HELD] = {64, 64, 512}, /* the largest responses must fit */
	[RT_BUDGET_HTTP] = {32, 16, 1024},
	[RT_BUDGET_CONNECTIONS] = {0, 4, 0},
};

static uint64_t budget_between(uint64_t least, uint64_t bytes, uint64_t most)
{
	bytes = bytes < most ? bytes : most;
	return bytes > least ? bytes : least;
}

static uint64_t budget_of_line(int line, uint64_t limit)
{
	return budget_between(lines[line].least_mib * MIB, limit / PARTS * lines[line].parts,
		lines[line].usual_mib * MIB);
}

uint64_t rt_budget_under(enum rt_budget budget, uint64_t limit)
{
	if (budget != RT_BUDGET_CONNECTIONS) {
		return budget_of_line((int)budget, limit);
	}
	uint64_t left = limit / PARTS * PARTS_ALL;
	for (int line = 0; line < RT_BUDGET_CONNECTIONS; line++) {
		uint64_t bytes = budget_of_line(line, limit);
		left -= bytes < left ? bytes : left;
	}
	return budget_between(lines[budget].least_mib * MIB, left, limit / PARTS * PARTS_MAX);
}

static uint64_t budgets[RT_BUDGETS];

static void budget_find(void)
{
	for (int line = 0; line < RT_BUDGETS; line++) {
		budgets[line] = rt_budget_under((enum rt_budget)line, rt_memory_limit());
	}
}

uint64_t rt_budget(enum rt_budget budget)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	(void)pthread_once(&once, budget_find);
	return budgets[budget];
}
