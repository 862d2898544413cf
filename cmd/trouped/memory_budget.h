/*
 * memory_budget.h - what the budgets of this node add up to (runtime/base/budget.h), and what it takes now.
 *
 * Threads: any; the counts are set once more when store and doors are open.
 */
#ifndef CMD_TROUPED_MEMORY_BUDGET_H
#define CMD_TROUPED_MEMORY_BUDGET_H

#include <stdatomic.h>

#include "cmd/trouped/config.h"
#include "proto/json.h"

struct td_memory_budget {
	const struct td_config *config;
	_Atomic uint32_t shards;
	_Atomic uint32_t connections; /* that the listener takes at most */
};

/* How many clients of HTTP are taken at a time; 0: it is not served. */
uint32_t td_memory_budget_http_connections(const struct td_config *config);
uint64_t td_memory_budget_sum(const struct td_memory_budget *budget);
/* Warns if the sum is over the limit. */
void td_memory_budget_check(const struct td_memory_budget *budget);
/* Appends "memory":{...} and a comma. */
void td_memory_budget_status(const struct td_memory_budget *budget, struct pr_buffer *fields);

#endif
