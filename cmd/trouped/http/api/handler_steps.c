/* handler_steps.c - the steps that the built-in handlers share: looking up aggregate types, parsing
 * query parameters, making a call, and responding with its result. */
#include <inttypes.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/instant.h"

bool td_v1_fetch_types(struct td_request *request, const char *type)
{
	struct sh_node *node = request->server->options.node;
	char why[1];
	if (request->in.step > 0) {
		request->in.step -= request->call.in.kind == TROUPE__KIND__KIND_TYPES ? 1 : 0;
		return false;
	}
	/* A node that is still joining may list the types that it knows, without the TYPES call
	 * that refreshes them. A request for a single type still needs that call, because such a
	 * node cannot tell that a type does not exist. */
	if (type == NULL ||
		(type[0] == '\0' && node != NULL && sh_node_unavailable(node, why, sizeof(why)))) {
		return false;
	}
	td_v1_call(request, TROUPE__KIND__KIND_TYPES, type, "", "", NULL);
	return true;
}

bool td_v1_is_type(struct td_request *request, const char *type)
{
	return type == NULL || type[0] == '\0' || request->server->options.client.remote != NULL ||
	       ac_registry_has_events(request->server->options.registry, rt_bytes_str(type));
}

const char *td_v1_operation(const struct td_request *request)
{
	return strrchr(request->match.route->route->path, '/') + 1;
}

/* ---- query parameters ---- */

char *td_v1_text(struct td_request *request, const char *name)
{
	return cmd_text_field(troupe_http_parameter(&request->http, name));
}

bool td_v1_number(struct td_request *request, const char *name, uint64_t most, uint64_t *out)
{
	const char *text = troupe_http_parameter(&request->http, name);
	*out = 0;
	if (text != NULL && (!cmd_text_number(text, out) || *out > most)) {
		troupe_http_invalid(&request->http, name, "expected a number up to %" PRIu64, most);
		return false;
	}
	return true;
}

bool td_v1_time(struct td_request *request, const char *name, uint64_t *out_ms)
{
	const char *text = troupe_http_parameter(&request->http, name);
	*out_ms = 0;
	if (text != NULL && (!rt_instant_parse(text, out_ms) || *out_ms == 0)) {
		troupe_http_invalid(&request->http, name,
			"expected a time such as 2024-05-17T09:30:00Z, found \"%s\"", text);
		return false;
	}
	return true;
}

bool td_v1_duration(struct td_request *request, const char *name,
	const struct rt_duration_limits *limits, uint64_t *out_ms)
{
	const char *text = troupe_http_parameter(&request->http, name);
	struct rt_errinfo info = {0};
	*out_ms = 0;
	if (text != NULL && rt_duration_parse(rt_bytes_str(text), limits, out_ms, &info) != RT_OK) {
		ac_exchange_invalid(&request->http, name, info.text);
		return false;
	}
	return true;
}

/* Clients of 0.16.0 and older may send these boolean parameters without a value. */
static bool switch_may_be_bare(const char *name)
{
	return strcmp(name, "announce") == 0 || strcmp(name, "clear") == 0 ||
	       strcmp(name, "operations") == 0;
}

bool td_v1_boolean(struct td_request *request, const char *name, bool *out)
{
	const char *text = troupe_http_parameter(&request->http, name);
	*out = text != NULL && strcmp(text, "true") == 0;
	const bool is_bare = text == NULL && td_parameters_field(request, name) != NULL;
	if (is_bare ? !switch_may_be_bare(name)
		    : text != NULL && !*out && strcmp(text, "false") != 0) {
		troupe_http_invalid(&request->http, name, "expected true or false");
		return false;
	}
	return true;
}

/* ---- calls and responses ---- */

void td_v1_call(struct td_request *request, uint32_t kind, const char *type, const char *id,
	const char *name, const ProtobufCMessage *message)
{
	troupe_http_query(&request->http, type, id, name, message);
	request->kind = kind;
}

void td_v1_set_payload(struct td_request *request, struct pr_buffer *json)
{
	request->http.payload = rt_bytes_of(
		RT_MUST(rt_arena_copy(&request->arena, json->data, json->size)), json->size);
	pr_buffer_clear(json);
}

bool td_v1_failed(struct td_request *request, int refused_status)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	bool failed = !answer->found || answer->refused;
	if (failed) {
		troupe_http_fail(&request->http, answer->refused ? refused_status : 404, "%s",
			answer->error);
	}
	return failed;
}

void td_v1_relay(struct td_request *request, int refused_status)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	if (!td_v1_failed(request, refused_status)) {
		troupe_http_respond_text(
			&request->http, 200, NULL, answer->json, answer->json_size);
	}
}

void td_v1_respond(struct td_request *request, int status, struct pr_buffer *text)
{
	if (text->failed) {
		td_request_fail(request, 500, "the response is too large to send");
	} else {
		troupe_http_respond_text(&request->http, status, NULL, text->data, text->size);
	}
	pr_buffer_clear(text);
}

/* Appends the member "reply", which is {} if the reply is empty, and closes the object. */
static void v1_end_with_reply(struct pr_buffer *text, struct rt_bytes reply)
{
	pr_json_key(text, "reply");
	reply = reply.size > 0 ? reply : rt_bytes_str("{}");
	pr_buffer_add(text, (const char *)reply.data, reply.size);
	pr_buffer_str(text, "}");
}

void td_v1_respond_refused(struct td_request *request, struct rt_bytes error, struct rt_bytes reply)
{
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "{");
	pr_json_bytes(&text, "error", error);
	v1_end_with_reply(&text, reply);
	td_v1_respond(request, 422, &text);
}

void td_v1_add_accepted(
	struct pr_buffer *text, uint64_t seq, uint32_t events, struct rt_bytes reply)
{
	pr_buffer_str(text, "{\"sequenceNr\":");
	pr_buffer_number(text, seq);
	pr_buffer_str(text, ",\"events\":");
	pr_buffer_number(text, events);
	v1_end_with_reply(text, reply);
}
