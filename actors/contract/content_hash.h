/*
 * content_hash.h - a number that stands for what a command says.
 *
 * It is kept with the command's id, so that the same id with another command is told from a repeat.
 * The same fields with the same values give the same number, however a client writes them: as JSON
 * or protobuf, in any order, with defaults or without, known to this version or not. What a call
 * says beside its payload (deadline, expected version, what it depends on) is no content.
 */
#ifndef ACTORS_CONTRACT_CONTENT_HASH_H
#define ACTORS_CONTRACT_CONTENT_HASH_H

#include <protobuf-c/protobuf-c.h>

#include "proto/wire.h"
#include "runtime/base/arena.h"

/* A number that the call brought is odd, one that was worked out is even; 0: not known. */
#define AC_CONTENT_GIVEN 1u

/* message: what the call's payload was unpacked to. What it takes from the arena stays there. */
uint32_t ac_content_of(
	struct rt_arena *arena, const struct pr_call *call, const ProtobufCMessage *message);
/* The same from a hash of the payload. */
uint32_t ac_content_of_hash(const struct pr_call *call, uint64_t payload);

#endif
