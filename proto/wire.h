/*
 * wire.h - a hand-written codec for the hot-path messages of troupe.proto. It decodes a Batch into
 * slices of the received bytes, and encodes Answers directly into the outgoing message. Tests
 * compare it with protobuf-c. troupe.proto explains the fields.
 *
 * Memory: decoded calls and responses borrow the bytes that they were read from.
 * Limits: the decoder validates its input itself, and never trusts a length.
 */
#ifndef PROTO_WIRE_H
#define PROTO_WIRE_H

#include <stdint.h>

#include "proto/trace.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_CALLS_MAX      1024u
#define PR_BATCH_TOKEN    2u /* the number of the field Batch.token */
#define PR_ID_MAX         128u
#define PR_TYPE_MAX       32u
#define PR_NAME_MAX       64u
#define PR_COMMAND_ID_MAX 64u
#define PR_BY_MAX         64u
#define PR_METADATA_MAX   2048u
#define PR_PAYLOAD_MAX    (256u * 1024u)
/* the name of a ping that asks for the node's Route, the message that tells a client how to dial
 * that node directly */
#define PR_PING_ROUTE     "route"

struct pr_call {
	uint64_t call_id;
	struct rt_bytes type, id, name, payload, command_id;
	/* The command's causal dependencies (shard_offsets.h); empty if there are none. */
	struct rt_bytes depends_on;
	/* The position that a view must have reached; empty for any position. */
	struct rt_bytes position;
	struct rt_bytes by; /* name of the caller's token; empty if there is none */
	/* The caller's own metadata of a command (metadata.h); empty if there is none. */
	struct rt_bytes metadata;
	/* The sequence number that the entity must be at, plus 1; 0 for no check. */
	uint64_t expected;
	/* An offset in the entity's shard that a read must reflect; 0 for no such condition. */
	uint64_t after;
	uint32_t kind, timeout_ms;
	bool json, stale;
	/* True if a refusal is stored too, so that a retry is refused again and not decided
	 * anew. */
	bool settled;
	/* True if the client or the node generated the command id for this call, and reuses it only
	 * for retries until a response arrives. The node then need not store a command that changes
	 * nothing. */
	bool made;
	/* A hash by which the client identifies the command, for when a retry may have a different
	 * payload. The node compares this hash to recognize a retry; if it is 0, the node compares
	 * name and payload. */
	uint32_t content;
	/* Hashes of the sender's permissions and of the command, which tell a retry from another
	 * sender's command with the same id (actors/call/command_sender.h). Nodes pass them to each
	 * other; the auth layer overwrites a client's values. */
	uint32_t permissions;
	uint64_t fingerprint;
	struct pr_trace trace;
};

struct pr_answer {
	uint64_t call_id;
	uint32_t code, shard, retry_after_ms, events;
	uint64_t offset, seq, node;
	struct rt_bytes payload, error, command_id;
	struct rt_bytes route; /* an encoded Route; empty if there is none */
	bool repeated;
	bool lasting; /* with UNAVAILABLE: this node never serves such calls */
};

struct pr_route_fields {
	struct rt_bytes url;
	uint32_t shards;
	uint64_t identity;
};
/* Decodes a Route. Returns false if it is malformed. */
bool pr_route_read(struct rt_bytes message, struct pr_route_fields *out);

/* Iterates over the calls of a Batch. *cursor starts as the whole message. Returns 1 for a call, 0
 * at the end, and -1 if the message is malformed, after which the caller must stop.
 *
 * It accepts what pr_validate accepts for a Batch, but does not limit the number of fields, since a
 * field costs only nanoseconds and no memory here. The caller checks the PR_*_MAX sizes for each
 * call, so that an oversized call gets an error and the other calls are still served. */
int pr_batch_next(struct rt_bytes *cursor, struct pr_call *out);
/* Counts the calls of a Batch without decoding them, and returns the batch's token. Returns false
 * if the batch is malformed. */
bool pr_batch_count(struct rt_bytes batch, uint32_t *out, struct rt_bytes *out_token);

/* Returns the encoded size of a response as an item of Answers, including field tag and length. */
size_t pr_answer_size(const struct pr_answer *answer);
uint8_t *pr_answer_put(uint8_t *at, const struct pr_answer *answer);
/* Iterates over the responses in an Answers message, with the same results as pr_batch_next. */
int pr_answers_next(struct rt_bytes *cursor, struct pr_answer *out);
size_t pr_call_size(const struct pr_call *call);
uint8_t *pr_call_put(uint8_t *at, const struct pr_call *call);
/* Measure and encode a Call without its leading field tag and length, for a sender that adds fields
 * before or after it. */
size_t pr_call_body_size(const struct pr_call *call);
uint8_t *pr_call_body_put(uint8_t *at, const struct pr_call *call);

/* Varint functions, also for other hand-written codecs such as persistence/record.c. */
static inline size_t pr_varint_size(uint64_t value)
{
	return value == 0 ? 1 : (size_t)(63 - __builtin_clzll(value)) / 7 + 1;
}
static inline uint8_t *pr_varint_put(uint8_t *at, uint64_t value)
{
	while (value >= 0x80) {
		*at++ = (uint8_t)(value | 0x80);
		value >>= 7;
	}
	*at++ = (uint8_t)value;
	return at;
}
/* Decodes a varint, and returns the position after it. Returns NULL if the varint is truncated or
 * exceeds 64 bits. */
static inline const uint8_t *pr_varint_get(const uint8_t *at, const uint8_t *end, uint64_t *out)
{
	if (at < end && *at < 0x80) { /* Most tags and lengths have one byte. */
		*out = *at;
		return at + 1;
	}
	uint64_t value = 0;
	for (unsigned shift = 0; at < end && shift < 64; shift += 7) {
		uint8_t byte = *at++;
		if (shift == 63 && byte > 1) {
			return NULL;
		}
		value |= (uint64_t)(byte & 0x7f) << shift;
		if ((byte & 0x80) == 0) {
			*out = value;
			return at;
		}
	}
	return NULL;
}

#endif
