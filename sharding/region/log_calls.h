/*
 * log_calls.h - calls that read a shard's log as it is stored (log.proto). They travel like queries
 * of an entity, so any node takes them, and they wait for a leader where there is none.
 *
 * Threads: the worker of the shard; pages are read on a reader thread.
 */
#ifndef SHARDING_REGION_LOG_CALLS_H
#define SHARDING_REGION_LOG_CALLS_H

#include "actors/contract/call.h"

#define SH_LOG_TYPE "$log"
#define SH_LOG_META "meta" /* the id of the cluster's own */
#define SH_LOG_END  "End"
#define SH_LOG_READ "Read"

static inline bool sh_log_is_call(const struct pr_call *in)
{
	return rt_bytes_equal(in->type, rt_bytes_of(SH_LOG_TYPE, sizeof(SH_LOG_TYPE) - 1));
}

/* The log with this id; above shard_count: there is none. */
uint32_t sh_log_of(struct rt_bytes id, uint32_t shard_count);

struct sh_group;
/* False: this node cannot answer now, and the call is still the caller's. */
bool sh_log_take(struct sh_group *group, struct ac_call *call);

#endif
