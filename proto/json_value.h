/*
 * json_value.h - JSON for which there is no descriptor: payloads of aggregates in workers.
 *
 * Threads: any.
 * Limits:  depth PR_DEPTH_MAX.
 */
#ifndef PROTO_JSON_VALUE_H
#define PROTO_JSON_VALUE_H

#include "runtime/base/arena.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* An object as a client wrote it, by the rules of json.h. *text becomes plain UTF-8, in place or in
 * the arena. *out_hash is the same however the same value is written. RT_E_INVAL. */
RT_NODISCARD rt_err pr_json_take_object(
	struct rt_arena *arena, struct rt_bytes *text, uint64_t *out_hash, struct rt_errinfo *info);
/* Any one value. Its bytes must be the caller's to change: blanks around it are cut off and line
 * ends become blanks, so that it can stand in a line of other JSON. RT_E_INVAL. */
RT_NODISCARD rt_err pr_json_make_line(struct rt_bytes *text, struct rt_errinfo *info);

#endif
