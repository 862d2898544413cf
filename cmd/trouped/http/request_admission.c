/* request_admission.c - takes one HTTP request through the limits, routing and authentication, and
 * reads its body. */
#include <stdio.h>
#include <string.h>

#include "actors/call/timer_calls.h"
#include "actors/catalog/declared.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/pages.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/sse.h"
#include "proto/troupe.pb-c.h"

/* ---- the limits of the node ---- */
bool td_request_wants_sse(const struct td_request *request)
{
	const char *accept = request->head.known[TD_HEADER_ACCEPT];
	if (accept == NULL || strcmp(request->head.method, "GET") != 0) {
		return false;
	}
	/* On routes other than /v1/feed, admission treats a request as a stream only if the client
	 * accepts nothing but server-sent events. A stream over a limit gets a 200 with a retry
	 * delay, which a client that also accepts JSON would mistake for success. */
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

/* ---- the limits of a token ---- */

static void limits_reject(struct td_request *request, const char *why, uint32_t retry_after_ms)
{
	ac_exchange_begin(&request->http);
	request->http.headers = NULL;
	if (td_request_wants_sse(request)) {
		td_sse_respond_retry(request, why);
		request->limited = true;
	} else {
		td_answer_refuse(request, &(struct pr_answer){.code = TROUPE__CODE__CODE_BUSY,
						  .retry_after_ms = retry_after_ms,
						  .error = rt_bytes_str(why)});
	}
}

void td_limits_reject_share(struct td_request *request, const char *what)
{
	char why[200];
	snprintf(why, sizeof(why), TD_SHARE_EXCEEDED, td_caller_name(&request->identity.caller),
		what);
	limits_reject(request, why, 0);
}

/* Counts the connection against the fair share of the first token that it presents. Returns false,
 * and rejects the request, if that token has used up its share. */
static bool limits_admit_connection(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	const struct td_net_limits *limits = &request->server->net.options.limits;
	struct td_principal *owner = td_share_owner(&request->identity.caller);
	if (owner == NULL || conn->owner != NULL || conn->base.slot != TD_SLOT_ADMITTED) {
		return true;
	}
	if (td_share_has_descriptor(owner, (uint64_t)limits->ceiling) &&
		td_share_take(owner, TD_SHARE_HTTP_CONNECTIONS, 1, limits->connections)) {
		conn->owner = owner;
		return true;
	}
	conn->close_after = true;
	td_http_conn_set_trusted(conn, false);
	td_limits_reject_share(request, "connections");
	return false;
}

static bool limits_admit_rate(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	char why[TD_RATE_TEXT];
	if (route != NULL && route->builtin != NULL && route->builtin->open) {
		return true;
	}
	uint32_t wait_ms = td_auth_prepay(&request->identity.caller, why);
	if (wait_ms > 0) {
		limits_reject(request, why, wait_ms);
	}
	return wait_ms == 0;
}

/* Checks the permission before the body is read, for built-in routes that send a command. An
 * application's route may make any call or none, so it can only be checked when it runs. */
static bool limits_admit_command(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	const char *const *path = request->match.path;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND, .json = true};
	if (request->head.complete || request->http.want != AC_EXCHANGE_NOTHING ||
		route->builtin == NULL) {
		return true;
	}
	if (route->builtin->handle == td_timers_add_schedule) {
		in.type = rt_bytes_str(AC_TIMERS_TYPE);
		in.id = rt_bytes_str(AC_TIMERS_ALL);
		in.name = rt_bytes_str("Add");
	} else if (route->builtin->handle == td_v1_command && path[0][0] != '$') {
		/* System types, whose names begin with $, are not checked here: their permission
		 * depends on the payload. */
		in.type = rt_bytes_str(path[0]);
		in.id = rt_bytes_str(path[1]);
		in.name = rt_bytes_str(path[2]);
	} else {
		return true;
	}
	struct td_auth *auth = request->server->options.auth;
	if (td_auth_may(auth, &request->identity.caller, &in)) {
		return true;
	}
	request->call = (struct ac_call){.in = in};
	td_auth_deny(auth, &request->identity.caller, &request->call);
	return !td_answer_failed(request);
}

/* Checks the limits and permissions of the request's token, as far as the header determines them,
 * before any of the body is stored, decompressed or parsed. The auth module checks each call again;
 * only the first call's rate limit is charged here in advance. `identified` is the result of
 * td_http_authenticate. Returns false if the request is rejected; a 429 replaces any other
 * response. */
static bool request_admit_token(struct td_request *request, bool identified)
{
	if (request->identity.caller.principal == NULL ||
		(!identified && request->http.status != 403)) {
		return identified;
	}
	/* Checks `identified` before the rate limit: a cross-site page must not use up the rate
	 * limit of the token in the browser's cookie. */
	return limits_admit_connection(request) && identified && limits_admit_rate(request) &&
	       limits_admit_command(request);
}

/* ---- routing ---- */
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
		method = "GET"; /* HAProxy sends its health checks as OPTIONS by default. */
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
	} else if ((match->route->route->body != NULL ||
			   (match->route->builtin != NULL &&
				   !match->route->builtin->any_content)) &&
		   !td_content_type_is_json(request->head.known[TD_HEADER_CONTENT_TYPE])) {
		td_request_fail(request, 415, "send JSON, with Content-Type: application/json");
	}
	return true;
}

/* ---- admission and the body ---- */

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
		td_request_serve(request);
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

void td_request_admit(struct td_request *request)
{
	bool good = td_http_authenticate(request);
	if (request->state == TD_CALLING) {
		td_http_conn_set_state(request->conn, TD_CONN_WAITING);
	} else if (request_admit_token(request, good) && td_files_allowed(request) &&
		   td_cors_admit_write(request)) {
		request->http.caller = td_caller_name(&request->identity.caller);
		request_take_body(request);
	} else {
		request_reject(request);
	}
}

/* Returns true if the request is cheap enough for a shard thread to serve; see http_core.h. */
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
	       route->builtin->handle == td_v1_query || route->builtin->takes_parts;
}

/* Admits a light request (one cheap enough for a shard thread) on the current thread. Any other
 * request must first move to the accept loop's thread. Connections move when a call completes, so
 * this function completes a dummy call. */
static void request_choose_thread(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	bool light = request_is_light(request);
	conn->light_requests = light ? conn->light_requests + 1 : 0;
	if (light || td_net_loop_accepts(td_net_conn_loop(&conn->base))) {
		td_request_admit(request);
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
	struct td_request *request = td_request_new(conn);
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
		request_refuse_at_once(request);
	} else if (piece.size > 0 && !td_body_feed(request, (const char *)piece.data, piece.size)) {
		request_refuse_at_once(request);
	} else if (head->complete) {
		td_request_serve(request);
	}
	return taken;
}
