/* v1_routes.c - the generic /v1 routes: commands, queries, events and views of any type, by name,
 * and the status of the node and the cluster. Payloads stay JSON all the way to the entity. */
#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "actors/catalog/catalog.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"

#define WAIT_MAX_MS 25000u

/* ---- entities ---- */
void td_v1_command(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	const struct troupe_http_answer *answer = &request->in.answer;
	const struct rt_bytes reply = rt_bytes_of(answer->json, answer->json_size);
	const char *const *path = request->in.path;
	if (request->in.step == 0) {
		troupe_http_command(http, path[0], path[1], path[2], NULL);
		http->payload = rt_bytes_of(request->body.text.data, request->body.text.size);
		return;
	}
	if (answer->refused) {
		td_v1_respond_refused(request, rt_bytes_str(answer->error), reply);
		return;
	}
	struct pr_buffer text = {0};
	td_v1_add_accepted(&text, answer->seq, answer->events, reply);
	td_v1_respond(request, 200, &text);
}

/* The state for converting query parameters to JSON fields. Values of text fields are quoted. */
struct fields {
	struct td_request *request;
	const struct ac_type *type; /* the query's aggregate type; if NULL, all fields are text */
	int query;
	struct pr_buffer *text;
};

static bool v1_is_declared_text(const Troupe__Work__Type *said, int query, const char *name)
{
	int shape = ac_declared_shape(said, said->queries[query]->message);
	for (size_t i = 0; shape >= 0 && i < said->messages[shape]->n_fields; i++) {
		const Troupe__Work__Field *field = said->messages[shape]->fields[i];
		if (strcmp(field->name, name) == 0) {
			int scalar = ac_declared_scalar(field->type);
			return !field->repeated && !field->map &&
			       (scalar == PROTOBUF_C_TYPE_STRING ||
				       scalar == PROTOBUF_C_TYPE_BYTES ||
				       ac_declared_enum(said, field->type) >= 0);
		}
	}
	return true;
}

static bool v1_is_text(const struct fields *fields, const char *name)
{
	if (fields->type == NULL) {
		return true;
	}
	const ProtobufCMessageDescriptor *message =
		ac_type_aggregate(fields->type)->queries[fields->query].message;
	if (message == NULL) {
		return v1_is_declared_text(ac_type_declaration(fields->type), fields->query, name);
	}
	const ProtobufCFieldDescriptor *field =
		protobuf_c_message_descriptor_get_field_by_name(message, name);
	return field == NULL || (field->label != PROTOBUF_C_LABEL_REPEATED &&
					(field->type == PROTOBUF_C_TYPE_STRING ||
						field->type == PROTOBUF_C_TYPE_BYTES ||
						field->type == PROTOBUF_C_TYPE_ENUM));
}

/* Returns false if the value must be sent as a string: invalid JSON, so that the error names its
 * field, or null for a protobuf field, where null would silently mean the default. */
static bool v1_is_json(const struct fields *fields, const char *value)
{
	json_t *json = json_loads(value, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, NULL);
	bool protobuf = ac_type_aggregate(fields->type)->queries[fields->query].message != NULL;
	bool good = json != NULL && !(protobuf && json_is_null(json));
	json_decref(json);
	return good;
}

static bool v1_add_field(struct fields *fields, const char *name, const char *value)
{
	struct rt_arena *arena = &fields->request->arena;
	name = td_decode(arena, name, strlen(name), true);
	value = value == NULL ? "" : td_decode(arena, value, strlen(value), true);
	if (name == NULL || value == NULL) {
		ac_exchange_invalid(&fields->request->http, "",
			"a query parameter has invalid percent-encoding or is not UTF-8");
		return false;
	}
	pr_buffer_str(fields->text, fields->text->size > 1 ? "," : "");
	pr_buffer_json_string(fields->text, rt_bytes_str(name));
	pr_buffer_str(fields->text, ":");
	if (v1_is_text(fields, name) || !v1_is_json(fields, value)) {
		pr_buffer_json_string(fields->text, rt_bytes_str(value));
	} else {
		pr_buffer_str(fields->text, value);
	}
	return true;
}

/* Returns the query parameters as a JSON object in the request's arena. Returns NULL, and
 * responds with 400, if they are malformed. */
static const char *parameters_as_json(
	struct td_request *request, const struct ac_type *type, int query)
{
	struct pr_buffer text = {0};
	struct fields fields = {.request = request, .type = type, .query = query, .text = &text};
	pr_buffer_str(&text, "{");
	const struct td_field *each = request->head.parameters;
	while (each != NULL && v1_add_field(&fields, each->name, each->value)) {
		each = each->next;
	}
	pr_buffer_str(&text, "}");
	const char *json = rt_arena_copy(&request->arena, text.data, text.size);
	pr_buffer_clear(&text);
	return request->http.want == AC_EXCHANGE_NOTHING ? json : NULL;
}

/* Finds a release (a deployed version) of the aggregate type that has the query named in the path.
 * During a deploy, some releases may lack it. */
static const struct ac_type *v1_type_of_query(struct td_request *request, int *out_query)
{
	const struct ac_registry *registry = request->server->options.registry;
	const struct ac_type *shown =
				     ac_registry_known(registry, rt_bytes_str(request->in.path[0])),
			     *each;
	size_t cursor = 0;
	while ((each = ac_catalog_next(registry, shown, &cursor)) != NULL) {
		*out_query = ac_type_query(each, rt_bytes_str(request->in.path[2]));
		if (*out_query >= 0) {
			break;
		}
	}
	return each;
}

void td_v1_query(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	const struct troupe_http_answer *answer = &request->in.answer;
	const struct rt_bytes reply = rt_bytes_of(answer->json, answer->json_size);
	const char *const *path = request->in.path;
	int query = -1;
	const struct ac_type *type = v1_type_of_query(request, &query);
	if (td_v1_fetch_types(request, type == NULL ? path[0] : NULL)) {
		return;
	}
	if (request->in.step == 0) {
		const char *fields = parameters_as_json(request, type, query);
		if (fields != NULL) {
			troupe_http_query(http, path[0], path[1], path[2], NULL);
			http->payload = rt_bytes_str(fields);
		}
	} else if (!answer->found) {
		troupe_http_fail(http, 404, "%s", answer->error);
	} else if (answer->refused) {
		td_v1_respond_refused(request, rt_bytes_str(answer->error), reply);
	} else if (answer->json_size == 0) {
		troupe_http_respond_text(http, 200, NULL, "{}", 2);
	} else {
		troupe_http_respond_text(http, 200, NULL, answer->json, answer->json_size);
	}
}

/* ---- events ---- */

/* Reads the parameters `limit` and `wait`. A request that waits counts as a stream. Returns false,
 * and sets a response, if a parameter is malformed or there are too many streams. */
static bool v1_read_paging(struct td_request *request, uint32_t *out_limit, uint32_t *out_wait_ms)
{
	static const struct rt_duration_limits limits = {
		.unit = RT_UNIT_MS, .bare = RT_UNIT_MS, .max = WAIT_MAX_MS};
	uint64_t limit = 0, wait_ms = 0;
	bool good = td_v1_number(request, "limit", UINT32_MAX, &limit) &&
		    td_v1_duration(request, "wait", &limits, &wait_ms) &&
		    (wait_ms == 0 || td_request_count_as_stream(request, false));
	*out_limit = (uint32_t)limit;
	*out_wait_ms = (uint32_t)wait_ms;
	return good;
}

/* Appends {"events":[...] for an EventPage, unclosed. Returns false if the page is malformed. */
static bool add_events(struct pr_buffer *text, struct rt_bytes body)
{
	struct pr_event event;
	int got;
	const char *before = "{\"events\":[";
	while ((got = pr_page_next(&body, &event)) == 1) {
		pr_buffer_str(text, before);
		cmd_event_add(text, &event);
		pr_buffer_str(text, "}");
		before = ",\n";
	}
	pr_buffer_str(text, before[0] == '{' ? "{\"events\":[]" : "]");
	return got == 0;
}

void td_v1_page(struct td_request *request)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	struct rt_bytes body = rt_bytes_of(answer->json, answer->json_size);
	struct pr_page page;
	struct pr_buffer text = {0};
	if (!answer->found) {
		troupe_http_fail(&request->http, 404, "%s", answer->error);
	} else if (!pr_page_read(body, &page) || !add_events(&text, body)) {
		troupe_http_fail(&request->http, 500,
			"cannot decode the page of events that the node returned");
	} else {
		if (page.position.size > 0) {
			pr_json_bytes(&text, "position", page.position);
		} else {
			pr_json_uint(&text, "next", page.next_seq);
		}
		pr_json_bool(&text, "more", page.more);
		if (page.stale) {
			pr_json_bool(&text, "stale", true);
		}
		pr_buffer_str(&text, "}");
		td_v1_respond(request, 200, &text);
	}
	pr_buffer_clear(&text);
}

void td_v1_events(struct td_request *request)
{
	Troupe__ReadHistory read = TROUPE__READ_HISTORY__INIT;
	const struct troupe_http_answer *answer = &request->in.answer;
	struct pr_page page;
	bool backwards;
	if (!td_v1_number(request, "from", PR_SEQ_NEWEST, &read.from_seq) ||
		!td_v1_boolean(request, "backwards", &backwards)) {
		return;
	}
	read.backwards = backwards;
	if (backwards && troupe_http_parameter(&request->http, "from") == NULL) {
		read.from_seq = PR_SEQ_NEWEST;
	}
	if (request->in.step > 0 && backwards && answer->found &&
		pr_page_read(rt_bytes_of(answer->json, answer->json_size), &page) &&
		!pr_page_is_backward(&page, read.from_seq)) {
		troupe_http_invalid(&request->http, "backwards", PR_NO_BACKWARDS);
	} else if (request->in.step > 0) {
		td_v1_page(request);
	} else if (backwards && troupe_http_parameter(&request->http, "wait") != NULL) {
		troupe_http_invalid(&request->http, "backwards", "cannot be combined with wait");
	} else if (v1_read_paging(request, &read.limit, &read.wait_ms)) {
		td_v1_call(request, TROUPE__KIND__KIND_EVENTS, request->in.path[0],
			request->in.path[1], "", &read.base);
	}
}

void td_v1_feed(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	const char *accept = request->head.known[TD_HEADER_ACCEPT];
	const char *position = troupe_http_parameter(http, "position");
	const struct troupe_http_feed feed = {.type = troupe_http_parameter(http, "type"),
		.id = troupe_http_parameter(http, "id"),
		.tag = troupe_http_parameter(http, "tag")};
	Troupe__ReadFeed read = TROUPE__READ_FEED__INIT;
	if (td_v1_fetch_types(request, td_v1_is_type(request, feed.type) ? NULL : feed.type)) {
		return;
	}
	const bool seeks = troupe_http_parameter(http, "shard") != NULL;
	const bool streams = accept != NULL && strstr(accept, "text/event-stream") != NULL;
	if (request->in.step > 0 && !seeks) {
		td_v1_page(request);
	} else if (!td_v1_is_type(request, feed.type)) {
		troupe_http_invalid(http, "type", "there is no aggregate \"%s\" here", feed.type);
	} else if (!td_v1_boolean(request, "announce", &request->announces) ||
		   !td_v1_boolean(request, "deletions", &request->deletions)) {
		return;
	} else if (seeks ? streams
			 : troupe_http_parameter(http, "offset") != NULL ||
				   troupe_http_parameter(http, "time") != NULL) {
		troupe_http_invalid(http, "shard", "%s",
			seeks ? "a stream always has all shards" : "offset and time need a shard");
	} else if (streams) {
		request->from = position;
		troupe_http_stream(http, &feed);
	} else if (v1_read_paging(request, &read.limit, &read.wait_ms)) {
		read.marked = true;
		read.notices = request->deletions;
		read.position = cmd_text_field(position);
		read.type = cmd_text_field(feed.type);
		read.id = cmd_text_field(feed.id);
		read.tag = cmd_text_field(feed.tag);
		if (seeks) {
			td_v1_feed_seek(request, read);
		} else {
			td_v1_call(request, TROUPE__KIND__KIND_FEED, "", "", "", &read.base);
		}
	}
}

/* ---- views ---- */
void td_v1_view(struct td_request *request)
{
	if (request->in.step > 0) {
		td_v1_relay(request, 409);
		return;
	}
	const char *parameters = parameters_as_json(request, NULL, -1);
	if (parameters != NULL) {
		troupe_http_view(
			&request->http, request->in.path[0], request->in.path[1], parameters);
	}
}

/* ---- status ---- */
static void v1_relay_cluster_call(struct td_request *request, const char *name)
{
	const struct troupe_http_answer *answer = &request->in.answer;
	if (request->in.step == 0) {
		td_v1_call(request, TROUPE__KIND__KIND_CLUSTER, "", "", name, NULL);
	} else {
		troupe_http_respond_text(
			&request->http, 200, NULL, answer->json, answer->json_size);
	}
}

void td_v1_cluster(struct td_request *request)
{
	v1_relay_cluster_call(request, "status");
}

void td_v1_usage(struct td_request *request)
{
	v1_relay_cluster_call(request, "usage");
}

/* Responds with the node's status, and adds its projections and alerts. */
void td_v1_status(struct td_request *request)
{
	const struct td_http_server_options *options = &request->server->options;
	if (request->in.step == 0) {
		td_v1_call(request, TROUPE__KIND__KIND_STATUS, "", "", "", NULL);
		return;
	}
	struct pr_buffer text = {0};
	pr_buffer_add(&text, request->in.answer.json, request->in.answer.json_size);
	td_status_complete(&text, &options->views, options->alerts, &request->identity.caller);
	td_v1_respond(request, 200, &text);
}
