/*
 * shard_offsets.h - places in the logs of shards, as a command says that it depends on them: a feed's
 * token (position.h; its marks are passed over) or SHARD:OFFSET,SHARD:OFFSET...
 *
 * Both are read, the second form is written: ascending by shard, no shard twice, offsets from 1.
 * Limits: PR_PLACES_MAX shards, PR_PLACES_BYTES of the written form; what is read is bounded by
 *         PR_PLACES_READ_BYTES, as a token has a dot for shards without an offset too.
 */
#ifndef PROTO_SHARD_OFFSETS_H
#define PROTO_SHARD_OFFSETS_H

#include <stdint.h>

#include "runtime/base/bytes.h"

#define PR_PLACES_MAX        64u
#define PR_PLACES_BYTES      1024u
#define PR_PLACES_READ_BYTES 32768u

struct pr_place {
	uint32_t shard;
	uint64_t offset;
};
struct pr_places {
	struct pr_place at[PR_PLACES_MAX];
	uint32_t count; /* 0: a position before everything */
};

/* NULL, or what is wrong, in words that go behind the field's name. shard_count: of the store. */
const char *pr_places_parse(struct rt_bytes text, uint32_t shard_count, struct pr_places *out);
/* Returns the size, which is at most PR_PLACES_BYTES for what parse accepted. No NUL at the end. */
size_t pr_places_print(const struct pr_places *places, char out[PR_PLACES_BYTES]);

#endif
