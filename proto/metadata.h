/*
 * metadata.h - validates, reads and encodes the metadata of a command: the text of a flat JSON
 * object of strings (<troupe/metadata.h>).
 *
 * The parser is written by hand, because it runs on shard threads and in the client library. It
 * allocates no memory.
 *
 * Threads: any thread may call these functions.
 * Failure: error texts name valid keys but never values, which are users' text.
 */
#ifndef PROTO_METADATA_H
#define PROTO_METADATA_H

#include "proto/wire.h"

#define PR_METADATA_KEYS_MAX 16u
#define PR_METADATA_KEY_MAX  64u
/* The prefix of every error about a call's metadata. It differs from "field metadata: ", which
 * would be an error about a payload's field of that name. */
#define PR_METADATA_ERROR    "metadata: "
/* The key in which the node names the sender of a command that came with a JWT, as ISSUER/ID. */
#define PR_METADATA_SUBJECT  "troupe.subject"

struct pr_metadata {
	uint32_t count;
	/* Slices of the text, without quotes. The values still have their JSON escapes. */
	struct rt_bytes keys[PR_METADATA_KEYS_MAX], values[PR_METADATA_KEYS_MAX];
};

/* Validates and splits metadata. Empty text has no keys. Returns RT_E_TOOLARGE if the text exceeds
 * PR_METADATA_MAX, and RT_E_INVAL for any other fault. `info` may be NULL. */
rt_err pr_metadata_parse(struct rt_bytes text, struct pr_metadata *out, struct rt_errinfo *info);

/* Encodes a NULL-terminated list of alternating keys and values into `room`, and returns the text,
 * which is empty for a NULL or empty list. The text is not validated. A list that is too large is
 * cut off after PR_METADATA_MAX + 1 bytes, so that pr_metadata_parse rejects it. */
#define PR_METADATA_BYTES (PR_METADATA_MAX + 1u)
struct rt_bytes pr_metadata_encode(const char *const *pairs, uint8_t room[PR_METADATA_BYTES]);

/* Returns metadata as a string for application code, copied into `room` unless it is empty. */
static inline const char *pr_metadata_string(struct rt_bytes text, char room[PR_METADATA_BYTES])
{
	if (text.size == 0 || text.size > PR_METADATA_MAX) {
		return "";
	}
	*rt_bytes_put(room, text) = '\0';
	return room;
}

#endif
