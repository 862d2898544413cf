/* mapper_call.c - wraps a mapper's input, and unwraps and checks its result. */
#include "cmd/trouped/outlets/mapper_call.h"

#include "proto/json_value.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define ENTITY_CALLS 128u /* as many as one turn takes */
#define CALL_MS      5000u

struct pr_call td_mapper_call(
	const char *mapper, uint32_t number, struct pr_buffer *input, struct rt_arena *arena)
{
	const struct rt_bytes json = pr_buffer_move(input, arena);
	struct pr_call call = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(mapper),
		.name = rt_bytes_str("Map"),
		.json = true,
		.timeout_ms = CALL_MS};
	pr_buffer_number(input, number / ENTITY_CALLS);
	call.id = pr_buffer_move(input, arena);
	pr_buffer_str(input, "{");
	pr_json_bytes(input, "json", json);
	pr_buffer_str(input, "}");
	call.payload = pr_buffer_move(input, arena);
	return call;
}

static rt_err mapper_check_members(struct rt_bytes object, const char *const *members,
	struct rt_arena *arena, struct rt_errinfo *info)
{
	for (struct pr_json_parts parts = pr_json_parts_of(object); pr_json_parts_next(&parts);) {
		const char *const *name = members;
		while (*name != NULL && !rt_bytes_is(pr_json_plain(parts.key, arena), *name)) {
			name++;
		}
		if (*name == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"the mapper has returned the unknown member %.*s",
				RT_BYTES_ARG(parts.key));
		}
	}
	return RT_OK;
}

rt_err td_mapper_result(const struct pr_answer *answer, const char *const *members,
	struct rt_arena *arena, struct rt_bytes *out, struct rt_errinfo *info)
{
	const uint32_t code = answer->code;
	if (code != TROUPE__CODE__CODE_OK) {
		const bool has_run = code == TROUPE__CODE__CODE_REFUSED ||
				     code == TROUPE__CODE__CODE_BAD_REQUEST ||
				     code == TROUPE__CODE__CODE_INTERNAL ||
				     code == TROUPE__CODE__CODE_TOO_LARGE;
		return rt_errinfo_set(info, has_run ? RT_E_INVAL : RT_E_AGAIN,
			"the mapper %s: %.*s", has_run ? "has failed" : "cannot be called",
			RT_BYTES_ARG(answer->error));
	}
	const struct rt_bytes text = rt_text_trim(pr_json_plain(
		pr_json_child(rt_text_trim(answer->payload), rt_bytes_str("json"), arena), arena));
	*out = rt_bytes_of(
		RT_MUST(rt_arena_copy(arena, rt_bytes_chars(text), text.size)), text.size);
	if (rt_bytes_is(text, "null")) {
		out->size = 0;
		return RT_OK;
	}
	if (!pr_json_begins(text, '{') || pr_json_make_line(out, info) != RT_OK) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the mapper must return an object, or nothing");
	}
	return mapper_check_members(*out, members, arena, info);
}
