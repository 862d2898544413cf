/*
 * memory_budget.h - adds up the node's memory budgets (runtime/base/budget.h), and reports the sum
 * together with the memory in use.
 *
 * Threads:  any. `shards` and `connections` are atomic because they are set later, when the store
 *           and the RPC server are open.
 */
#ifndef CMD_TROUPED_CONFIG_MEMORY_BUDGET_H
#define CMD_TROUPED_CONFIG_MEMORY_BUDGET_H

#include <stdatomic.h>

#include "cmd/trouped/config/config.h"
#include "proto/json.h"

struct td_memory_budget {
	const struct td_config *config;
	_Atomic uint32_t shards;
	_Atomic uint32_t connections; /* the RPC server's connection limit */
};

/* Returns the maximum number of concurrent HTTP connections, or 0 if HTTP is off. */
uint32_t td_memory_budget_http_connections(const struct td_config *config);
/* Returns the sum of all memory budgets in bytes. */
uint64_t td_memory_budget_sum(const struct td_memory_budget *budget);
/* Logs a warning if the budgets add up to more than the process's memory limit. */
void td_memory_budget_check(const struct td_memory_budget *budget);
/* Appends the status field "memory":{...}, followed by a comma. */
void td_memory_budget_status(const struct td_memory_budget *budget, struct pr_buffer *fields);

#endif
