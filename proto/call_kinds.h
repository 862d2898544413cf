/*
 * call_kinds.h - one table of the kinds of calls: who answers each, whether it only reads, and
 * whether it may wait. The listener, the gateway, the node and the region ask it where a call goes.
 */
#ifndef PROTO_CALL_KINDS_H
#define PROTO_CALL_KINDS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/troupe.pb-c.h"

enum pr_by {
	PR_BY_NOBODY,   /* There is no such kind. */
	PR_BY_LISTENER, /* The listener that took the call. */
	PR_BY_ENTITY,   /* The leader of the entity's shard: the only calls that nodes forward, with
			* those to the cluster. */
	PR_BY_FEED,     /* Any node, from the events of all shards. */
	PR_BY_NODE,     /* The node that was asked, about itself. */
	PR_BY_CLUSTER,  /* The leader of the meta group. */
	PR_BY_SESSION,  /* The node that was asked, for a worker. */
	PR_BY_VIEWS     /* A node that keeps views. */
};

enum pr_waits {
	PR_WAITS_NEVER,
	PR_WAITS_FOR_EVENTS,  /* as long as the call allows */
	PR_WAITS_FOR_POSITION /* if the call names one */
};

struct pr_kind {
	enum pr_by by;
	bool reads; /* It changes nothing, so it can be done again. */
	enum pr_waits waits;
};

extern const struct pr_kind pr_kinds[TROUPE__KIND__KIND_WORK + 2];

/* Any number; never NULL. */
static inline const struct pr_kind *pr_kind_of(uint32_t kind)
{
	return &pr_kinds[kind <= TROUPE__KIND__KIND_WORK ? kind : TROUPE__KIND__KIND_WORK + 1];
}

#endif
