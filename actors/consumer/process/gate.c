/* gate.c - sends the command Upgrade (sharding/cluster/cluster.proto) for the feature `runs`. */
#include "actors/consumer/process/gate.h"

#include "actors/catalog/features.h"
#include "proto/troupe.pb-c.h"

#define RETRY_MS 500u

bool ac_gate_open(
	const struct ac_registry *registry, const struct ac_request_port *port, uint64_t *retry_ms)
{
	const bool is_on = ac_feature_is_on(registry, AC_FEATURE_RUNS);
	if (!is_on && rt_thread_now_ms(port->thread) >= *retry_ms) {
		const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
			.type = rt_bytes_str("cluster"),
			.id = rt_bytes_str("cluster"),
			.name = rt_bytes_str("Upgrade"),
			.payload = rt_bytes_str("{\"feature_level\":6}"),
			.json = true};
		struct ac_request *request = NULL;
		*retry_ms = rt_thread_now_ms(port->thread) + RETRY_MS;
		/* Ignore the response: the new feature level arrives with the coordinator's next
		 * update. */
		ac_request_send(port, &request, &in, NULL, NULL);
		ac_request_cancel(&request);
	}
	return is_on;
}
