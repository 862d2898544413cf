/*
 * content_hash.h - a hash of a command's content: its name and payload.
 *
 * The hash is stored with the command id, so that a retry can be told from a different command that
 * reuses the id. The same fields with the same values give the same hash however a client encodes
 * them: as JSON or protobuf, in any order, with or without defaults, and whether or not this
 * version knows the fields. The rest of a call (deadline, expected version, depends_on) is not
 * hashed.
 */
#ifndef ACTORS_CALL_CONTENT_HASH_H
#define ACTORS_CALL_CONTENT_HASH_H

#include <protobuf-c/protobuf-c.h>

#include "proto/wire.h"
#include "runtime/base/arena.h"

/* The lowest bit of a content hash. It is set if the caller supplied the hash, and clear if the
 * node computed it. A hash of 0 means unknown. */
#define AC_CONTENT_GIVEN 1u

/* Returns the content hash of a command. `message` is the call's unpacked payload. Scratch memory
 * comes from `arena`, and stays allocated there. */
uint32_t ac_content_of(
	struct rt_arena *arena, const struct pr_call *call, const ProtobufCMessage *message);
/* Returns the content hash of a command, given a hash of its payload. */
uint32_t ac_content_of_hash(const struct pr_call *call, uint64_t payload);

#endif
