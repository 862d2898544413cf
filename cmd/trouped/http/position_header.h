/*
 * position_header.h - what X-Position and X-Depends-On say: events that a request has to see, or rests on.
 *
 * A list with commas of TYPE|ID:SEQ (as writes answer it), SHARD:OFFSET, and tokens of feeds. The
 * first form names an event by its entity; where it stands in its shard is looked up, one after the
 * other, and added by the reader of this. What would end an item or is no ASCII is written as %XX.
 * Read as well is what was written before that was so: ids as they are, commas included.
 *
 * Memory:  the text is borrowed.
 * Threads: any.
 */
#ifndef CMD_TROUPED_HTTP_POSITION_HEADER_H
#define CMD_TROUPED_HTTP_POSITION_HEADER_H

#include "proto/json.h"
#include "proto/position.h"
#include "proto/shard_offsets.h"
#include "proto/wire.h"
#include "sharding/shard.h"

struct td_position {
	uint64_t offsets[SH_SHARDS_MAX]; /* the highest that was named of each shard */
	uint32_t marks[SH_SHARDS_MAX];   /* of the history it is in; 0: not said */
	struct rt_bytes rest;            /* of the text */
	uint32_t tokens;                 /* of feeds so far; each costs a pass over all shards */
	/* The event to look up. */
	struct rt_bytes type, id;
	uint64_t seq;
	char name[PR_TYPE_MAX + PR_ID_MAX + 2]; /* where type and id stand */
};

enum td_position_read {
	TD_POSITION_END,
	TD_POSITION_EVENT, /* look it up, add its place, go on */
	TD_POSITION_MALFORMED
};

void td_position_begin(struct td_position *position, const char *text);
enum td_position_read td_position_next(struct td_position *position);
void td_position_add(struct td_position *position, struct pr_shard_offset place);

/* TYPE|ID:SEQ, behind a comma where there is something already. */
void td_position_write(
	struct pr_buffer *out, struct rt_bytes type, struct rt_bytes id, uint64_t seq);

#endif
