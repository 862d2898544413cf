/*
 * shard_offsets.h - places in the logs of shards, as a command says that it depends on them: a feed's
 * token (position.h; its marks are passed over) or SHARD:OFFSET,SHARD:OFFSET...
 *
 * Both are read, the second form is written: ascending by shard, no shard twice, offsets from 1.
 * Limits: PR_SHARD_OFFSETS_MAX shards, PR_SHARD_OFFSETS_BYTES of the written form; what is read is bounded by
 *         PR_SHARD_OFFSETS_READ_BYTES, as a token has a dot for shards without an offset too.
 */
#ifndef PROTO_SHARD_OFFSETS_H
#define PROTO_SHARD_OFFSETS_H

#include <stdint.h>

#include "runtime/base/bytes.h"

#define PR_SHARD_OFFSETS_MAX        64u
#define PR_SHARD_OFFSETS_BYTES      1024u
#define PR_SHARD_OFFSETS_READ_BYTES 32768u

struct pr_shard_offset {
	uint32_t shard;
	uint64_t offset;
};
struct pr_shard_offsets {
	struct pr_shard_offset at[PR_SHARD_OFFSETS_MAX];
	uint32_t count; /* 0: a position before everything */
};

/* NULL, or what is wrong, in words that go behind the field's name. shard_count: of the store. */
const char *pr_shard_offsets_parse(
	struct rt_bytes text, uint32_t shard_count, struct pr_shard_offsets *out);
/* Returns the size, which is at most PR_SHARD_OFFSETS_BYTES for what parse accepted. No NUL at the end. */
size_t pr_shard_offsets_print(
	const struct pr_shard_offsets *shard_offsets, char out[PR_SHARD_OFFSETS_BYTES]);

#endif
