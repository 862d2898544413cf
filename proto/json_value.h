/*
 * json_value.h - handles JSON that has no protobuf descriptor: the payloads of aggregates that run
 * in workers.
 *
 * Threads: any thread may call these functions.
 * Limits:  the nesting depth is at most PR_DEPTH_MAX.
 */
#ifndef PROTO_JSON_VALUE_H
#define PROTO_JSON_VALUE_H

#include "runtime/base/arena.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Validates a client's JSON object by the rules of json.h, and normalizes *text to plain UTF-8, in
 * place or in the arena. *out_hash gets a hash of the value that does not depend on how the value
 * is written. Integers may exceed 64 bits. Returns RT_E_INVAL for bad input. */
rt_err pr_json_take_object(
	struct rt_arena *arena, struct rt_bytes *text, uint64_t *out_hash, struct rt_errinfo *info);
/* Validates any JSON value and turns it into a single line, so that it can be embedded in a line of
 * other JSON: surrounding whitespace is trimmed, and line breaks become spaces. The bytes are
 * modified in place. Returns RT_E_INVAL for bad input. */
rt_err pr_json_make_line(struct rt_bytes *text, struct rt_errinfo *info);

#endif
