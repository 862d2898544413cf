/*
 * control_record.h - the log records that a replica writes for Raft itself: the no-op that begins a
 * term, and membership changes.
 */
#ifndef SHARDING_REPLICA_CONTROL_RECORD_H
#define SHARDING_REPLICA_CONTROL_RECORD_H

#include "runtime/base/bytes.h"
#include "sharding/raft/members.h"

#define SH_CONTROL_BYTES 160u

struct sh_control_record {
	uint64_t term, time_ms;
	/* A random value that makes this term's first record unique, so that a log restored from a
	 * backup can be told from the original (history.h). */
	uint64_t salt;
	/* The shard's secret (region/shard_secret.c), two 64-bit words stored in the first record
	 * of a term. May be NULL. */
	const uint64_t *secret;
	/* The new membership; NULL for the no-op that begins a term. */
	const struct sh_members *members;
};

/* Encodes the control record into out, and returns its size in bytes. */
size_t sh_control_encode(const struct sh_control_record *own, uint8_t out[SH_CONTROL_BYTES]);
/* Extracts the shard's secret from the first record of a term. Returns false, leaving out
 * unchanged, if the record does not begin a term or holds no secret. */
bool sh_control_secret(struct rt_bytes record, uint64_t out[2]);

#endif
