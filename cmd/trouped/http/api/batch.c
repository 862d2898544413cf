/* batch.c - POST /v1/batch: sends the commands in the body as independent calls, and responds with
 * the result of each. */
#include <string.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "runtime/base/assert.h"

#define COMMANDS_MAX 100u

_Static_assert(COMMANDS_MAX <= UINT8_MAX, "one byte of a command id numbers the commands");

/* ---- the request ---- */

/* Returns the id of calls[index]: the request's id, and the number of earlier commands to the same
 * entity. An id need only be unique within its entity. Unlike the index, that number stays the same
 * in a retry that leaves out or reorders other entities, so such a retry runs nothing twice. */
static struct rt_bytes batch_command_id(
	struct td_request *request, const struct ac_call *calls, uint32_t index)
{
	const struct pr_call *in = &calls[index].in;
	const size_t size = sizeof(request->command_id);
	uint8_t *id = RT_MUST(rt_arena_copy(&request->arena, request->command_id, size));
	id[size - 1] = 0;
	for (uint32_t i = 0; i < index; i++) {
		if (rt_bytes_equal(calls[i].in.id, in->id) &&
			rt_bytes_equal(calls[i].in.type, in->type)) {
			id[size - 1]++;
		}
	}
	return rt_bytes_of(id, size);
}

void td_v1_batch(struct td_request *request)
{
	struct rt_bytes texts[COMMANDS_MAX];
	const uint32_t count = td_parts_split(request, 1, COMMANDS_MAX, texts);
	const size_t size = count * sizeof(struct ac_call);
	if (count == 0 || !td_body_reserve(request, size)) {
		return;
	}
	struct ac_call *calls = RT_MUST(rt_arena_alloc(&request->arena, size));
	memset(calls, 0, size);
	for (uint32_t i = 0; i < count; i++) {
		if (!td_parts_read(request, texts[i], i, &calls[i].in)) {
			return;
		}
		td_request_fill_command(request, batch_command_id(request, calls, i), &calls[i].in);
	}
	td_http_submit_batch(request, calls, count);
}

/* ---- the response ---- */

/* A result is the body that the command would get alone, with its status and headers as further
 * members. This function removes the body's closing brace, and appends the status. */
static void batch_add_status(struct pr_buffer *text, int status)
{
	text->size -= text->failed ? 0 : 1;
	pr_json_uint(text, "status", (uint64_t)status);
}

static void batch_add_accepted(
	struct td_request *request, const struct ac_call *call, struct pr_buffer *text)
{
	const struct pr_answer *out = &call->out;
	struct pr_buffer *position = &request->written;
	td_v1_add_accepted(text, out->seq, out->events, out->payload);
	batch_add_status(text, 200);
	if (out->seq > 0) {
		td_position_write(position, call->in.type, call->in.id, out->seq);
		pr_json_bytes(text, "position", rt_bytes_of(position->data, position->size));
		/* Send no X-Position: with all entities it would be too large for proxies. */
		position->size = 0;
	}
	if (out->repeated) {
		pr_json_bool(text, "replayed", true);
	}
}

/* Builds the error response of a single command in request->http, and moves it to `text`. */
static void batch_add_failed(
	struct td_request *request, const struct ac_call *call, struct pr_buffer *text)
{
	struct troupe_http *http = &request->http;
	request->call = (struct ac_call){.in = call->in, .out = call->out, .auth = call->auth};
	if (!td_answer_failed(request)) {
		td_v1_respond_refused(request, call->out.error, call->out.payload);
	}
	pr_buffer_add(text, http->text.data, http->text.size);
	batch_add_status(text, http->status);
	for (; http->headers != NULL; http->headers = http->headers->next) {
		if (strcmp(http->headers->name, "Retry-After") == 0) {
			pr_json_raw(text, "retryAfter", http->headers->value);
		}
	}
	ac_exchange_begin(http);
}

void td_v1_batch_answered(struct td_request *request)
{
	/* Each reply is bounded, but all of them together may exceed a buffer's default limit. */
	struct pr_buffer text = {.limit = SIZE_MAX};
	uint32_t failed = 0;
	bool limited = false;
	pr_buffer_str(&text, "{\"parts\":[");
	for (uint32_t i = 0; i < request->batch.count; i++) {
		struct ac_call *call = &request->batch.calls[i];
		if (call->out.code == TROUPE__CODE__CODE_OK) {
			batch_add_accepted(request, call, &text);
		} else {
			batch_add_failed(request, call, &text);
			limited |= call->auth.limited;
			failed++;
		}
		pr_buffer_str(&text, i + 1 < request->batch.count ? "}," : "}]");
		ac_call_clear(call);
	}
	pr_json_uint(&text, "failed", failed);
	pr_buffer_str(&text, "}");
	request->limited = limited;
	request->http.text.limit = text.limit;
	td_v1_respond(request, 200, &text);
	request->http.text.limit = 0;
}
