/* openapi.c - generates /openapi.json from the same tables by which requests are routed. The page
 * /routes displays the document, and tests/interop/clients.py generates clients from it. */
#include <ctype.h>
#include <jansson.h>
#include <string.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/api/openapi_aggregates.h"
#include "cmd/trouped/http/api/openapi_schemas.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/metrics.h"
#include "cmd/trouped/http/route_groups.h"
#include "cmd/trouped/http/upload.h"
#include "runtime/base/crash.h"
#include "runtime/base/version.h"

#define REF(name)       "{\"$ref\":\"#/components/schemas/" name "\"}"
#define HEADER(name)    "{\"$ref\":\"#/components/parameters/" name "\"}"
#define CONTENT(schema) "\"content\":{\"application/json\":{\"schema\":" schema "}}"
#define STRING_HEADER(name, about)                                                                \
	"\"" name "\":{\"name\":\"" name "\",\"in\":\"header\",\"schema\":{\"type\":\"string\"}," \
	"\"description\":\"" about "\"}"

/* ---- what all routes share ---- */
#define PROBLEM CONTENT(REF("Problem"))
/* clang-format off */
static const char parameters[] = "\"parameters\":{"
	STRING_HEADER("Idempotency-Key", "A unique string for each request. A retry with the same "
		"key has no second effect, and gets the first response.") ","
	STRING_HEADER("If-Match", "The entity's expected sequence number; 409 if it differs.") ","
	STRING_HEADER("X-Depends-On", "The X-Position of the events that caused this command.") ","
	STRING_HEADER("Troupe-Metadata", "A JSON object of strings, such as the acting user, which "
		"is stored with the command's events.") ","
	STRING_HEADER("X-Position", "From an earlier response, whose events must be seen.") "},";

static const char responses[] = "\"responses\":{"
	"\"Refused\":{\"description\":\"The request had no effect.\"," PROBLEM "},"
	"\"Failed\":{\"description\":\"503: the request had no effect. "
		"504: the outcome is unknown; retry with the same Idempotency-Key.\"," PROBLEM "}";

/* The extra responses and the security scheme of a node that requires tokens. */
static const char guarded[] =
	",\"401\":{\"description\":\"No token, or one that is unknown, expired or "
	"revoked.\"," PROBLEM "},"
	"\"403\":{\"description\":\"The token lacks the named permission.\"," PROBLEM "},"
	"\"429\":{\"description\":\"Over a limit of the token; see Retry-After.\"," PROBLEM "}},"
	"\"securitySchemes\":{\"token\":{\"type\":\"http\",\"scheme\":\"bearer\"}";

#define STRING  "{\"type\":\"string\"}"
#define OBJECT  "{\"type\":\"object\"}"
#define OBJECTS "{\"type\":\"array\",\"items\":" OBJECT "}"
#define INT64   "\"type\":\"integer\",\"format\":\"int64\""
#define PARTS(least, most) \
	"{\"type\":\"object\",\"required\":[\"parts\"],\"properties\":{\"parts\":{" \
	"\"type\":\"array\",\"minItems\":" least ",\"maxItems\":" most ",\"items\":{" \
	"\"type\":\"object\",\"required\":[\"type\",\"id\",\"command\"],\"properties\":{" \
	"\"type\":" STRING ",\"id\":" STRING ",\"command\":" STRING ",\"payload\":" OBJECT "," \
	"\"expected\":{" INT64 "}}}}}}"
static const char builtin_schemas[] =
	"\"NewSchedule\":{\"type\":\"object\","
		"\"required\":[\"name\",\"rule\",\"entity\",\"command\"],"
		"\"properties\":{\"name\":" STRING ",\"rule\":" STRING ",\"entity\":" STRING ","
		"\"command\":" STRING ",\"payload\":" OBJECT ",\"missed\":" STRING "}},\n"
	"\"Problem\":{\"type\":\"object\",\"properties\":{"
		"\"error\":" STRING ",\"field\":" STRING ",\"message\":" STRING "}},\n"
	"\"Integer64\":{\"description\":\"A number, or beyond 2^53 a string of digits.\","
		"\"oneOf\":[{" INT64 "}," STRING "]},\n"
	"\"NullableInteger64\":{\"description\":\"An Integer64, or null.\","
		"\"oneOf\":[{" INT64 ",\"nullable\":true}," STRING "]},\n"
	"\"Accepted\":{\"type\":\"object\",\"required\":[\"sequenceNr\",\"events\",\"reply\"],"
		"\"properties\":{\"sequenceNr\":" REF("Integer64") ",\"events\":{" INT64 "},"
		"\"reply\":" OBJECT "}},\n"
	"\"Together\":" PARTS("2", "8") ",\n"
	"\"v1.Webhook\":" OBJECT ",\n"
	"\"v1.Batch\":" PARTS("1", "100") ",\n"
	"\"v1.BatchResults\":{\"type\":\"object\",\"required\":[\"parts\",\"failed\"],"
		"\"properties\":{\"failed\":{" INT64 "},\"parts\":{\"type\":\"array\",\"items\":{"
		"\"type\":\"object\",\"required\":[\"status\"],\"properties\":{"
		"\"status\":{" INT64 "},\"sequenceNr\":" REF("Integer64") ",\"events\":{" INT64 "},"
		"\"reply\":" OBJECT ",\"position\":" STRING ",\"replayed\":{\"type\":\"boolean\"},"
		"\"error\":" STRING ",\"field\":" STRING ",\"message\":" STRING ","
		"\"retryAfter\":{" INT64 "}}}}}},\n"
	"\"AllAccepted\":{\"type\":\"object\",\"required\":[\"parts\"],\"properties\":{"
		"\"parts\":{\"type\":\"array\",\"items\":" REF("Accepted") "}}},\n"
	"\"Events\":{\"type\":\"object\",\"required\":[\"events\",\"more\"],"
		"\"properties\":{\"events\":" OBJECTS ",\"more\":{\"type\":\"boolean\"},"
		"\"next\":" REF("Integer64") ",\"position\":" STRING ","
		"\"stale\":{\"type\":\"boolean\"}}},\n"
	"\"Runs\":{\"type\":\"object\",\"required\":[\"runs\"],"
		"\"properties\":{\"runs\":" OBJECTS ",\"next\":" STRING ","
		"\"expired\":{\"type\":\"boolean\"},"
		"\"missed\":{\"type\":\"array\",\"items\":" STRING "}}},\n"
	"\"Rows\":{\"type\":\"object\",\"required\":[\"rows\",\"position\"],"
		"\"properties\":{\"rows\":" OBJECTS ",\"position\":" STRING "}}";
/* clang-format on */

/* ---- one route ---- */
struct document {
	const struct ac_registry *registry;
	struct rt_arena *arena;
	struct pr_buffer text;
	struct td_schemas schemas;
	bool guarded; /* True if the node requires tokens. */
};

static bool openapi_reads(const struct troupe_route *route)
{
	return strcmp(route->method, "GET") == 0;
}

/* Appends the operationId: POST /accounts/{id}/deposits becomes postAccountsByIdDeposits. */
static void add_operation_id(struct pr_buffer *out, const char *method, const char *path)
{
	pr_buffer_printf(out, ",\"operationId\":\"%s", method);
	bool begins = false;
	for (const char *at = path; *at != '\0'; at++) {
		if (*at == '{') {
			pr_buffer_str(out, "By");
		}
		if (!isalnum((unsigned char)*at)) {
			begins = true;
			continue;
		}
		char letter = begins ? (char)toupper(*at) : *at;
		pr_buffer_add(out, &letter, 1);
		begins = false;
	}
	pr_buffer_str(out, "\"");
}

static void openapi_add_parameter(
	struct pr_buffer *out, const char *name, size_t size, const char *in, const char *about)
{
	pr_buffer_str(out, "{\"name\":");
	pr_buffer_json_string(out, rt_bytes_of(name, size));
	pr_buffer_printf(out, ",\"in\":\"%s\",\"required\":%s,\"schema\":{\"type\":\"string\"}", in,
		in[0] == 'p' ? "true" : "false");
	if (about != NULL) {
		pr_buffer_str(out, ",\"description\":");
		pr_buffer_json_string(out, rt_bytes_str(about));
	}
	pr_buffer_str(out, "},");
}

/* Appends the route's parameters. `path` is the path as the document lists it; the route's own path
 * may name its {placeholders} differently. */
static void add_parameters(struct pr_buffer *out, const struct td_route *at, const char *path)
{
	const struct troupe_route *route = at->route;
	pr_buffer_str(out, ",\"parameters\":[");
	for (const char *name = strchr(path, '{'); name != NULL; name = strchr(name + 1, '{')) {
		openapi_add_parameter(out, name + 1, strcspn(name + 1, "}"), "path", NULL);
	}
	const struct troupe_http_field *field = route->parameters;
	for (; field != NULL && field->name != NULL; field++) {
		openapi_add_parameter(out, field->name, strlen(field->name), "query", field->about);
	}
	if (at->builtin != NULL && at->builtin->any_parameters && strchr(path, '{') != NULL) {
		pr_buffer_str(out,
			"{\"name\":\"fields\",\"in\":\"query\",\"style\":\"form\",\"explode\":true,"
			"\"schema\":{\"type\":\"object\",\"additionalProperties\":" STRING "}},");
	}
	bool orders = at->builtin != NULL && !openapi_reads(route) && !at->builtin->takes_fields &&
		      !at->builtin->takes_parts;
	if (orders) {
		/* An operator's action takes none of the headers below, such as Idempotency-Key. */
		out->size -= out->data[out->size - 1] == ',' ? 1 : 0;
		pr_buffer_str(out, "]");
		return;
	}
	if (openapi_reads(route)) {
		pr_buffer_str(out, HEADER("X-Position") "]");
		return;
	}
	pr_buffer_str(out, HEADER("Idempotency-Key") ",");
	if (at->builtin == NULL || at->builtin->handle != td_v1_batch) {
		pr_buffer_str(out, HEADER("If-Match") ",");
	}
	pr_buffer_str(out, HEADER("X-Depends-On") "," HEADER("Troupe-Metadata") "]");
}

static void add_files(struct pr_buffer *out, const char *const *part)
{
	static const char file[] = "{\"type\":\"string\",\"format\":\"binary\"}";
	if (part == NULL) {
		pr_buffer_printf(
			out, "\"content\":{\"application/octet-stream\":{\"schema\":%s}}", file);
		return;
	}
	pr_buffer_str(out, "\"content\":{\"multipart/form-data\":{\"schema\":{\"type\":\"object\"");
	for (uint32_t i = 0; part[i] != NULL; i++) {
		pr_buffer_printf(out, "%s\"%s\"", i == 0 ? ",\"required\":[" : ",", part[i]);
	}
	for (uint32_t i = 0; part[i] != NULL; i++) {
		pr_buffer_printf(
			out, "%s\"%s\":%s", i == 0 ? "],\"properties\":{" : ",", part[i], file);
	}
	pr_buffer_str(out, "}}}}");
}

/* Returns a bit mask of the message's fields that the JSON error response `refusal` names. */
static uint64_t fields_of(
	const ProtobufCMessageDescriptor *message, const struct pr_buffer *refusal)
{
	json_t *json = json_loadb(refusal->data, refusal->size, 0, NULL);
	json_t *list = json_object_get(json, "fields");
	uint64_t fields = 0;
	for (size_t i = 0; i == 0 || i < json_array_size(list); i++) {
		const json_t *one = list == NULL ? json : json_array_get(list, i);
		const char *name = json_string_value(json_object_get(one, "field"));
		const ProtobufCFieldDescriptor *field =
			name == NULL
				? NULL
				: protobuf_c_message_descriptor_get_field_by_name(message, name);
		ptrdiff_t index = field == NULL ? 64 : field - message->fields;
		fields |= index < 64 ? UINT64_C(1) << index : 0;
	}
	json_decref(json);
	return fields;
}

/* Finds the body's fields that the route requires, by running its handler, which is pure, on an
 * empty body. Returns a bit for each field that the handler rejects. */
static uint64_t missed_by(struct rt_arena *arena, const struct troupe_route *route)
{
	static const char nobody[] = "00000000-0000-4000-8000-000000000000";
	const char *path[TD_PATH_NAMES];
	_Alignas(max_align_t) uint8_t keep[TROUPE_HTTP_KEEP] = {0};
	for (size_t i = 0; i < TD_PATH_NAMES; i++) {
		path[i] = nobody;
	}
	for (unsigned i = 0; i < route->body->n_fields; i++) {
		if (route->body->fields[i].label == PROTOBUF_C_LABEL_REQUIRED) {
			return 0; /* the .proto file says which fields are required */
		}
	}
	ProtobufCMessage *body = rt_arena_alloc(arena, route->body->sizeof_message);
	if (body == NULL || route->handle == NULL) {
		return 0;
	}
	protobuf_c_message_init(route->body, body);
	struct troupe_http http = {.route = route, .path = path, .arena = arena};
	const struct troupe_http_request request = {
		.path = path, .body = body, .uuid = nobody, .keep = keep};
	rt_crash_enter("handle", rt_bytes_str(route->path), rt_bytes_str(route->method));
	route->handle(&request, &http);
	rt_crash_leave();
	bool refused = http.want == AC_EXCHANGE_RESPONSE && http.status == 400;
	uint64_t fields = refused ? fields_of(route->body, &http.text) : 0;
	ac_exchange_done(&http);
	return fields;
}

static void add_body(struct document *document, const struct td_route *at)
{
	struct pr_buffer *out = &document->text;
	bool files = at->upload != NULL && at->upload->bytes_max > 0;
	bool any = at->builtin != NULL && at->builtin->takes_fields;
	const char *takes = at->builtin != NULL ? at->builtin->takes : NULL;
	if (at->route->body == NULL && !files && !any && takes == NULL) {
		return;
	}
	pr_buffer_str(out, ",\"requestBody\":{\"required\":true,");
	if (files) {
		add_files(out, at->upload->parts);
	} else if (takes != NULL) {
		pr_buffer_printf(out, CONTENT(REF("%s")), takes);
	} else if (any) {
		pr_buffer_str(out, CONTENT(OBJECT));
	} else {
		pr_buffer_str(out, "\"content\":{\"application/json\":{\"schema\":");
		td_schemas_refer(&document->schemas, at->route->body, TD_SCHEMA_SENT, out);
		td_schemas_require(
			&document->schemas, at->route->body, missed_by(document->arena, at->route));
		pr_buffer_str(out, "}}");
	}
	pr_buffer_str(out, "}");
}

static void add_responses(struct document *document, const struct td_route *at)
{
	struct pr_buffer *out = &document->text;
	pr_buffer_str(out, ",\"responses\":{\"2XX\":{\"description\":\"Done.\"");
	if (at->route->response != NULL) {
		pr_buffer_str(out, ",\"content\":{\"application/json\":{\"schema\":");
		td_schemas_refer(&document->schemas, at->route->response, TD_SCHEMA_ANSWERED, out);
		pr_buffer_str(out, "}}");
	} else if (at->builtin != NULL && at->builtin->gives != NULL) {
		pr_buffer_printf(out, "," CONTENT(REF("%s")), at->builtin->gives);
	} else if (at->builtin != NULL && at->builtin->handle == td_http_metrics_serve) {
		pr_buffer_str(out, ",\"content\":{\"text/plain\":{\"schema\":" STRING "}}");
	} else if (openapi_reads(at->route)) {
		pr_buffer_str(out, "," CONTENT("{}"));
	}
	bool open =
		at->builtin != NULL && at->builtin->open && at->builtin->handle != td_login_begin;
	pr_buffer_str(out, "}");
	for (size_t i = 0; document->guarded && !open && td_openapi_auth_statuses[i] != NULL; i++) {
		pr_buffer_printf(out, ",\"%s\":{\"$ref\":\"#/components/responses/%s\"}",
			td_openapi_auth_statuses[i], td_openapi_auth_statuses[i]);
	}
	pr_buffer_str(out, ",\"4XX\":{\"$ref\":\"#/components/responses/Refused\"},"
			   "\"5XX\":{\"$ref\":\"#/components/responses/Failed\"}}");
	pr_buffer_str(out, document->guarded && open ? ",\"security\":[]" : "");
}

static void add_route(struct document *document, const struct td_route *at, const char *path)
{
	struct pr_buffer *out = &document->text;
	const struct troupe_route *route = at->route;
	char method[8] = "";
	for (size_t i = 0; route->method[i] != '\0' && i + 1 < sizeof(method); i++) {
		method[i] = (char)tolower(route->method[i]);
	}
	pr_buffer_printf(out, "\"%s\":{\"tags\":[", method);
	pr_buffer_json_string(
		out, rt_bytes_str(at->application != NULL ? at->application : "troupe"));
	pr_buffer_str(out, "],\"summary\":");
	pr_buffer_json_string(out, rt_bytes_str(route->about != NULL ? route->about : ""));
	if (ac_example_state_of_application(document->registry, at->application) !=
		AC_EXAMPLE_NONE) {
		pr_buffer_str(out, ",\"x-troupe-source\":\"example\"");
	}
	if (at->builtin != NULL && at->builtin->deprecated) {
		pr_buffer_str(out, ",\"deprecated\":true");
	}
	add_operation_id(out, method, route->path);
	add_parameters(out, at, path);
	add_body(document, at);
	add_responses(document, at);
	pr_buffer_str(out, "}");
}

/* ---- the whole document ---- */

/* Compares two paths, ignoring the names of their {placeholders}. */
static bool is_same_path(const struct td_route *a, const struct td_route *b)
{
	bool same = a->segment_count == b->segment_count;
	for (uint32_t i = 0; same && i < a->segment_count; i++) {
		const char *x = a->segments[i], *y = b->segments[i];
		same = x == NULL || y == NULL ? x == y : strcmp(x, y) == 0;
	}
	return same;
}

void td_openapi_show(struct td_request *request)
{
	const struct td_router *router = request->server->router;
	struct document document = {.registry = request->server->options.registry,
		.arena = &request->arena,
		.guarded = td_auth_required(request->server->options.auth)};
	struct pr_buffer *text = &document.text;
	const struct td_route *first = NULL; /* the first route with the current path */
	struct pr_buffer typed = {0};
	bool general = (request->server->groups & TD_GROUP_V1) != 0;
	if (td_v1_fetch_types(request, general ? "" : NULL)) {
		return;
	}
	pr_buffer_printf(text,
		"{\"openapi\":\"3.0.3\",\"info\":{\"title\":\"Troupe\",\"version\":\"%s\"},"
		"\"servers\":[{\"url\":\"/\"}],\"security\":[%s],\"paths\":{",
		rt_version(), document.guarded ? "{\"token\":[]}" : "");
	/* The router is sorted, so the routes with the same path are adjacent. */
	for (uint32_t i = 0; i < td_router_count(router); i++) {
		const struct td_route *route = td_router_at(router, i);
		if (td_route_example_state(document.registry, route) == AC_EXAMPLE_TAKEN) {
			continue;
		}
		if (first != NULL && is_same_path(first, route)) {
			pr_buffer_str(text, ",");
		} else {
			pr_buffer_str(text, first != NULL ? "},\n" : "\n");
			first = route;
			pr_buffer_json_string(text, rt_bytes_str(route->route->path));
			pr_buffer_str(text, ":{");
		}
		add_route(&document, route, first->route->path);
	}
	pr_buffer_str(text, "}");
	if (general) {
		td_openapi_print_aggregates(
			request->server->options.registry, router, document.guarded, text, &typed);
	}
	pr_buffer_printf(text, "},\n\"components\":{%s%s%s},\"schemas\":{\n", parameters, responses,
		document.guarded ? guarded : "");
	td_schemas_print(&document.schemas, text);
	pr_buffer_str(text, builtin_schemas);
	pr_buffer_add(text, typed.data, typed.size);
	pr_buffer_str(text, "}}}\n");
	if (text->failed || typed.failed) {
		troupe_http_fail(&request->http, 500, "the OpenAPI document would exceed 16 MiB");
	} else {
		troupe_http_respond_text(&request->http, 200, NULL, text->data, text->size);
	}
	pr_buffer_clear(&typed);
	pr_buffer_clear(text);
}
