/*
 * log_calls.h - the queries with which backups read a shard's log as it is stored (log.proto). They
 * are routed like queries to an entity, so any node accepts them, and they wait while the shard has
 * no leader.
 *
 * Threads: the shard's thread. Pages are read on a reader thread.
 */
#ifndef SHARDING_REGION_LOG_CALLS_H
#define SHARDING_REGION_LOG_CALLS_H

#include "actors/call/call.h"

#define SH_LOG_TYPE  "$log"
#define SH_LOG_META  "meta" /* the id that selects the log of the meta group */
#define SH_LOG_END   "End"
#define SH_LOG_READ  "Read"
#define SH_LOG_AGAIN "\x08\x01" /* the message AskEnd, with `again` set */

/* Parses a log's id: a shard number, or "meta", which gives shard_count. Returns a number above
 * shard_count if there is no such log. */
uint32_t sh_log_of(struct rt_bytes id, uint32_t shard_count);

struct sh_group;
/* Handles a query of the type "$log", which reads the group's log or asks for its end. Returns
 * false if this node cannot respond now; the caller then still owns the call, and routes it to the
 * leader. */
bool sh_log_take(struct sh_group *group, struct ac_call *call);

#endif
