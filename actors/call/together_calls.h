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

/* Says how a part is deduplicated. */
enum ac_part_lookup {
	AC_PART_BY_COMMAND_ID, /* the first part, which represents the caller's whole call */
	AC_PART_NEVER,         /* no lookup: not the first part, and known to be no retry */
	AC_PART_BY_TRANSACTION,
	/* Looked up by transaction id too, but fails with GONE if no response is stored. */
	AC_PART_ONLY_LOOKUP
};

/* Makes a command a part of a transaction. Such a command is never forwarded, and its response goes
 * straight to its `done` callback. */
struct ac_part {
	/* Called instead of ac_decision_append to write the decision; returns the same. */
	const char *(*write)(struct ac_entity *entity, struct ac_call *call, struct ps_record *head,
		const struct ac_decision *decision);
	enum ac_part_lookup lookup;
	bool is_last;
	bool is_handed_back; /* the shard was dropped before anything was written for the call */
	/* The part's transaction. For a retry, it is replaced by the stored transaction. */
	struct ps_together together;
};

#endif
