/* together_calls.h - the calls that shards make to each other for a transaction, and the struct
 * that makes a command a part of a transaction (actors/together/together.h). */
#ifndef ACTORS_CALL_TOGETHER_CALLS_H
#define ACTORS_CALL_TOGETHER_CALLS_H

#include "actors/call/call.h"
#include "persistence/together.h"

/* A built-in command of every entity that only nodes may send. Its payload is a struct ac_step. */
#define AC_PART_COMMAND "$Part"
/* A query to this type lists the locks of one shard. The call's id is the shard number. */
#define AC_LOCKS_TYPE   "$locks"

#define AC_TOGETHER_IS_OFF                                                                        \
	"commands cannot be sent together yet; run `troupe cluster upgrade` once every node has " \
	"version 0.13.0 or later"
/* An error message. Its arguments are the command's name and the aggregate type. */
#define AC_NEVER_ALONE                                                                         \
	"the command %.*s of %.*s must not be sent alone; send it together with the commands " \
	"that belong to it"

static inline bool ac_part_is_call(const struct pr_call *in)
{
	return in->kind == 0 && rt_bytes_is(in->name, AC_PART_COMMAND);
}

struct ac_decision;
struct ac_entity;

/* Says how a part of a transaction is looked up to detect that it is a retry. */
enum ac_part_lookup {
	/* the first part: a retry of the whole transaction is recognised by its command id */
	AC_PART_BY_COMMAND_ID,
	AC_PART_NEVER, /* No lookup: a later part that is known not to be a retry. */
	AC_PART_BY_TRANSACTION,
	/* Like AC_PART_BY_TRANSACTION, but the part fails with GONE instead of running if no
	 * response is stored. */
	AC_PART_ONLY_LOOKUP
};

/* Makes a command a part of a transaction. Such a command is never forwarded, and its response goes
 * straight to its `done` callback. */
struct ac_part {
	/* Writes the record with the command's result. It is called instead of ac_decision_append,
	 * and has the same return value. */
	const char *(*write)(struct ac_entity *entity, struct ac_call *call, struct ps_record *head,
		const struct ac_decision *decision);
	enum ac_part_lookup lookup;
	bool is_last;
	/* True if this node stopped serving the shard before anything was written for the call. */
	bool is_handed_back;
	/* The transaction that this part belongs to. If the command turns out to be a retry, this
	 * is replaced by the transaction that is stored with the original. */
	struct ps_together together;
};

#endif
