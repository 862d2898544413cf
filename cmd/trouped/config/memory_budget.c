/* memory_budget.c - computes how much memory each part of the node may use under the current
 * settings. */
#include "cmd/trouped/config/memory_budget.h"

#include <inttypes.h>
#include <string.h>
#include <uv.h>

#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/http/http_server.h"
#include "proto/status_fields.h"
#include "runtime/base/budget.h"
#include "runtime/base/log.h"
#include "runtime/base/memory.h"

#define HTTP_SHARE 3u /* HTTP gets a third of the memory budget for connections */

enum {
	BUDGET_PROGRAM,
	BUDGET_ENTITIES,
	BUDGET_STORE,
	BUDGET_IDS,
	BUDGET_REPLICATION,
	BUDGET_FEEDS,
	BUDGET_VIEWS,
	BUDGET_CALLS,
	BUDGET_HTTP,
	BUDGET_CONNECTIONS,
	BUDGET_EFFECTS,
	BUDGET_PARTS
};

static const char *const names[BUDGET_PARTS] = {"program", "entities", "store", "commandIds",
	"replication", "feeds", "views", "calls", "http", "connections", "effects"};

static uint64_t budget_per_connection(const struct td_config *config)
{
	return config->security.encrypts ? RT_BUDGET_TLS_BYTES : RT_BUDGET_CONNECTION_BYTES;
}

/* Returns the limit of HTTP connections. By default they get 2/3 of the memory for HTTP
 * connections, because the server also allows one event stream for every two connections. */
uint32_t td_memory_budget_http_connections(const struct td_config *config)
{
	if (strcmp(config->http, "none") == 0) {
		return 0;
	}
	if (config->http_connections != 0) {
		return (uint32_t)config->http_connections;
	}
	uint64_t fit = rt_budget(RT_BUDGET_CONNECTIONS) / HTTP_SHARE * 2 / 3 /
		       budget_per_connection(config);
	return fit < TD_CONNECTIONS_MAX ? (uint32_t)fit : TD_CONNECTIONS_MAX;
}

static void budget_divide(const struct td_memory_budget *budget, uint64_t parts[BUDGET_PARTS])
{
	const struct td_config *config = budget->config;
	uint32_t shards = atomic_load(&budget->shards);
	uint64_t http = td_memory_budget_http_connections(config);
	memset(parts, 0, BUDGET_PARTS * sizeof(*parts));
	parts[BUDGET_PROGRAM] = rt_budget(RT_BUDGET_PROGRAM);
	if (config->writes && shards > 0) {
		parts[BUDGET_ENTITIES] = config->node.memory_bytes;
		parts[BUDGET_STORE] = rt_budget(RT_BUDGET_BLOCKS) + rt_budget(RT_BUDGET_MEMTABLES) +
				      rt_budget(RT_BUDGET_UNINDEXED) +
				      rt_budget(RT_BUDGET_SNAPSHOTS);
		parts[BUDGET_IDS] = sh_node_id_bytes(shards);
		parts[BUDGET_REPLICATION] =
			sh_node_replica_bytes(shards) + rt_budget(RT_BUDGET_PEERS);
		parts[BUDGET_FEEDS] = rt_budget(RT_BUDGET_TAILS) + rt_budget(RT_BUDGET_PAGES);
	}
	if (config->views) {
		parts[BUDGET_VIEWS] = rt_budget(RT_BUDGET_VIEWS) + rt_budget(RT_BUDGET_BATCHES);
	}
	parts[BUDGET_EFFECTS] = config->effects.on ? TD_EFFECTS_BYTES : 0;
	parts[BUDGET_CALLS] = rt_budget(RT_BUDGET_CALLS) + rt_budget(RT_BUDGET_MESSAGES) +
			      rt_budget(RT_BUDGET_HELD);
	parts[BUDGET_HTTP] = http > 0 ? rt_budget(RT_BUDGET_HTTP) : 0;
	parts[BUDGET_CONNECTIONS] = (atomic_load(&budget->connections) + http + http / 2) *
				    budget_per_connection(config);
}

uint64_t td_memory_budget_sum(const struct td_memory_budget *budget)
{
	uint64_t parts[BUDGET_PARTS];
	uint64_t sum = 0;
	budget_divide(budget, parts);
	for (size_t i = 0; i < BUDGET_PARTS; i++) {
		sum = parts[i] > INT64_MAX - sum ? INT64_MAX : sum + parts[i];
	}
	return sum;
}

void td_memory_budget_check(const struct td_memory_budget *budget)
{
	uint64_t sum = td_memory_budget_sum(budget);
	if (sum > rt_memory_limit()) {
		rt_log(RT_LOG_WARN, "trouped",
			"the memory budgets add up to %" PRIu64
			" MiB, but this process is limited to %" PRIu64
			" MiB, so it may be killed under load. Raise the limit, or lower --memory, "
			"--connections and --http-connections",
			sum >> 20, rt_memory_limit() >> 20);
	}
}

void td_memory_budget_status(const struct td_memory_budget *budget, struct pr_buffer *fields)
{
	uint64_t parts[BUDGET_PARTS];
	size_t resident = 0;
	(void)uv_resident_set_memory(&resident);
	budget_divide(budget, parts);
	pr_json_raw(fields, PR_FIELD(memory), "{");
	pr_json_uint(fields, PR_FIELD(residentBytes), resident);
	pr_json_uint(fields, PR_FIELD(budgetBytes), td_memory_budget_sum(budget));
	pr_json_uint(fields, PR_FIELD(limitBytes), rt_memory_limit());
	pr_json_raw(fields, PR_FIELD(budgets), "{");
	for (size_t i = 0; i < BUDGET_PARTS; i++) {
		pr_json_uint(fields, names[i], parts[i] < INT64_MAX ? parts[i] : INT64_MAX);
	}
	pr_buffer_str(fields, "}},");
}
