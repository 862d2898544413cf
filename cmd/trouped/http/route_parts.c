/* route_parts.c - handles the commands that an application's route sends as one transaction. */
#include "cmd/trouped/http/route_parts.h"

#include "actors/module/parts.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/request.h"
#include "runtime/base/assert.h"

void td_route_parts_expect(struct td_request *request)
{
	struct pr_call *in = &request->call.in;
	struct pr_call calls[PR_PARTS_MAX];
	if (!request->http.has_parts || in->expected == 0) {
		return;
	}
	const size_t count = ac_parts_unpack(request->http.payload, calls);
	calls[0].expected = in->expected;
	const struct rt_bytes packed = ac_parts_join(calls, count);
	in->payload = rt_bytes_of(
		RT_MUST(rt_arena_copy(&request->arena, packed.data, packed.size)), packed.size);
	in->expected = 0;
	rt_bytes_free(packed);
}

static const ProtobufCMessage *route_parts_reply(
	struct td_request *request, const struct pr_call *part, struct rt_bytes payload)
{
	const ProtobufCMessageDescriptor *type =
		ac_parts_reply_of(request->server->options.registry, part);
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &request->arena};
	return type == NULL
		       ? NULL
		       : protobuf_c_message_unpack(type, &allocator, payload.size, payload.data);
}

void td_route_parts_decode(struct td_request *request)
{
	struct troupe_http_request *in = &request->in;
	struct rt_bytes rest = request->call.out.payload;
	struct pr_call calls[PR_PARTS_MAX];
	struct pr_answer out;
	in->parts = NULL;
	in->refused_part = 0;
	if (!request->http.has_parts) {
		return;
	}
	const size_t count = ac_parts_unpack(request->http.payload, calls);
	struct troupe_http_answer *parts =
		RT_MUST(rt_arena_alloc(&request->arena, count * sizeof(*parts)));
	for (size_t i = 0; i < count; i++) {
		parts[i] = (struct troupe_http_answer){.found = true, .error = ""};
	}
	while (pr_answers_next(&rest, &out) == 1 && out.call_id < count) {
		const struct pr_call *call = &calls[out.call_id];
		struct troupe_http_answer *part = &parts[out.call_id];
		part->message = route_parts_reply(request, call, out.payload);
		part->seq = out.seq;
		part->events = out.events;
		part->repeated = out.repeated;
		if (in->answer.refused) {
			in->refused_part = out.call_id;
		} else if (!rt_bytes_equal(call->type, request->call.in.type) ||
			   !rt_bytes_equal(call->id, request->call.in.id)) {
			/* Skips the call's own entity, which td_answer_decode has added. */
			td_position_write(&request->written, call->type, call->id, out.seq);
		}
	}
	in->answer.message = parts[in->refused_part].message;
	in->answer.seq = parts[in->refused_part].seq;
	in->parts = in->answer.refused ? NULL : parts;
}
