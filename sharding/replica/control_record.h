/*
 * control_record.h - records that a replica writes itself: the first of a term, and sets of members.
 */
#ifndef SHARDING_REPLICA_CONTROL_RECORD_H
#define SHARDING_REPLICA_CONTROL_RECORD_H

#include "runtime/base/bytes.h"
#include "sharding/raft/members.h"

#define SH_CONTROL_BYTES 160u

struct sh_control_record {
	uint64_t term, time_ms;
	uint64_t salt; /* random: no other history has this first record of a term (history.h) */
	/* Two words for the first record of a term (region/shard_secret.c), or NULL. */
	const uint64_t *secret;
	const struct sh_members *members; /* NULL: the first record of a term */
};

/* Returns the size. */
size_t sh_control_encode(const struct sh_control_record *own, uint8_t out[SH_CONTROL_BYTES]);
/* False, and `out` is unchanged: the record begins no term, or holds no secret. */
bool sh_control_secret(struct rt_bytes record, uint64_t out[2]);

#endif
