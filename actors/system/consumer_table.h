/*
 * consumer_table.h - names for calls to the consumer service (proto/consumers.proto), and the
 * built-in aggregate in which that service stores the state that must survive a change of leader.
 *
 * Each entity of the aggregate is a table of opaque rows in the meta group. Only the nodes write
 * to these tables. One of them holds the retention rules.
 *
 * Purity: like all aggregates, it uses no clock, randomness or I/O.
 */
#ifndef ACTORS_SYSTEM_CONSUMER_TABLE_H
#define ACTORS_SYSTEM_CONSUMER_TABLE_H

#include <troupe/aggregate.h>

#include "actors/system/consumer_table.pb-c.h"
#include "proto/wire.h"

#define AC_CONSUMERS_TYPE       "$consumers"
/* An operator skips an event by sending the command Skip to the entity process/NAME. The node
 * redirects that command to the consumer service, under this name. */
#define AC_CONSUMERS_STORE_SKIP "StoreSkip"
/* Values of Ask.verb for the call List (consumers.proto). "reread" drops the events that were read
 * ahead, and "current" waits briefly for subscriptions to catch up. */
#define AC_CONSUMERS_REREAD     "reread"
#define AC_CONSUMERS_CURRENT    "current"
#define AC_CONSUMER_TYPES_MAX   16u /* most aggregate types that a Join may name */
/* A "runner" value encodes the permissions of a projection worker's token (docs/worker-tokens.md).
 * The node puts it into Join.permissions. It is 0 without a token; otherwise these flags are its
 * low bits, and the rest is a hash of the token's permissions. */
#define AC_RUNNER_IS_NAMED      1u /* the token has the permission `projection NAME` */
/* the token has the permission `work` for every aggregate type that the worker's Join call names */
#define AC_RUNNER_WORKS         2u
#define AC_RUNNER_FLAGS         3u
/* The error of a running consumer whose workers were not all allowed to read the same events
 * (Registration.scope_has_changed). */
#define AC_CONSUMER_SCOPE_CHANGED                                                             \
	"its workers' tokens have had different feed permissions, so it may lack events and " \
	"erasures"
/* A Wait call asks whether a process manager has finished with certain events. If the caller may
 * not see other entities' ids and errors, the node puts this marker into the call's `position`
 * field, and the response then leaves those details out. */
#define AC_CONSUMERS_NO_DETAILS  "none"
#define AC_CONSUMER_TABLE_TYPE   "troupe.consumers"
#define AC_CONSUMER_REGISTRY_ID  "registry" /* the table of Registrations */
/* Subscriptions and outlets have no database, and are registered with these values of
 * `database`. */
#define AC_SUBSCRIPTION_DATABASE "subscription"
#define AC_OUTLET_DATABASE       "outlet"
/* Size limit of a table's keys and values, so that a whole table fits in one response. */
#define AC_CONSUMER_TABLE_BYTES  (768u * 1024u)

/* The node that receives a call to the service chooses the Raft group that serves it. Other nodes
 * must follow that choice, although they may learn of an upgrade at other times. So the call's
 * field `after` carries this constant, which exceeds all offsets, plus the group's number. */
#define AC_CONSUMERS_GROUP_0 (UINT64_C(1) << 62)

/* Returns the shard that serves the call, or `shard_count` for the meta group. */
static inline uint32_t ac_consumers_group_of(const struct pr_call *in, uint32_t shard_count)
{
	const uint64_t group = in->after - AC_CONSUMERS_GROUP_0;
	return group < shard_count ? (uint32_t)group : shard_count;
}

static inline bool ac_registration_is_outlet(const Troupe__Consumer__Registration *entry)
{
	return entry->subscription != NULL && entry->subscription->outlet.len > 0;
}

extern const struct troupe_aggregate ac_consumer_table_aggregate;

#endif
