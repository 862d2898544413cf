#include "cmd/trouped/http/request.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/contract/consumer_table.h"
#include "actors/contract/content.h"
#include "actors/contract/timer_calls.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/pages.h"
#include "cmd/trouped/http/preconditions.h"
#include "cmd/trouped/http/sse.h"
#include "cmd/trouped/http/token_limits.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

/* ---- life ---- */
void td_request_reset(struct td_request *request)
{
	struct pr_text *const texts[] = {
		&request->body.text, &request->http.text, &request->written};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		if (texts[i]->cap > TD_TEXT_KEPT) {
			pr_text_clear(texts[i]);
		}
		texts[i]->size = 0;
		texts[i]->failed = false;
	}
	td_stream_free(request);
	td_body_free(request);
	rt_arena_reset(&request->arena);
}

void td_request_free(struct td_request *request)
{
	td_stream_free(request);
	td_body_free(request);
	pr_text_clear(&request->body.text);
	pr_text_clear(&request->written);
	ac_exchange_done(&request->http);
	rt_arena_done(&request->arena);
	free(request);
}

static const char *request_header(void *arg, const char *name)
{
	return td_caller_header(arg, name);
}

void td_request_end(struct td_request *request)
{
	struct td_client *client = request->client;
	td_span_end(request);
	request->gateway->streams -= request->waits ? 1 : 0;
	td_share_release(request->stream_owner, TD_SHARE_STREAMS, 1);
	if (client != NULL) {
		client->request = NULL;
		if (request->waits) {
			td_share_release(client->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
			client->owner = request->stream_owner;
			td_share_add(client->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
			td_seats_move(client, TD_SEAT_REQUESTS);
		}
	}
	td_server_give_back(request);
}

void td_request_left(struct td_request *request)
{
	request->client = NULL;
	if (request->state != TD_CALLING) {
		td_request_end(request);
	}
}

/* ---- room ---- */
bool td_request_follows(const struct td_request *request)
{
	const char *accept = request->front.known[TD_HEADER_ACCEPT];
	if (accept == NULL || strcmp(request->front.method, "GET") != 0) {
		return false;
	}
	/* A client that accepts JSON too would take the 200 that puts a stream off for a success. */
	return strcmp(request->path, "/v1/feed") == 0 ? strstr(accept, "text/event-stream") != NULL
						      : strcmp(accept, "text/event-stream") == 0;
}

static void request_put_off(struct td_request *request, bool follows, const char *why)
{
	if (follows) {
		td_stream_put_off(request, why);
	} else {
		ac_exchange_begin(&request->http);
		troupe_http_header(&request->http, "Retry-After", "1");
		troupe_http_fail(&request->http, 503, "%s", why);
	}
}

bool td_request_wait(struct td_request *request, bool follows)
{
	struct td_gateway *gateway = request->gateway;
	uint32_t most = gateway->seats.most[TD_SEAT_STREAM];
	if (!request->waits && gateway->streams >= most) {
		char why[80];
		snprintf(why, sizeof(why), "too many clients follow events: this node takes %u",
			most);
		request_put_off(request, follows, why);
		return false;
	}
	if (request->stream_owner == NULL) {
		struct td_principal *owner = td_share_owner(&request->who.caller);
		if (!td_share_take(owner, TD_SHARE_STREAMS, 1, most)) {
			td_limits_reject_share(request, "streams");
			return false;
		}
		request->stream_owner = owner;
	}
	gateway->streams += request->waits ? 0 : 1;
	request->waits = true;
	if (request->client != NULL) {
		td_share_release(request->client->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
		request->client->owner = NULL;
		td_seats_move(request->client, TD_SEAT_STREAM);
	}
	return true;
}

/* False: the response says that there is none. Who comes for events needs none among requests. */
static bool request_find_room(struct td_request *request)
{
	struct td_gateway *gateway = request->gateway;
	uint32_t most = gateway->options.requests_max;
	char why[128];
	if (td_seats_claim(request->client, why, sizeof(why)) == NULL) {
		if (gateway->requests.under_way <= most + gateway->streams + gateway->awaiting) {
			return true;
		}
		snprintf(why, sizeof(why), "too many requests are under way: this node takes %u",
			most);
	}
	bool follows = td_request_follows(request);
	request->client->ends = true;
	if (td_seats_can_stay(request->client) && strcmp(request->front.method, "GET") == 0 &&
		(follows || td_parameters_find(request, "wait") != NULL)) {
		return td_request_wait(request, follows);
	}
	request_put_off(request, follows, why);
	return false;
}

/* ---- steps ---- */
void td_request_call(struct td_request *request, uint32_t within_ms)
{
	request->call.deadline_ms = rt_clock_now_ms() + within_ms;
	request->state = TD_CALLING;
	td_server_call(request, false);
}

void td_request_call_own(struct td_request *request, uint32_t within_ms)
{
	request->call.deadline_ms = rt_clock_now_ms() + within_ms;
	request->state = TD_CALLING;
	td_server_call(request, true);
}

/* A handle words its commands on what it has read by then, so it is the request that is known
 * again. Of natives the body is the command: 0. */
static uint32_t content_of(const struct td_request *request)
{
	return request->routed.route->native != NULL
		       ? 0
		       : (uint32_t)(request->content >> 32) | AC_CONTENT_GIVEN;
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
		.trace = request->traced.trace};
	if (kind == TROUPE__KIND__KIND_COMMAND) {
		in->expected = request->terms.asked ? 0 : td_terms_expected(&request->terms);
		request->terms.asked = true;
		request->command_id[16] = (uint8_t)request->in.step;
		in->command_id = rt_bytes_of(request->command_id, sizeof(request->command_id));
		in->content = content_of(request);
		in->made = !request->terms.keyed;
		in->depends_on = request->places.rests_on;
	} else if (kind == TROUPE__KIND__KIND_VIEW) {
		in->position = request->places.sees;
	}
	const struct td_native *native = request->routed.route->native;
	if (native != NULL && native->handle == td_health_ready) {
		td_request_call_own(request, TD_DEADLINE_MS);
	} else if (request->terms.differs &&
		   td_auth_may(request->gateway->options.auth, &request->who.caller, in)) {
		ac_exchange_begin(&request->http);
		td_answer_reused(request);
	} else {
		td_request_call(request, in->position.size > 0 ? TD_PATIENCE_MS : TD_DEADLINE_MS);
	}
}

/* A route of an application may take names from its path, on a node that asks for no token. */
static void request_keep_to_business(struct troupe_http *http)
{
	bool calls = http->want == AC_EXCHANGE_COMMAND || http->want == AC_EXCHANGE_QUERY;
	if (calls && (strcmp(http->type, AC_TIMERS_TYPE) == 0 ||
			     strcmp(http->type, AC_CONSUMERS_TYPE) == 0 ||
			     strcmp(http->name, AC_EFFECT_COMMAND) == 0)) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 404,
			"a route of an application calls neither " AC_TIMERS_TYPE
			" nor " AC_CONSUMERS_TYPE " nor " AC_EFFECT_COMMAND);
	}
}

static void request_step(struct td_request *request)
{
	const struct td_route *route = request->routed.route;
	struct troupe_http *http = &request->http;
	if (request->shows_events) {
		td_v1_page(request);
	} else if (route->upload != NULL) {
		td_files_serve(request);
	} else if (route->native != NULL) {
		request->kind = TROUPE__KIND__KIND_COMMAND;
		request->json = true;
		ac_exchange_begin(http);
		route->native->handle(request);
	} else {
		ac_exchange_step(http, &request->in);
		request_keep_to_business(http);
	}
	if (http->want == AC_EXCHANGE_COMMAND && http->payload.size > PR_PAYLOAD_MAX) {
		size_t size = http->payload.size;
		ac_exchange_begin(http);
		troupe_http_fail(http, 413,
			"the command is too large: it has %zu bytes, one takes %u at most", size,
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
		td_stream_start(request, request->from);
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
		request_step(request);
	}
	if (request->http.want == AC_EXCHANGE_RESPONSE) {
		request->state = TD_ANSWERED;
	}
}

/* The entity of the first command is at a sequence number that the headers allow as well. */
static bool request_try_again(struct td_request *request)
{
	struct ac_call *made = &request->call;
	uint64_t expected;
	if (made->in.kind != TROUPE__KIND__KIND_COMMAND || made->in.expected == 0 ||
		made->out.code != TROUPE__CODE__CODE_CONFLICT ||
		!td_terms_allow(&request->terms, made->out.seq, &expected)) {
		return false;
	}
	ac_call_clear(made);
	made->in.expected = expected;
	td_request_call(request, TD_DEADLINE_MS);
	return true;
}

static void request_admit(struct td_request *request);

/* The guard knows now whether its token is a new one. */
static void request_awaited(struct td_request *request)
{
	struct td_client *client = request->client;
	request->gateway->awaiting--;
	request->state = TD_READING;
	if (client == NULL) {
		td_request_end(request);
	} else {
		request_admit(request);
		td_client_go_on(client);
	}
}

void td_request_answered(struct td_request *request)
{
	RT_ASSERT(request->state == TD_CALLING);
	if (request->who.awaits) {
		request_awaited(request);
		return;
	}
	request->state = TD_WORKING;
	uint32_t code = request->call.out.code;
	if (request->call.in.kind == TROUPE__KIND__KIND_STATUS && !request->call.guarded.limited &&
		code != TROUPE__CODE__CODE_UNAUTHENTICATED &&
		code != TROUPE__CODE__CODE_FORBIDDEN) {
		request->gateway->asked_ms = 0; /* whatever the node says */
	}
	if (request->stream != NULL) {
		td_stream_answered(request);
		request->state = TD_ANSWERED;
	} else if (request_try_again(request)) {
		return;
	} else if (ac_exchange_begin(&request->http), td_answer_failed(request)) {
		request->state = TD_ANSWERED;
	} else if (request->places.seeks_end) {
		td_lookup_end_answered(request);
		request_call(request, TROUPE__KIND__KIND_VIEW);
	} else if (request->places.looking != NULL) {
		td_lookup_answered(request);
		begin_steps(request);
	} else {
		if (request->routed.route->upload == NULL) {
			td_answer_take(request);
		}
		request->in.step++;
		request_step(request);
	}
	struct td_client *client = request->client;
	if (request->state == TD_ANSWERED) {
		td_response_send(request);
	}
	if (client != NULL) {
		td_client_go_on(client);
	}
}

/* ---- from the first byte to the last ---- */
void td_request_fail(struct td_request *request, int status, const char *text)
{
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		troupe_http_fail(&request->http, status, "%s", text);
	}
}

static bool has_a_slash_too_many(struct td_request *request, const char *path)
{
	size_t size = strlen(path);
	struct td_routed other;
	char *shorter = size > 1 && path[size - 1] == '/'
				? rt_arena_copy(&request->arena, path, size - 1)
				: NULL;
	if (shorter == NULL) {
		return false;
	}
	td_router_find(request->gateway->router, "GET", shorter, &request->arena, &other);
	return other.route != NULL || other.allow[0] != '\0';
}

/* False: it is a page, which is the same for everybody. */
static bool find_route(struct td_request *request, const char *method, const char *path)
{
	struct td_routed *routed = &request->routed;
	if (method[0] == 'O' && strcmp(method, "OPTIONS") == 0 && td_health_is_path(path)) {
		method = "GET"; /* HAProxy's default for a health check */
	}
	td_router_find(request->gateway->router, method, path, &request->arena, routed);
	bool reads = strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0;
	if (reads && routed->route == NULL && !routed->malformed && td_pages_show(request, path)) {
		return false;
	}
	if (routed->route == NULL && strcmp(path, "/") == 0) {
		td_router_find(
			request->gateway->router, method, "/routes", &request->arena, routed);
	}
	if (routed->malformed) {
		td_request_fail(request, 400, "the path is malformed");
	} else if (routed->route == NULL && routed->allow[0] != '\0') {
		troupe_http_header(&request->http, "Allow", routed->allow);
		troupe_http_fail(
			&request->http, 405, "this path takes %s, not %s", routed->allow, method);
	} else if (routed->route == NULL && has_a_slash_too_many(request, path)) {
		td_request_fail(request, 404,
			"there is nothing at this path, but there is without the slash at its end");
	} else if (routed->route == NULL) {
		td_request_fail(request, 404, "there is nothing at this path");
	} else if ((routed->route->route->body != NULL || routed->route->native != NULL) &&
		   !td_message_is_json(request->front.known[TD_HEADER_CONTENT_TYPE])) {
		td_request_fail(request, 415, "send JSON, with Content-Type: application/json");
	}
	return true;
}

static struct td_request *request_new(struct td_client *client)
{
	struct td_request *request = td_server_request(client->gateway);
	client->request = request;
	request->client = client;
	request->state = TD_READING;
	request->waits = request->headed = request->limited = false;
	request->routed.route = NULL;
	request->who = (struct td_who){0};
	request->stream_owner = request->body.owner = NULL;
	request->places.lookups = 0;
	request->body.size = 0;
	request->body.too_large = false;
	request->kind = 0;
	request->content = 0;
	request->parked = 0;
	request->terms = (struct td_terms){0};
	request->from = NULL;
	request->announces = false;
	request->json = request->shows_events = false;
	request->places.looking = NULL;
	request->places.seeks_end = false;
	request->places.sees = request->places.rests_on = (struct rt_bytes){0};
	request->in = (struct troupe_http_request){.path = request->routed.path,
		.uuid = request->uuid,
		.time_ms = rt_clock_wall_ms(),
		.keep = request->keep};
	struct pr_text text = request->http.text;
	request->http = (struct troupe_http){.text = text,
		.arena = &request->arena,
		.parameter = td_parameters_find,
		.header = request_header,
		.arg = request};
	memset(request->keep, 0, sizeof(request->keep));
	return request;
}

/* A key that came with another content is a mistake of the client's: its first answer would say
 * that this one was done. One with a token is told so only if it may make the call. */
static bool is_another(struct td_request *request)
{
	if (!request->terms.keyed || request->routed.route->native != NULL ||
		td_keys_look(request->gateway->keys,
			td_keys_id(td_caller_name(&request->who.caller), request->command_id),
			request->content) != TD_KEY_DIFFERS) {
		return false;
	}
	if (request->who.caller.principal != NULL && request->routed.route->upload == NULL) {
		request->terms.differs = true;
		return false;
	}
	td_answer_reused(request);
	return true;
}

/* All of it is there. */
static void request_serve(struct td_request *request)
{
	request->state = TD_WORKING;
	td_client_enter(request->client, TD_CLIENT_WAITING);
	td_body_end(request);
	const struct td_route *route = request->routed.route;
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		request->http.route = route->route;
		if (!td_terms_useless(request)) {
			td_parameters_check(request);
		}
	}
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		if ((route->route->body == NULL || td_message_read(request)) &&
			!is_another(request)) {
			begin_steps(request);
		}
	}
	if (request->state != TD_CALLING) {
		td_response_send(request);
	}
}

/* Where the next request begins is not certain, or too far away. */
static void request_refuse_at_once(struct td_request *request)
{
	request->client->ends = true;
	td_response_send(request);
}

static void request_take_body(struct td_request *request)
{
	static char go_on[] = "HTTP/1.1 100 Continue\r\n\r\n";
	struct td_client *client = request->client;
	const struct td_front *front = &request->front;
	if (front->content_length > td_body_limit(request) + (front->expects ? 0 : TD_DRAIN_MAX)) {
		ac_exchange_begin(&request->http);
		td_body_too_large(request, front->content_length, td_body_limit(request));
		request_refuse_at_once(request);
		return;
	}
	if (request->http.want == AC_EXCHANGE_NOTHING) {
		td_terms_read(request, front->method, request->path);
	}
	td_body_begin(request);
	if (front->whole) {
		request_serve(request);
		return;
	}
	client->came_ms = client->heard_ms = client->gateway->now_ms;
	client->body_bytes = 0;
	td_client_enter(client, TD_CLIENT_BODY);
	if (front->expects) {
		td_client_send(client, &(struct iovec){go_on, sizeof(go_on) - 1}, 1);
	}
}

/* The response is made. Nothing of the body is kept, and only a small one is waited for. */
static void request_reject(struct td_request *request)
{
	const struct td_front *front = &request->front;
	if (!front->chunked && !front->expects && front->content_length <= TD_BODY_MAX) {
		request_take_body(request);
	} else {
		request_refuse_at_once(request);
	}
}

static void request_admit(struct td_request *request)
{
	bool good = td_caller_identify(request);
	if (request->state == TD_CALLING) {
		td_client_enter(request->client, TD_CLIENT_WAITING);
	} else if (td_limits_admit(request, good) && td_files_allowed(request) &&
		   td_cors_admit_write(request)) {
		request->http.caller = td_caller_name(&request->who.caller);
		request_take_body(request);
	} else {
		request_reject(request);
	}
}

void td_request_begin(struct td_client *client, const char *data, size_t size)
{
	const struct td_gateway_options *options = &client->gateway->options;
	struct td_request *request = request_new(client);
	struct td_front *front = &request->front;
	td_front_read(front, &request->arena, data, size);
	request->path = front->wrong == NULL ? td_front_path(front) : "";
	td_span_begin(request);
	td_cors_begin(request);
	request->heads = strcmp(front->method, "HEAD") == 0;
	if (options->tls != NULL && client->tls == NULL && !options->lenient) {
		td_request_fail(request, 400, "this port speaks TLS: use https://");
		request_refuse_at_once(request);
	} else if (front->wrong != NULL) {
		td_request_fail(request, front->status, front->wrong);
		request_refuse_at_once(request);
	} else if (!request_find_room(request)) {
		request_refuse_at_once(request);
	} else if (!td_cors_admit(request)) {
		request_reject(request);
	} else if (find_route(request, front->method, request->path)) {
		request_admit(request);
	} else {
		request_take_body(request);
	}
}

size_t td_request_take(struct td_request *request, const char *data, size_t size)
{
	struct td_front *front = &request->front;
	struct rt_bytes piece;
	size_t taken = td_front_body(front, data, size, &piece);
	if (front->wrong != NULL) {
		ac_exchange_begin(&request->http);
		td_request_fail(request, front->status, front->wrong);
		request->client->ends = true;
		td_response_send(request);
	} else if (piece.size > 0 && !td_body_take(request, (const char *)piece.data, piece.size)) {
		request_refuse_at_once(request);
	} else if (front->whole) {
		request_serve(request);
	}
	return taken;
}
