/*
 * operations.h - everything that a call can ask for. Each operation has one row in operations.def,
 * which says who serves it, whether it only reads, which feature and permission it needs, and
 * whether it is audited. A call's row is looked up when the call enters the node, and all layers
 * then use `call->operation`. A call without a row of its own is refused there.
 *
 * The layers that know features and permissions expand those two columns themselves
 * (sharding/region/call_check.c, cmd/trouped/auth/authorize.c).
 *
 * Threads: any thread.
 */
#ifndef ACTORS_CALL_OPERATIONS_H
#define ACTORS_CALL_OPERATIONS_H

#include "actors/call/call.h"

enum ac_operation_id {
#define ROW(id, ...) AC_OP_##id,
#include "actors/call/operations.def"
#undef ROW
	AC_OPERATIONS
};

/* Who serves an operation. A node forwards a call to a leader only for AC_BY_ENTITY and the values
 * after it. */
enum ac_server {
	AC_BY_NOBODY,      /* there is no such operation */
	AC_BY_LISTENER,    /* the RPC or HTTP server that received the call */
	AC_BY_NODE,        /* the node that received the call, which may ask other nodes */
	AC_BY_FEED,        /* the contacted node, from the events of all shards */
	AC_BY_SESSION,     /* the node that a worker's connection leads to, directly or forwarded */
	AC_BY_VIEWS,       /* the daemon of a node that keeps views, or receives webhooks */
	AC_BY_ENTITY,      /* the entity, at the leader of its shard */
	AC_BY_TOGETHER,    /* that leader's transactions */
	AC_BY_COORDINATOR, /* the leader of the meta group */
	/* the leader of the shard that the consumer's name hashes to (its home shard) */
	AC_BY_CONSUMERS,
	AC_BY_INLETS, /* the leader of the shard that stores the inlets */
	/* For the following services, the call's field `id` holds a shard number instead of an
	 * entity id. */
	AC_BY_LOG,
	AC_BY_LOCKS,
	/* Calls to the following services may also have the id "all". The contacted node then fans
	 * the call out to the shards. */
	AC_BY_FIND,
	AC_BY_TIMERS,
	AC_BY_SWEEPS,
	AC_BY_RUNS
};

enum ac_operation_flag {
	AC_OP_IS_READ = 1, /* changes nothing, so it is safe to retry */
	/* AUDITED in operations.def: goes into the audit log if the caller has a token */
	AC_OP_IS_AUDITED = 2,
	/* REMOVES: cannot be undone, so it is audited even if the caller has no token */
	AC_OP_IS_REMOVAL = 4,
	/* WAITS: may wait long, so it ends when the caller's token stops being valid */
	AC_OP_IS_WAITING = 8,
	/* POLLS: waits for events, and counts toward a token's limit on concurrent reads of
	 * events */
	AC_OP_IS_POLL = 16,
	/* TO_ALL: users address this operation to the id "all". A call with any other id is
	 * internal, and needs the permission `admin`. */
	AC_OP_IS_TO_ALL = 32,
	/* NOT_FOUND: if the operation's server is AC_BY_NOBODY, the call fails with NOT_FOUND
	 * instead of BAD_REQUEST */
	AC_OP_IS_NOT_FOUND = 64,
};

struct ac_operation {
	struct rt_bytes type, name; /* `data` is NULL if the row matches any */
	uint32_t kinds;             /* a bit for each Troupe__Kind that the row matches */
	enum ac_server server;
	uint32_t flags;
};
extern const struct ac_operation ac_operations[AC_OPERATIONS];

/* Returns true for Troupe's own types and services, which a `*` in a permission does not cover. */
bool ac_type_is_internal(struct rt_bytes type);
/* Returns the index of the row of ac_operations that matches the call. For a call to an
 * application's entity, the table is not searched. */
enum ac_operation_id ac_operation_find(const struct pr_call *in);
/* Sets the error response for a call that names no operation that the node serves (ac_call_server
 * is AC_BY_NOBODY). */
void ac_operation_refuse(struct ac_call *call);

/* Sets call->operation to the call's row in ac_operations, unless the auth module has just looked
 * that up while admitting the call. */
static inline void ac_call_look_up(struct ac_call *call)
{
	if (!call->auth.has_operation) {
		call->operation = (uint8_t)ac_operation_find(&call->in);
	}
	call->auth.has_operation = false; /* The call may be reused for another operation. */
}

static inline enum ac_server ac_call_server(const struct ac_call *call)
{
	return ac_operations[call->operation].server;
}

static inline bool ac_call_has(const struct ac_call *call, enum ac_operation_flag flag)
{
	return (ac_operations[call->operation].flags & flag) != 0;
}

/* Returns true if the call goes to a built-in service, such as the entity search, with the id
 * "all", which asks about all shards. */
static inline bool ac_call_is_to_all(const struct ac_call *call)
{
	return ac_call_server(call) >= AC_BY_FIND && rt_bytes_is(call->in.id, "all");
}

#endif
