/*
 * position_header.h - parses and writes the headers X-Position (events that a read must see) and
 * X-Depends-On (events that a command depends on).
 *
 * The value is a comma-separated list of TYPE|ID:SEQ (as the responses to writes have it),
 * SHARD:OFFSET, and position tokens of the feed. The first form names an event by its entity; the
 * caller looks up its shard and offset, one event at a time, and adds them. Delimiters and
 * non-ASCII bytes are written as %XX. The parser also accepts the unescaped ids, commas included,
 * that older releases wrote.
 *
 * The server resolves X-Position with its own authority, so a reader of views can read its own
 * writes, and learns no sequence numbers.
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
	/* For each shard, the highest offset in the header's items parsed so far. */
	uint64_t offsets[SH_SHARDS_MAX];
	/* For each offset, its history mark, which tells logs apart that have diverged after a
	 * restore (proto/position.h); 0 if not given. */
	uint32_t marks[SH_SHARDS_MAX];
	struct rt_bytes rest; /* the text that is not parsed yet */
	/* How many of the header's items parsed so far were whole feed positions. Their number is
	 * limited, because each costs a pass over all shards. */
	uint32_t tokens;
	/* The event whose offset the caller must look up when td_position_next returns
	 * TD_POSITION_EVENT. */
	struct rt_bytes type, id;
	uint64_t seq;
	char name[PR_TYPE_MAX + PR_ID_MAX + 2]; /* The storage of `type` and `id`. */
};

enum td_position_read {
	TD_POSITION_END,
	/* Look up the event, pass its shard and offset to td_position_add, and continue. */
	TD_POSITION_EVENT,
	TD_POSITION_MALFORMED
};

void td_position_begin(struct td_position *position, const char *text);
enum td_position_read td_position_next(struct td_position *position);
void td_position_add(struct td_position *position, struct pr_shard_offset place);

/* Appends TYPE|ID:SEQ to `out`, after a comma unless `out` is empty. */
void td_position_write(
	struct pr_buffer *out, struct rt_bytes type, struct rt_bytes id, uint64_t seq);

#endif
