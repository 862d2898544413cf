/* descriptor_limits.c - computes the connection limits of the RPC and HTTP servers. */
#include "cmd/trouped/net/descriptor_limits.h"

#include <sys/param.h>

#include "runtime/base/budget.h"
#include "runtime/base/descriptors.h"
#include "runtime/base/log.h"

#define RPC_DESCRIPTORS_MAX (1u << 24)
#define RPC_OVERFLOW_MAX    1024u

struct td_net_limits td_net_limits_for_rpc(uint32_t wanted, uint32_t for_http, bool tls)
{
	uint32_t all = MIN((uint32_t)rt_descriptors_limit(), RPC_DESCRIPTORS_MAX);
	uint32_t overflow = MIN(all / 32 + 1, RPC_OVERFLOW_MAX);
	uint32_t most = all - all / 8 - overflow;
	if (wanted == 0) {
		/* RPC gets two thirds of the memory for connections, and HTTP the rest. */
		uint64_t memory = rt_budget(RT_BUDGET_CONNECTIONS) * 2 / 3;
		uint64_t fit = memory / (tls ? RT_BUDGET_TLS_BYTES : RT_BUDGET_CONNECTION_BYTES);
		wanted = (uint32_t)MIN(most - MIN(for_http, all / 4), fit);
	} else if (wanted > most) {
		rt_log(RT_LOG_WARN, "rpc",
			"--connections is %u, but the limit of %u open files (ulimit -n) allows "
			"only %u",
			wanted, all, most);
	}
	return (struct td_net_limits){.connections = MIN(wanted, most),
		.overflow = overflow,
		.descriptors = all,
		.ceiling = (int)most};
}

struct td_net_limits td_net_limits_for_http(uint32_t wanted)
{
	uint32_t all = (uint32_t)rt_descriptors_limit();
	uint32_t usable = (uint32_t)rt_descriptors_ceiling();
	uint32_t most = MIN(usable * 2 / 3, wanted);
	if (most < wanted) {
		rt_log(RT_LOG_WARN, "http",
			"this node takes %u connections and %u streams instead of %u and %u, "
			"because its limit of open files is %u (ulimit -n, LimitNOFILE)",
			most, most - most / 2, wanted, wanted - wanted / 2, all);
	}
	return (struct td_net_limits){.connections = most,
		.streams = most - most / 2,
		.overflow = (all - usable) / 4 + 1,
		.descriptors = all,
		.ceiling = (int)usable};
}
