/* request.c - drives one HTTP request through admission, routing, authentication, its body, and the
 * steps of its handler. */
#include "cmd/trouped/http/request.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/content_hash.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/catalog/declared.h"
#include "actors/catalog/features.h"
#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/pages.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/route_parts.h"
#include "cmd/trouped/http/sse.h"
#include "cmd/trouped/http/token_limits.h"
#include "proto/together.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* ---- life cycle ---- */
void td_request_reset(struct td_request *request)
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
	rt_arena_reset(&request->arena);
}

void td_request_free(struct td_request *request)
{
	td_sse_free(request);
	td_body_free(request);
	pr_buffer_clear(&request->body.text);
	pr_buffer_clear(&request->written);
	ac_exchange_done(&request->http);
	rt_arena_done(&request->arena);
	free(request);
}

static const char *request_get_header(void *arg, const char *name)
{
	return td_http_auth_redacted_header(arg, name);
}

void td_request_end(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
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
	td_http_request_release(request);
}

/* ---- limits ---- */
bool td_request_wants_sse(const struct td_request *request)
{
	const char *accept = request->head.known[TD_HEADER_ACCEPT];
	if (accept == NULL || strcmp(request->head.method, "GET") != 0) {
		return false;
	}
	/* A stream over the limit gets a 200 with a retry delay, which a client that also accepts
	 * JSON would mistake for success. */
	return strcmp(request->path, "/v1/feed") == 0 ? strstr(accept, "text/event-stream") != NULL
						      : strcmp(accept, "text/event-stream") == 0;
}

static void request_respond_busy(struct td_request *request, bool follows, const char *why)
{
	if (follows) {
		td_sse_respond_retry(request, why);
	} else {
		ac_exchange_begin(&request->http);
		troupe_http_header(&request->http, "Retry-After", "1");
		troupe_http_fail(&request->http, 503, "%s", why);
	}
}

bool td_request_count_as_stream(struct td_request *request, bool follows)
{
	struct td_http_server *server = request->server;
	struct td_http_conn *conn = request->conn;
	uint32_t most = server->net.options.limits.streams;
	struct td_principal *owner = td_share_owner(&request->identity.caller);
	if (!request->waits && atomic_fetch_add(&server->streams, 1) >= most) {
		char why[80];
		server->streams--;
		snprintf(why, sizeof(why), "too many clients follow events: this node takes %u",
			most);
		request_respond_busy(request, follows, why);
		return false;
	}
	if (request->stream_owner == NULL && !td_share_take(owner, TD_SHARE_STREAMS, 1, most)) {
		server->streams -= request->waits ? 0 : 1;
		td_limits_reject_share(request, "streams");
		return false;
	}
	request->stream_owner = owner;
	request->waits = true;
	td_share_release(conn->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
	conn->owner = NULL;
	td_net_set_slot(&conn->base, TD_SLOT_NONE);
	return true;
}

/* Returns false, and sets the response, if the limit on connections or requests is reached. A
 * request that will wait for events is subject only to the limit on streams. */
static bool request_find_slot(struct td_request *request)
{
	struct td_http_server *server = request->server;
	uint32_t most = server->options.requests_max;
	char why[128];
	if (td_http_conn_claim_slot(request->conn, why, sizeof(why))) {
		if (server->in_flight <= most + server->streams + server->awaiting) {
			return true;
		}
		snprintf(why, sizeof(why), "too many requests are in flight: this node takes %u",
			most);
	}
	bool follows = td_request_wants_sse(request);
	request->conn->close_after = true;
	if (td_http_conn_fd_allowed(request->conn) && strcmp(request->head.method, "GET") == 0 &&
		(follows || td_parameters_find(request, "wait") != NULL)) {
		return td_request_count_as_stream(request, follows);
	}
	request_respond_busy(request, follows, why);
	return false;
}

/* ---- steps ---- */
void td_request_call(struct td_request *request, uint32_t within_ms)
{
	request->call.deadline_ms = rt_clock_now_ms() + within_ms;
	request->state = TD_CALLING;
	td_http_submit_call(request, false);
}

void td_request_call_internal(struct td_request *request, uint32_t within_ms)
{
	request->call.deadline_ms = rt_clock_now_ms() + within_ms;
	request->state = TD_CALLING;
	td_http_submit_call(request, true);
}

/* Returns the fingerprint by which a retry is recognized. An application's handler may build its
 * commands from what it has read, so the fingerprint is that of the request. For a built-in route
 * the body is the command, and the result is 0. */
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
		in->command_id = rt_bytes_of(request->command_id, sizeof(request->command_id));
		in->content = content_of(request);
		in->made = !request->preconditions.keyed;
		in->depends_on = request->positions.depends_on;
		in->metadata = request_metadata(request);
		td_route_parts_expect(request);
	} else if (kind == TROUPE__KIND__KIND_QUERY && request->match.route->builtin != NULL) {
		/* Pass the metadata on, so that the node rejects it on a query. An application's
		 * route is exempt, since it may query before it sends a command. */
		in->metadata = request_metadata(request);
	} else if (kind == TROUPE__KIND__KIND_VIEW) {
		in->position = request->positions.must_see;
	}
	const struct td_builtin_route *builtin = request->match.route->builtin;
	if (builtin != NULL && builtin->handle == td_health_ready) {
		td_request_call_internal(request, TD_DEADLINE_MS);
	} else if (request->preconditions.differs &&
		   td_auth_may(request->server->options.auth, &request->identity.caller, in)) {
		ac_exchange_begin(&request->http);
		td_answer_reused(request);
	} else {
		td_request_call(
			request, in->position.size > 0 ? TD_POSITION_WAIT_MS : TD_DEADLINE_MS);
	}
}

static bool request_may_send(void *arg, const char *type, const char *id, const char *name)
{
	return td_http_auth_may(arg, TROUPE__KIND__KIND_COMMAND, type, id, name);
}

/* Keeps an application's route from calling system types and commands. The route may take names
 * from its path, on a node that requires no token. */
static void request_forbid_system_calls(struct troupe_http *http)
{
	bool calls = http->want == AC_EXCHANGE_COMMAND || http->want == AC_EXCHANGE_QUERY;
	if (calls && (strcmp(http->type, AC_TIMERS_TYPE) == 0 ||
			     strcmp(http->type, AC_CONSUMERS_TYPE) == 0 ||
			     strcmp(http->type, AC_RUNS_TYPE) == 0 ||
			     strcmp(http->type, AC_SWEEPS_TYPE) == 0 ||
			     strcmp(http->name, AC_DELETE_COMMAND) == 0 ||
			     strcmp(http->name, AC_EFFECT_COMMAND) == 0)) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 404,
			"an application's route may not call " AC_TIMERS_TYPE ", " AC_CONSUMERS_TYPE
			", " AC_RUNS_TYPE ", " AC_SWEEPS_TYPE ", " AC_DELETE_COMMAND
			" or " AC_EFFECT_COMMAND);
	}
}

static void request_run_step(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	struct troupe_http *http = &request->http;
	if (request->shows_events) {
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

/* After a conflict, resends the first command if If-Match also allows the actual sequence
 * number. */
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
	td_route_parts_expect(request);
	td_request_call(request, TD_DEADLINE_MS);
	return true;
}

static void request_admit(struct td_request *request);

/* Resumes a request after it has moved, or after its token has been looked up. */
static void http_request_resume(struct td_request *request)
{
	request->server->awaiting -= request->moves ? 0 : 1;
	request->moves = false;
	request->state = TD_READING;
	if (request->conn->state == TD_CONN_CLOSED) {
		td_request_end(request);
	} else {
		request_admit(request);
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
		request->server->status_asked_ms = 0; /* any response counts, even an error */
	}
	if (request->stream != NULL) {
		td_sse_answered(request);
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

/* ---- routing, admission and the body ---- */
void td_request_fail(struct td_request *request, int status, const char *text)
{
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		troupe_http_fail(&request->http, status, "%s", text);
	}
}

static bool has_a_slash_too_many(struct td_request *request, const char *path)
{
	size_t size = strlen(path);
	struct td_route_match other;
	char *shorter = size > 1 && path[size - 1] == '/'
				? rt_arena_copy(&request->arena, path, size - 1)
				: NULL;
	if (shorter == NULL) {
		return false;
	}
	td_router_find(request->server->router, NULL, "GET", shorter, &request->arena, &other);
	return other.route != NULL || other.allow[0] != '\0';
}

/* Returns true if the route would hide a command or query of an aggregate named "projections".
 * Such an aggregate may be older than these routes, so it takes precedence. */
static bool hides_an_aggregate(const struct td_request *request, const struct td_route *route)
{
	return route != NULL && route->builtin != NULL &&
	       rt_bytes_has_prefix(rt_bytes_str(route->route->path), "/v1/projections/{name}/") &&
	       ac_registry_known(request->server->options.registry, rt_bytes_str("projections")) !=
		       NULL;
}

/* Finds the route, or sets an error response. Returns false if the path is a web page, which needs
 * no authentication. */
static bool find_route(struct td_request *request, const char *method, const char *path)
{
	struct td_route_match *match = &request->match;
	if (method[0] == 'O' && strcmp(method, "OPTIONS") == 0 && td_health_is_path(path)) {
		method = "GET"; /* HAProxy's default for a health check */
	}
	td_router_find(request->server->router, NULL, method, path, &request->arena, match);
	if (hides_an_aggregate(request, match->route)) {
		td_router_find(request->server->router, match->route, method, path, &request->arena,
			match);
	}
	bool reads = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
	if (reads && match->route == NULL && !match->malformed && td_pages_show(request, path)) {
		return false;
	}
	if (match->route == NULL && strcmp(path, "/") == 0) {
		td_router_find(
			request->server->router, NULL, method, "/routes", &request->arena, match);
	}
	if (match->malformed) {
		td_request_fail(request, 400, "the path is malformed");
	} else if (match->route == NULL && match->allow[0] != '\0') {
		troupe_http_header(&request->http, "Allow", match->allow);
		troupe_http_fail(
			&request->http, 405, "this path takes %s, not %s", match->allow, method);
	} else if (match->route == NULL && has_a_slash_too_many(request, path)) {
		td_request_fail(request, 404,
			"there is nothing at this path; try it without the slash at its end");
	} else if (match->route == NULL) {
		td_request_fail(request, 404, "there is nothing at this path");
	} else if ((match->route->route->body != NULL || match->route->builtin != NULL) &&
		   !td_content_type_is_json(request->head.known[TD_HEADER_CONTENT_TYPE])) {
		td_request_fail(request, 415, "send JSON, with Content-Type: application/json");
	}
	return true;
}

static struct td_request *request_new(struct td_http_conn *conn)
{
	struct td_request *request = td_http_request_acquire(conn);
	request->state = TD_READING;
	request->waits = request->head_sent = request->limited = false;
	request->match.route = NULL;
	request->identity = (struct td_http_identity){0};
	request->stream_owner = request->body.owner = NULL;
	request->positions.lookups = 0;
	request->body.size = 0;
	request->body.too_large = false;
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

/* Rejects an Idempotency-Key that was used with different content, since replaying the first
 * response would claim that this request was done. A caller with a token is told so only if it may
 * make the call. */
static bool request_key_reused(struct td_request *request)
{
	if (!request->preconditions.keyed || request->match.route->builtin != NULL ||
		!td_idempotency_differs(request->server->idempotency,
			td_idempotency_id(
				td_caller_name(&request->identity.caller), request->command_id),
			request->content)) {
		return false;
	}
	if (request->identity.caller.principal != NULL && request->match.route->upload == NULL) {
		request->preconditions.differs = true;
		return false;
	}
	td_answer_reused(request);
	return true;
}

/* Runs the handler, once the whole body has arrived. */
static void request_serve(struct td_request *request)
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

/* Responds and closes the connection, because the start of the next request is unknown or lies
 * behind too large a body. */
static void request_refuse_at_once(struct td_request *request)
{
	request->conn->close_after = true;
	td_response_send(request);
}

static void request_take_body(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	const struct td_parser *head = &request->head;
	if (head->content_length > td_body_limit(request) + (head->expects ? 0 : TD_DRAIN_MAX)) {
		ac_exchange_begin(&request->http);
		td_body_too_large(request, head->content_length, td_body_limit(request));
		request_refuse_at_once(request);
		return;
	}
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		td_preconditions_read(request, head->method, request->path);
	}
	td_body_begin(request);
	if (head->complete) {
		request_serve(request);
		return;
	}
	conn->began_ms = conn->last_read_ms = td_http_loop_of(conn)->now_ms;
	conn->body_bytes = 0;
	td_http_conn_set_state(conn, TD_CONN_BODY);
	if (head->expects) {
		const struct rt_bytes interim = rt_bytes_str("HTTP/1.1 100 Continue\r\n\r\n");
		td_http_conn_send(conn, &interim, 1);
	}
}

/* Sends the rejection that is already set. A small body is read and discarded first, which keeps
 * the connection usable. */
static void request_reject(struct td_request *request)
{
	const struct td_parser *head = &request->head;
	if (!head->chunked && !head->expects && head->content_length <= TD_BODY_MAX) {
		request_take_body(request);
	} else {
		request_refuse_at_once(request);
	}
}

static void request_admit(struct td_request *request)
{
	bool good = td_http_authenticate(request);
	if (request->state == TD_CALLING) {
		td_http_conn_set_state(request->conn, TD_CONN_WAITING);
	} else if (td_limits_admit(request, good) && td_files_allowed(request) &&
		   td_cors_admit_write(request)) {
		request->http.caller = td_caller_name(&request->identity.caller);
		request_take_body(request);
	} else {
		request_reject(request);
	}
}

/* Returns true if a shard thread may serve the request; see http_core.h. */
static bool request_is_light(const struct td_request *request)
{
	const struct td_route *route = request->match.route;
	const struct td_parser *head = &request->head;
	if (route == NULL || route->upload != NULL || head->chunked ||
		head->content_length > TD_LIGHT_BYTES ||
		head->known[TD_HEADER_CONTENT_ENCODING] != NULL) {
		return false;
	}
	return route->builtin == NULL || route->builtin->handle == td_v1_command ||
	       route->builtin->handle == td_v1_query || route->builtin->handle == td_v1_together;
}

/* Admits a light request on any thread. Any other request must first move to the accept loop, which
 * is done by completing a dummy call. */
static void request_choose_thread(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	bool light = request_is_light(request);
	conn->light_requests = light ? conn->light_requests + 1 : 0;
	if (light || td_net_loop_accepts(td_net_conn_loop(&conn->base))) {
		request_admit(request);
		return;
	}
	struct ac_call *call = td_http_deferred_call(request);
	request->moves = true;
	td_http_conn_set_state(conn, TD_CONN_WAITING);
	call->done(call);
}

void td_request_begin(struct td_http_conn *conn, const char *data, size_t size)
{
	const struct td_http_server_options *options = &conn->server->options;
	struct td_request *request = request_new(conn);
	struct td_parser *head = &request->head;
	td_parser_read_head(head, &request->arena, data, size);
	request->path = head->error == NULL ? td_parser_path(head) : "";
	td_tracing_begin(request);
	td_cors_begin(request);
	request->is_head = strcmp(head->method, "HEAD") == 0;
	if (options->tls != NULL && conn->base.stream.tls == NULL && !options->lenient) {
		td_request_fail(request, 400, "this port speaks TLS: use https://");
		request_refuse_at_once(request);
	} else if (head->error != NULL) {
		td_request_fail(request, head->status, head->error);
		request_refuse_at_once(request);
	} else if (!request_find_slot(request)) {
		request_refuse_at_once(request);
	} else if (!td_cors_admit(request)) {
		request_reject(request);
	} else if (find_route(request, head->method, request->path)) {
		request_choose_thread(request);
	} else {
		conn->light_requests = 0;
		request_take_body(request);
	}
}

size_t td_request_feed_body(struct td_request *request, const char *data, size_t size)
{
	struct td_parser *head = &request->head;
	struct rt_bytes piece;
	size_t taken = td_parser_read_body(head, data, size, &piece);
	if (head->error != NULL) {
		ac_exchange_begin(&request->http);
		td_request_fail(request, head->status, head->error);
		request->conn->close_after = true;
		td_response_send(request);
	} else if (piece.size > 0 && !td_body_feed(request, (const char *)piece.data, piece.size)) {
		request_refuse_at_once(request);
	} else if (head->complete) {
		request_serve(request);
	}
	return taken;
}
