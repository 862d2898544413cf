/* request.c - runs the steps of an admitted HTTP request's handler, and makes their calls. */
#include "cmd/trouped/http/request.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/content_hash.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/catalog/features.h"
#include "actors/module/parts.h"
#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/route_groups.h"
#include "cmd/trouped/http/sse.h"
#include "proto/together.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define IDLE_REQUESTS 2048u /* the most request structs that one loop keeps for reuse */
#define ARENA_BYTES   2048u

/* ---- life cycle ---- */
/* Clears the request, but keeps its small buffers for reuse. */
static void request_reset(struct td_request *request)
{
	struct pr_buffer *const texts[] = {
		&request->body.text, &request->http.text, &request->written};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		if (texts[i]->cap > TD_TEXT_KEPT) {
			pr_buffer_clear(texts[i]);
		}
		texts[i]->size = 0;
		texts[i]->failed = false;
	}
	td_sse_free(request);
	td_body_free(request);
	td_caller_done(&request->identity.caller);
	rt_arena_reset(&request->arena);
}

void td_request_free(struct td_request *request)
{
	td_sse_free(request);
	td_body_free(request);
	td_caller_done(&request->identity.caller);
	pr_buffer_clear(&request->body.text);
	pr_buffer_clear(&request->written);
	ac_exchange_done(&request->http);
	rt_arena_done(&request->arena);
	free(request);
}

void td_request_end(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	struct td_http_loop *loop = td_http_loop_of(conn);
	td_tracing_end(request);
	td_share_release(request->stream_owner, TD_SHARE_STREAMS, 1);
	if (request->waits) {
		request->server->streams--;
	}
	if (request->waits && conn->state != TD_CONN_CLOSED) {
		conn->owner = request->stream_owner;
		td_share_add(conn->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
		td_net_set_slot(&conn->base, TD_SLOT_ADMITTED);
	}
	conn->request = NULL;
	request->server->in_flight--;
	if (loop->idle_count == IDLE_REQUESTS) {
		td_request_free(request);
		return;
	}
	request_reset(request);
	request->next = loop->idle;
	loop->idle = request;
	loop->idle_count++;
}

void td_request_fail(struct td_request *request, int status, const char *text)
{
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		troupe_http_fail(&request->http, status, "%s", text);
	}
}

/* Returns the hash that the entity stores with a command, to tell a retry from another use of the
 * same command id. An application's handler may build its commands from what it has read, so the
 * hash is that of the request. A built-in route gets 0, so that the entity hashes the command
 * itself. */
static uint32_t content_of(const struct td_request *request)
{
	return request->match.route->builtin != NULL
		       ? 0
		       : (uint32_t)(request->content >> 32) | AC_CONTENT_GIVEN;
}

/* Returns the metadata that the handler has set, or else Troupe-Metadata. The node validates
 * both. */
static struct rt_bytes request_metadata(const struct td_request *request)
{
	const char *header = request->head.known[TD_HEADER_METADATA];
	return request->http.metadata.data != NULL || header == NULL ? request->http.metadata
								     : rt_bytes_str(header);
}

static enum ac_example_state request_example_state(const struct td_request *request)
{
	return td_route_example_state(request->server->options.registry, request->match.route);
}

/* If the handler sends a transaction, moves the expected sequence number (from If-Match) from the
 * transaction's call to its first command. */
static void request_expect_in_parts(struct td_request *request)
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

void td_request_fill_command(
	const struct td_request *request, struct rt_bytes command_id, struct pr_call *in)
{
	in->kind = TROUPE__KIND__KIND_COMMAND;
	in->command_id = command_id;
	in->content = content_of(request);
	in->made = !request->preconditions.keyed;
	in->depends_on = request->positions.depends_on;
	in->metadata = request_metadata(request);
	in->trace = request->tracing.trace;
}

static void request_call(struct td_request *request, uint32_t kind)
{
	const struct troupe_http *http = &request->http;
	struct pr_call *in = &request->call.in;
	*in = (struct pr_call){.kind = kind,
		.type = rt_bytes_str(http->type),
		.id = rt_bytes_str(http->id),
		.name = rt_bytes_str(http->name),
		.payload = http->payload,
		.json = request->json,
		.trace = request->tracing.trace};
	if (kind == TROUPE__KIND__KIND_COMMAND) {
		in->expected = request->preconditions.asked
				       ? 0
				       : td_preconditions_expected(&request->preconditions);
		request->preconditions.asked = true;
		request->command_id[16] = (uint8_t)request->in.step;
		td_request_fill_command(
			request, rt_bytes_of(request->command_id, sizeof(request->command_id)), in);
		request_expect_in_parts(request);
	} else if (kind == TROUPE__KIND__KIND_QUERY && request->match.route->builtin != NULL) {
		/* A query takes no metadata. Pass it on anyway, so that the node rejects it. An
		 * application's route is exempt, since it may query before it sends a command. */
		in->metadata = request_metadata(request);
	} else if (kind == TROUPE__KIND__KIND_VIEW) {
		in->position = request->positions.must_see;
	}
	if (request_example_state(request) != AC_EXAMPLE_NONE) {
		in->after = kind == TROUPE__KIND__KIND_COMMAND ? AC_EXAMPLE_ONLY : 0;
		in->content = kind == TROUPE__KIND__KIND_QUERY ? AC_EXAMPLE_QUERY : in->content;
	}
	const struct td_builtin_route *builtin = request->match.route->builtin;
	if (builtin != NULL && builtin->handle == td_health_ready) {
		td_http_submit_call(request, TD_DEADLINE_MS, true);
	} else if (request->preconditions.differs &&
		   td_auth_may(request->server->options.auth, &request->identity.caller, in)) {
		ac_exchange_begin(&request->http);
		td_answer_reused(request);
	} else {
		td_http_submit_call(request,
			in->position.size > 0 ? TD_POSITION_WAIT_MS : TD_DEADLINE_MS, false);
	}
}

static bool request_may_send(void *arg, const char *type, const char *id, const char *name)
{
	return td_http_auth_may(arg, TROUPE__KIND__KIND_COMMAND, type, id, name);
}

/* Keeps an application's route from calling system types and commands. Otherwise, on a node that
 * requires no token, anyone could reach them through a route that takes the type or command name
 * from the URL path. */
static void request_forbid_system_calls(struct troupe_http *http)
{
	bool calls = http->want == AC_EXCHANGE_COMMAND || http->want == AC_EXCHANGE_QUERY;
	if (calls && (strcmp(http->type, AC_TIMERS_TYPE) == 0 ||
			     strcmp(http->type, AC_CONSUMERS_TYPE) == 0 ||
			     strcmp(http->type, AC_RUNS_TYPE) == 0 ||
			     strcmp(http->type, AC_INLETS_TYPE) == 0 ||
			     strcmp(http->name, AC_RETRACT_COMMAND) == 0 ||
			     strcmp(http->type, AC_SWEEPS_TYPE) == 0 ||
			     strcmp(http->name, AC_DELETE_COMMAND) == 0 ||
			     strcmp(http->name, AC_EFFECT_COMMAND) == 0)) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 404,
			"an application's route may not call " AC_TIMERS_TYPE ", " AC_CONSUMERS_TYPE
			", " AC_RUNS_TYPE ", " AC_SWEEPS_TYPE ", " AC_INLETS_TYPE
			", " AC_RETRACT_COMMAND ", " AC_DELETE_COMMAND " or " AC_EFFECT_COMMAND);
	}
}

static void request_run_step(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	struct troupe_http *http = &request->http;
	if (request_example_state(request) == AC_EXAMPLE_TAKEN) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 404,
			"this built-in example is off, because a worker has taken one of its "
			"types");
	} else if (request->shows_events) {
		td_v1_page(request);
	} else if (route->upload != NULL) {
		td_files_serve(request);
	} else if (route->builtin != NULL) {
		request->kind = TROUPE__KIND__KIND_COMMAND;
		request->json = true;
		ac_exchange_begin(http);
		route->builtin->handle(request);
	} else {
		http->together_is_on =
			ac_feature_is_on(request->server->options.registry, AC_FEATURE_TOGETHER);
		ac_exchange_step(http, &request->in);
		request_forbid_system_calls(http);
	}
	if (http->want == AC_EXCHANGE_COMMAND && http->payload.size > PR_PAYLOAD_MAX) {
		size_t size = http->payload.size;
		ac_exchange_begin(http);
		troupe_http_fail(http, 413,
			"the command is too large: it has %zu bytes, and the limit is %u", size,
			PR_PAYLOAD_MAX);
	}
	switch (http->want) {
	case AC_EXCHANGE_COMMAND:
		request_call(request, TROUPE__KIND__KIND_COMMAND);
		break;
	case AC_EXCHANGE_QUERY:
		request_call(
			request, request->kind != 0 ? request->kind : TROUPE__KIND__KIND_QUERY);
		break;
	case AC_EXCHANGE_VIEW:
		if (http->latest) {
			td_lookup_end(request);
		} else {
			request_call(request, TROUPE__KIND__KIND_VIEW);
		}
		break;
	case AC_EXCHANGE_EVENTS:
		request->json = request->shows_events = true;
		request_call(request, TROUPE__KIND__KIND_EVENTS);
		break;
	case AC_EXCHANGE_STREAM:
		td_sse_start(request, request->from);
		break;
	default:
		break;
	}
	if (http->want == AC_EXCHANGE_RESPONSE) {
		request->state = TD_ANSWERED;
	}
}

static void begin_steps(struct td_request *request)
{
	if (request->http.want == AC_EXCHANGE_NOTHING && !td_lookup(request)) {
		request_run_step(request);
	}
	if (request->http.want == AC_EXCHANGE_RESPONSE) {
		request->state = TD_ANSWERED;
	}
}

/* Resends the HTTP request's first command after a CONFLICT, if the If-Match header also allows the
 * entity's actual sequence number. Returns true if it was resent. */
static bool request_retry_if_match(struct td_request *request)
{
	struct ac_call *made = &request->call;
	uint64_t expected;
	if (made->in.kind != TROUPE__KIND__KIND_COMMAND ||
		(made->in.expected == 0 && !request->http.has_parts) ||
		made->out.code != TROUPE__CODE__CODE_CONFLICT ||
		!td_preconditions_allow(&request->preconditions, made->out.seq, &expected)) {
		return false;
	}
	ac_call_clear(made);
	made->in.expected = expected;
	request_expect_in_parts(request);
	td_http_submit_call(request, TD_DEADLINE_MS, false);
	return true;
}

/* Resumes a request after its connection has moved from a shard thread to the event loop that
 * accepts connections, or after its token has been looked up. */
static void http_request_resume(struct td_request *request)
{
	request->server->awaiting -= request->moves ? 0 : 1;
	request->moves = false;
	request->state = TD_READING;
	if (request->conn->state == TD_CONN_CLOSED) {
		td_request_end(request);
	} else {
		td_request_admit(request);
	}
}

void td_request_answered(struct td_request *request)
{
	RT_ASSERT(request->state == TD_CALLING);
	if (request->moves || request->identity.awaits) {
		http_request_resume(request);
		return;
	}
	request->state = TD_WORKING;
	uint32_t code = request->call.out.code;
	if (request->call.in.kind == TROUPE__KIND__KIND_STATUS && !request->call.auth.limited &&
		code != TROUPE__CODE__CODE_UNAUTHENTICATED &&
		code != TROUPE__CODE__CODE_FORBIDDEN) {
		/* The readiness check measures how long the shard threads leave a status call
		 * without a response. Any response, even an error, ends that wait. */
		request->server->status_asked_ms = 0;
	}
	if (request->stream != NULL) {
		td_sse_answered(request);
		request->state = TD_ANSWERED;
	} else if (request->batch.count > 0) {
		td_v1_batch_answered(request);
		request->state = TD_ANSWERED;
	} else if (request_retry_if_match(request)) {
		return;
	} else if (request->match.route->builtin != NULL &&
		   pr_together_is_call(&request->call.in) &&
		   request->match.route->builtin->handle == td_v1_together) {
		ac_exchange_begin(&request->http);
		td_v1_together_answered(request);
		request->state = TD_ANSWERED;
	} else if (ac_exchange_begin(&request->http), td_answer_failed(request)) {
		request->state = TD_ANSWERED;
	} else if (request->positions.seeks_end) {
		td_lookup_end_answered(request);
		request_call(request, TROUPE__KIND__KIND_VIEW);
	} else if (request->positions.looking != NULL) {
		td_lookup_answered(request);
		begin_steps(request);
	} else {
		if (request->match.route->upload == NULL) {
			td_answer_decode(request);
		}
		request->in.step++;
		request_run_step(request);
	}
	if (request->state == TD_ANSWERED) {
		td_response_send(request);
	}
}

/* Rejects a request whose Idempotency-Key was used before with different content, since replaying
 * the first response would claim that this request was done. Returns true if it has responded.
 * Unless the request is an upload, the rejection of a caller with a token is left to request_call,
 * which first checks that the token may make the call. */
static bool request_key_reused(struct td_request *request)
{
	if (!request->preconditions.keyed || request->match.route->builtin != NULL ||
		!td_idempotency_differs(request)) {
		return false;
	}
	if (request->identity.caller.principal != NULL && request->match.route->upload == NULL) {
		request->preconditions.differs = true;
		return false;
	}
	td_answer_reused(request);
	return true;
}

void td_request_serve(struct td_request *request)
{
	request->state = TD_WORKING;
	td_http_conn_set_state(request->conn, TD_CONN_WAITING);
	td_body_end(request);
	const struct td_route *route = request->match.route;
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		request->http.route = route->route;
		if (!td_preconditions_reject_unsupported(request)) {
			td_parameters_check(request);
		}
	}
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		if ((route->route->body == NULL || td_json_body_read(request)) &&
			!request_key_reused(request)) {
			begin_steps(request);
		}
	}
	if (request->state != TD_CALLING) {
		td_response_send(request);
	}
}

static const char *request_get_header(void *arg, const char *name)
{
	return td_http_auth_redacted_header(arg, name);
}

struct td_request *td_request_new(struct td_http_conn *conn)
{
	struct td_http_loop *loop = td_http_loop_of(conn);
	struct td_request *request = loop->idle;
	if (request != NULL) {
		loop->idle = request->next;
		loop->idle_count--;
	} else {
		request = RT_MUST(aligned_alloc(_Alignof(struct td_request), sizeof(*request)));
		memset(request, 0, sizeof(*request));
		rt_arena_init(&request->arena, ARENA_BYTES, 0);
		request->server = conn->server;
	}
	conn->server->in_flight++;
	conn->request = request;
	request->conn = conn;
	request->began_ns = loop->now_ns;

	request->state = TD_READING;
	request->waits = request->head_sent = request->limited = false;
	request->match.route = NULL;
	request->identity = (struct td_http_identity){0};
	request->stream_owner = request->body.owner = NULL;
	request->positions.lookups = 0;
	request->body.size = 0;
	request->body.too_large = false;
	request->batch.count = 0;
	request->kind = 0;
	request->content = 0;
	request->parked = 0;
	request->preconditions = (struct td_preconditions){0};
	request->from = NULL;
	request->announces = false;
	request->deletions = false;
	request->json = request->shows_events = false;
	request->positions.looking = NULL;
	request->positions.seeks_end = false;
	request->positions.must_see = request->positions.depends_on = (struct rt_bytes){0};
	request->in = (struct troupe_http_request){.path = request->match.path,
		.uuid = request->uuid,
		.time_ms = rt_clock_wall_ms(),
		.keep = request->keep};
	struct pr_buffer text = request->http.text;
	request->http = (struct troupe_http){.text = text,
		.arena = &request->arena,
		.parameter = td_parameters_find,
		.header = request_get_header,
		.may_send = request_may_send,
		.arg = request};
	memset(request->keep, 0, sizeof(request->keep));
	return request;
}
