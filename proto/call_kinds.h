/*
 * call_kinds.h - one table that says, for each kind of call, which component serves it, whether it
 * is read-only, and whether it may wait. The RPC and HTTP servers, the node and the region route
 * calls by this table.
 */
#ifndef PROTO_CALL_KINDS_H
#define PROTO_CALL_KINDS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/troupe.pb-c.h"

enum pr_by {
	PR_BY_NOBODY,   /* the kind is unknown */
	PR_BY_LISTENER, /* the RPC server that received the call */
	/* The leader of the entity's shard. Nodes forward only these calls and PR_BY_CLUSTER
	 * calls. */
	PR_BY_ENTITY,
	PR_BY_FEED,    /* any node, from the events of all shards */
	PR_BY_NODE,    /* the contacted node, which may ask others */
	PR_BY_CLUSTER, /* the leader of the meta group */
	PR_BY_SESSION, /* the contacted node, for a worker's session */
	PR_BY_VIEWS    /* a node that keeps views */
};

enum pr_waits {
	PR_WAITS_NEVER,
	PR_WAITS_FOR_EVENTS,  /* a long poll, which waits for events as long as the call allows */
	PR_WAITS_FOR_POSITION /* waits only if the call names a position for the view to reach */
};

struct pr_kind {
	enum pr_by by;
	bool reads; /* true if the call changes nothing, so it is safe to retry */
	enum pr_waits waits;
};

#define PR_KIND_LAST TROUPE__KIND__KIND_ENTITIES
extern const struct pr_kind pr_kinds[PR_KIND_LAST + 2];

/* Returns the table entry for a kind, never NULL. An unknown kind has PR_BY_NOBODY. */
static inline const struct pr_kind *pr_kind_of(uint32_t kind)
{
	return &pr_kinds[kind <= PR_KIND_LAST ? kind : PR_KIND_LAST + 1];
}

#endif
