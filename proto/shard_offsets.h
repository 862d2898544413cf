/*
 * shard_offsets.h - parses and prints lists of log offsets by shard, with which a command declares
 * the events that it depends on.
 *
 * The parser accepts a feed position (position.h), whose history marks it ignores, or the form
 * SHARD:OFFSET,SHARD:OFFSET... The printer writes the second form, in ascending order of shards,
 * with each shard at most once and offsets from 1.
 *
 * Limits: at most PR_SHARD_OFFSETS_MAX shards, and PR_SHARD_OFFSETS_BYTES of printed text. Input
 *         may have up to PR_SHARD_OFFSETS_READ_BYTES, because a feed position also has a dot for
 *         each shard without an offset.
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
	uint32_t count; /* 0 means the position before all events */
};

/* Parses the text for a store with shard_count shards. Returns NULL on success. Otherwise returns
 * an error text, worded to follow the name of the field. */
const char *pr_shard_offsets_parse(
	struct rt_bytes text, uint32_t shard_count, struct pr_shard_offsets *out);
/* Prints the offsets without a terminating NUL, and returns the length. It is at most
 * PR_SHARD_OFFSETS_BYTES for any value that the parser accepted. */
size_t pr_shard_offsets_print(
	const struct pr_shard_offsets *shard_offsets, char out[PR_SHARD_OFFSETS_BYTES]);

#endif
