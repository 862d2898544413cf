/*
 * together.h - the built-in command "$Together", whose parts take effect atomically
 * (docs/together.md).
 *
 * Its payload is a Batch of troupe.proto with one Call for each part. Its response's payload is an
 * Answers message: one Answer for each part, or only the Answer of the part that failed. The
 * call_id of an Answer is the index of its part.
 *
 * Memory: parts borrow the payload that they were read from.
 */
#ifndef PROTO_TOGETHER_H
#define PROTO_TOGETHER_H

#include "proto/wire.h"

#define PR_TOGETHER_COMMAND "$Together"
#define PR_PARTS_MIN        2u
#define PR_PARTS_MAX        8u
#define PR_TOGETHER_BYTES   (128u * 1024u) /* the limit for the whole payload */
#define PR_TOGETHER_ID      16u            /* bytes of a transaction's id */

struct pr_part {
	struct rt_bytes type, id, name, payload;
	uint64_t expected; /* as in struct pr_call */
	uint32_t index;    /* the part's place in the caller's list */
	bool json;
};

struct pr_parts {
	struct pr_part at[PR_PARTS_MAX];
	uint32_t count;
};

static inline bool pr_together_is_call(const struct pr_call *in)
{
	return in->kind == 0 && rt_bytes_is(in->name, PR_TOGETHER_COMMAND);
}

/* Decodes the parts, and sorts them into the order in which their entities are locked: by type, and
 * then by id. Returns RT_E_INVAL or RT_E_TOOLARGE if the parts are malformed, fewer than `least`,
 * too many or too large, or if an entity occurs twice. Does not validate types, ids and names. */
rt_err pr_parts_read(
	struct rt_bytes payload, uint32_t least, struct pr_parts *out, struct rt_errinfo *info);

/* Returns the part as a command with no other fields. */
struct pr_call pr_part_call(const struct pr_part *part);

#endif
