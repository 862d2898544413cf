/*
 * mapper_call.h - calls a mapper: a user's function that an inlet or an outlet applies.
 *
 * A mapper is an aggregate without events. Its command Map has the input in the field `json`, as
 * text, and replies in the same form. So it needs nothing of a package but aggregates, and deploys,
 * permissions and alerts are theirs. Nothing is stored.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_OUTLETS_MAPPER_CALL_H
#define CMD_TROUPED_OUTLETS_MAPPER_CALL_H

#include "proto/json_spans.h"
#include "proto/wire.h"

/* Returns the call for the JSON in `input`, which is emptied. `number` counts the calls in flight,
 * which are spread over entities, and so over workers. */
struct pr_call td_mapper_call(
	const char *mapper, uint32_t number, struct pr_buffer *input, struct rt_arena *arena);
/* Sets *out to the object that the mapper has returned, or empties it for null. `members` lists the
 * allowed names, and ends with NULL. Returns RT_E_AGAIN if the mapper did not run, and RT_E_INVAL
 * if it has failed on this input. */
rt_err td_mapper_result(const struct pr_answer *answer, const char *const *members,
	struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info);

#endif
