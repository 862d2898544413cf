/* call_result.c - converts the node's response to a call into an HTTP error response, or into the
 * input for the handler's next step. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "actors/call/timer_calls.h"
#include "actors/module/parts.h"
#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/request.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

static void answer_again(struct td_request *request, uint32_t retry_after_ms)
{
	char seconds[16];
	snprintf(seconds, sizeof(seconds), "%u", retry_after_ms / 1000 + 1);
	troupe_http_header(&request->http, "Retry-After", seconds);
}

static int answer_status_of(uint32_t code)
{
	switch (code) {
	case TROUPE__CODE__CODE_CONFLICT:
		return 409;
	case TROUPE__CODE__CODE_BAD_REQUEST:
		return 400;
	case TROUPE__CODE__CODE_NOT_FOUND:
		return 404;
	case TROUPE__CODE__CODE_BUSY:
	case TROUPE__CODE__CODE_UNAVAILABLE:
		return 503; /* nothing was written */
	case TROUPE__CODE__CODE_UNKNOWN:
	case TROUPE__CODE__CODE_TIMEOUT:
		return 504; /* the command may have been written */
	case TROUPE__CODE__CODE_TOO_LARGE:
		return 413;
	case TROUPE__CODE__CODE_GONE: /* the position is from a log that has diverged */
		return 410;
	case TROUPE__CODE__CODE_UNAUTHENTICATED:
		return 401;
	case TROUPE__CODE__CODE_FORBIDDEN:
		return 403;
	default:
		return 500;
	}
}

static void answer_fail(struct td_request *request, int status, const struct pr_answer *out)
{
	request->limited = status == 429;
	if (status == 429 || status == 503) {
		answer_again(request, out->retry_after_ms);
	} else if (status == 401 || status == 403) {
		td_http_auth_challenge(request, status);
	}
	troupe_http_fail(&request->http, status, "%.*s", RT_BYTES_ARG(out->error));
}

void td_answer_refuse(struct td_request *request, const struct pr_answer *refusal)
{
	bool guesses = refusal->code == TROUPE__CODE__CODE_BUSY;
	answer_fail(request, guesses ? 429 : answer_status_of(refusal->code), refusal);
}

void td_answer_invalid(struct td_request *request, const char *text)
{
	char field[256] = "";
	if (strncmp(text, PR_METADATA_ERROR, strlen(PR_METADATA_ERROR)) == 0) {
		snprintf(field, sizeof(field), "Troupe-Metadata");
		text += strlen(PR_METADATA_ERROR);
	} else if (strncmp(text, "field ", 6) == 0) {
		size_t size = strcspn(text + 6, ":");
		snprintf(field, sizeof(field), "%.*s", (int)size, text + 6);
		text += 6 + size;
		text += strspn(text, ": ");
	}
	bool of_header = strcmp(field, "depends_on") == 0;
	ac_exchange_invalid(&request->http, of_header ? "X-Depends-On" : field, text);
}

/* Responds with 409, as documented for If-Match, or with 412 for If-None-Match: *. */
static void respond_conflict(struct td_request *request)
{
	char text[80];
	int status = request->preconditions.is_new ? 412 : 409;
	int size = snprintf(text, sizeof(text), "{\"error\":\"conflict\",\"sequenceNr\":%llu}",
		(unsigned long long)request->call.out.seq);
	troupe_http_respond_text(&request->http, status, NULL, text, (size_t)size);
}

void td_answer_reused(struct td_request *request)
{
	static const char text[] =
		"{\"error\":\"this Idempotency-Key was used before, with another content; use a "
		"new key for each request that is not a retry\",\"field\":\"Idempotency-Key\"}";
	troupe_http_respond_text(&request->http, 422, NULL, text, sizeof(text) - 1);
}

/* Returns true if `error` means that the request's Idempotency-Key was used before for another
 * request. The node reports a reused command id, which is derived from that key. */
static bool is_reused(const struct td_request *request, const char *error)
{
	return request->preconditions.keyed &&
	       request->call.in.kind == TROUPE__KIND__KIND_COMMAND &&
	       strstr(error, "command id was used before") != NULL;
}

bool td_answer_failed(struct td_request *request)
{
	const struct pr_answer *out = &request->call.out;
	bool reads = request->call.in.kind != TROUPE__KIND__KIND_COMMAND;
	if (out->code == TROUPE__CODE__CODE_OK || out->code == TROUPE__CODE__CODE_REFUSED ||
		(out->code == TROUPE__CODE__CODE_NOT_FOUND && reads)) {
		return false;
	}
	int status = request->call.auth.limited ? 429 : answer_status_of(out->code);
	char error[512];
	snprintf(error, sizeof(error), "%.*s", RT_BYTES_ARG(out->error));
	if (status == 400 && is_reused(request, error)) {
		td_answer_reused(request);
	} else if (status == 400) {
		td_answer_invalid(request, error);
	} else if (status == 409) {
		respond_conflict(request);
	} else {
		answer_fail(request, status, out);
	}
	ac_call_clear(&request->call);
	return true;
}

/* Returns the descriptor of the reply to the completed call, or NULL if the call has no reply. */
static const ProtobufCMessageDescriptor *answer_reply_of(const struct td_request *request)
{
	const struct pr_call *in = &request->call.in;
	const struct ac_type *type = ac_registry_find(request->server->options.registry, in->type);
	if (type == NULL) {
		return NULL;
	}
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	bool command = in->kind == TROUPE__KIND__KIND_COMMAND;
	int index = command ? ac_type_command(type, in->name) : ac_type_query(type, in->name);
	return index < 0 ? NULL
	       : command ? aggregate->commands[index].reply
			 : aggregate->queries[index].reply;
}

const ProtobufCMessage *td_request_unpack(struct td_request *request,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes packed)
{
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, &request->arena};
	return descriptor == NULL ? NULL
				  : protobuf_c_message_unpack(
					    descriptor, &allocator, packed.size, packed.data);
}

/* If the handler has sent a transaction, fills request->in with the result of each command, and
 * adds the commands' entities to the X-Position header. */
static void answer_decode_parts(struct td_request *request)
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
		part->message = td_request_unpack(request,
			ac_parts_reply_of(request->server->options.registry, call), out.payload);
		part->seq = out.seq;
		part->events = out.events;
		part->repeated = out.repeated;
		if (in->answer.refused) {
			in->refused_part = out.call_id;
		} else if (!rt_bytes_equal(call->type, request->call.in.type) ||
			   !rt_bytes_equal(call->id, request->call.in.id)) {
			/* The `if` skips the entity that the call addresses: td_answer_decode has
			 * added its position. */
			td_position_write(&request->written, call->type, call->id, out.seq);
		}
	}
	in->answer.message = parts[in->refused_part].message;
	in->answer.seq = parts[in->refused_part].seq;
	in->parts = in->answer.refused ? NULL : parts;
}

/* Returns the field "parked" of a view's JSON result: how many events the projection has set aside,
 * and the result therefore does not reflect. */
static uint64_t parked_in(struct rt_bytes view)
{
	static const char name[] = "],\"position\":";
	static const char parked[] = ",\"parked\":";
	const char *end = view.size == 0 ? NULL : memrchr(view.data, ']', view.size);
	size_t left = end == NULL ? 0 : view.size - (size_t)((const uint8_t *)end - view.data);
	const char *at = left < sizeof(name) || memcmp(end, name, sizeof(name) - 1) != 0
				 ? NULL
				 : memmem(end, left, parked, sizeof(parked) - 1);
	/* The JSON is not NUL-terminated, but its closing brace stops strtoull. */
	return at == NULL ? 0 : strtoull(at + sizeof(parked) - 1, NULL, 10);
}

void td_answer_decode(struct td_request *request)
{
	const struct pr_answer *out = &request->call.out;
	struct troupe_http_answer *answer = &request->in.answer;
	const char *error = "";
	if (out->error.size > 0) {
		error = rt_arena_copy(&request->arena, out->error.data, out->error.size);
	}
	*answer = (struct troupe_http_answer){.refused = out->code == TROUPE__CODE__CODE_REFUSED,
		.found = out->code != TROUPE__CODE__CODE_NOT_FOUND,
		.error = error == NULL ? "" : error,
		.seq = out->seq,
		.events = out->events,
		.repeated = out->repeated};
	if (request->call.in.kind == TROUPE__KIND__KIND_VIEW) {
		request->parked = parked_in(out->payload);
	}
	/* Calls about timers, runs and consumers return a protobuf Listing, which the route parses
	 * itself and which has no position. */
	const enum ac_server server = ac_call_server(&request->call);
	bool lists = server == AC_BY_TIMERS || server == AC_BY_RUNS || server == AC_BY_CONSUMERS;
	if (request->call.in.kind == TROUPE__KIND__KIND_VIEW || request->json || lists) {
		answer->json = rt_arena_copy(&request->arena, out->payload.data, out->payload.size);
		answer->json_size = out->payload.size;
	} else if (answer->found) {
		answer->message =
			td_request_unpack(request, answer_reply_of(request), out->payload);
	}
	if (request->call.in.kind == TROUPE__KIND__KIND_COMMAND &&
		out->code == TROUPE__CODE__CODE_OK && !lists) {
		request->preconditions.done++;
		request->preconditions.repeated += out->repeated ? 1 : 0;
		td_position_write(
			&request->written, request->call.in.type, request->call.in.id, out->seq);
	}
	answer_decode_parts(request);
	ac_call_clear(&request->call);
}
