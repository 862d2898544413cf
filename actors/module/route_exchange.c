/* route_exchange.c - implements the troupe_http_* functions that the handlers of routes call. */
#include "actors/module/route_exchange.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/module/parts.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/crash.h"
#include "runtime/base/log.h"

#define TEXT_MAX 512u

static void exchange_set_defect(struct troupe_http *http, const char *what)
{
	if (http->defect[0] == '\0') {
		snprintf(http->defect, sizeof(http->defect), "%s", what);
	}
}

/* Records what the handler asks for. Returns false if it has already asked for something in this
 * step. */
static bool exchange_wants(struct troupe_http *http, enum ac_exchange_want want)
{
	if (http->want != AC_EXCHANGE_NOTHING) {
		exchange_set_defect(http, "makes more than one call or response in one step");
		return false;
	}
	http->want = want;
	return true;
}

static const char *exchange_copy_of(struct troupe_http *http, const char *text)
{
	const char *copy = rt_arena_copy(http->arena, text, strlen(text));
	if (copy == NULL) {
		exchange_set_defect(http, "uses too much memory");
		return "";
	}
	return copy;
}

/* ---- calls ---- */
static void exchange_call(struct troupe_http *http, enum ac_exchange_want want, const char *type,
	const char *id, const char *name)
{
	if (exchange_wants(http, want)) {
		http->type = exchange_copy_of(http, type);
		http->id = exchange_copy_of(http, id);
		http->name = exchange_copy_of(http, name);
		http->payload = (struct rt_bytes){0};
		http->has_parts = false;
	}
}

static void call_entity(struct troupe_http *http, enum ac_exchange_want want, const char *type,
	const char *id, const char *name, const ProtobufCMessage *message)
{
	exchange_call(http, want, type, id, name);
	size_t size = message == NULL ? 0 : protobuf_c_message_get_packed_size(message);
	if (size == 0) {
		return;
	}
	uint8_t *packed = rt_arena_alloc(http->arena, size);
	if (packed == NULL) {
		exchange_set_defect(http, "sends a message that is too large");
		return;
	}
	protobuf_c_message_pack(message, packed);
	http->payload = rt_bytes_of(packed, size);
}

void troupe_http_metadata(struct troupe_http *http, const char *const *metadata)
{
	uint8_t room[PR_METADATA_BYTES];
	const struct rt_bytes text = pr_metadata_encode(metadata, room);
	http->metadata =
		rt_bytes_of(RT_MUST(rt_arena_copy(http->arena, text.data, text.size)), text.size);
}

void troupe_http_command(struct troupe_http *http, const char *type, const char *id,
	const char *name, const ProtobufCMessage *command)
{
	call_entity(http, AC_EXCHANGE_COMMAND, type, id, name, command);
}

void troupe_http_together(struct troupe_http *http, const struct troupe_part *parts, size_t count)
{
	const char *defect = ac_parts_defect(parts, count);
	if (defect != NULL) {
		exchange_set_defect(http, defect);
		return;
	}
	const struct rt_bytes packed = ac_parts_pack(parts, count);
	const struct pr_call first = ac_parts_first(packed);
	const char *type = rt_arena_copy(http->arena, first.type.data, first.type.size);
	const char *id = rt_arena_copy(http->arena, first.id.data, first.id.size);
	const char *payload = rt_arena_copy(http->arena, packed.data, packed.size);
	if (type == NULL || id == NULL || payload == NULL) {
		exchange_set_defect(http, "sends a message that is too large");
	} else {
		exchange_call(http, AC_EXCHANGE_COMMAND, type, id, PR_TOGETHER_COMMAND);
		http->payload = rt_bytes_of(payload, packed.size);
		http->has_parts = true;
	}
	rt_bytes_free(packed);
}

bool troupe_http_together_is_on(struct troupe_http *http)
{
	return http->together_is_on;
}

void troupe_http_query(struct troupe_http *http, const char *type, const char *id, const char *name,
	const ProtobufCMessage *query)
{
	call_entity(http, AC_EXCHANGE_QUERY, type, id, name, query);
}

void troupe_http_view(
	struct troupe_http *http, const char *view, const char *query, const char *parameters)
{
	exchange_call(http, AC_EXCHANGE_VIEW, view, "", query);
	http->payload = rt_bytes_str(parameters == NULL ? "" : exchange_copy_of(http, parameters));
}

void troupe_http_ask(struct troupe_http *http, const char *view, const char *query,
	const ProtobufCMessage *parameters)
{
	struct pr_buffer text = {0};
	pr_json_print_message(parameters, &text);
	pr_buffer_add(&text, "", 1);
	troupe_http_view(http, view, query, text.failed ? NULL : text.data);
	pr_buffer_clear(&text);
}

void troupe_http_events(struct troupe_http *http, const char *type, const char *id,
	uint64_t from_seq, uint32_t limit)
{
	Troupe__ReadEvents read = TROUPE__READ_EVENTS__INIT;
	read.from_seq = from_seq;
	read.limit = limit;
	call_entity(http, AC_EXCHANGE_EVENTS, type, id, "", &read.base);
}

static void add_said(struct pr_buffer *json, struct rt_bytes name, const char *value)
{
	if (value != NULL) {
		pr_buffer_str(json, json->size > 1 ? "," : "");
		pr_buffer_json_string(json, name);
		pr_buffer_str(json, ":");
		pr_buffer_json_string(json, rt_bytes_str(value));
	}
}

void troupe_http_forward(struct troupe_http *http, const char *view, const char *query)
{
	struct pr_buffer json = {0};
	const struct troupe_http_field *field = http->route->parameters;
	const char *name = strchr(http->route->path, '{');
	pr_buffer_str(&json, "{");
	for (size_t i = 0; name != NULL; i++) {
		size_t size = strcspn(name + 1, "}");
		add_said(&json, rt_bytes_of(name + 1, size), http->path[i]);
		name = strchr(name + 1 + size, '{');
	}
	for (; field != NULL && field->name != NULL; field++) {
		add_said(
			&json, rt_bytes_str(field->name), troupe_http_parameter(http, field->name));
	}
	pr_buffer_add(&json, "}", 2);
	if (json.failed) {
		exchange_set_defect(http, "passes parameters to a view that are too large");
	} else {
		troupe_http_view(http, view, query, json.data);
	}
	pr_buffer_clear(&json);
}

static bool exchange_is_declared(const struct troupe_http *http, const char *name)
{
	const struct troupe_http_field *field = http->route->parameters;
	while (field != NULL && field->name != NULL && strcmp(field->name, name) != 0) {
		field++;
	}
	return field != NULL && field->name != NULL;
}

bool ac_exchange_declares(struct troupe_http *http, const char *name)
{
	if (exchange_is_declared(http, name)) {
		return true;
	}
	char known[TEXT_MAX] = "";
	size_t size = 0;
	const struct troupe_http_field *field = http->route->parameters;
	for (; field != NULL && field->name != NULL && size < sizeof(known); field++) {
		size += (size_t)snprintf(known + size, sizeof(known) - size, "%s%s",
			size > 0 ? ", " : "; there are ", field->name);
	}
	troupe_http_invalid(http, name, "there is no such parameter%s", known);
	return false;
}

const char *troupe_http_parameter(struct troupe_http *http, const char *name)
{
	if (!exchange_is_declared(http, name)) {
		exchange_set_defect(http, "reads a parameter that it does not declare");
		return NULL;
	}
	return http->parameter == NULL ? NULL : http->parameter(http->arg, name);
}

const char *troupe_http_request_header(struct troupe_http *http, const char *name)
{
	return http->header == NULL ? NULL : http->header(http->arg, name);
}

const char *troupe_http_caller(struct troupe_http *http)
{
	return http->caller;
}

bool troupe_http_may_send(
	struct troupe_http *http, const char *type, const char *id, const char *name)
{
	return http->may_send == NULL || http->may_send(http->arg, type, id, name);
}

bool troupe_http_number(
	struct troupe_http *http, const char *name, int64_t least, int64_t most, int64_t *number)
{
	const char *text = troupe_http_parameter(http, name);
	if (text == NULL) {
		return true;
	}
	char *end;
	errno = 0;
	int64_t value = strtoll(text, &end, 10);
	size_t digits = strspn(text + (text[0] == '-' ? 1 : 0), "0123456789");
	if (digits == 0 || *end != '\0' || errno != 0 || value < least || value > most) {
		troupe_http_invalid(
			http, name, "expected a number from %" PRId64 " to %" PRId64, least, most);
		return false;
	}
	*number = value;
	return true;
}

/* ---- the response ---- */
void troupe_http_header(struct troupe_http *http, const char *name, const char *value)
{
	if (strpbrk(name, "\r\n") != NULL || strpbrk(value, "\r\n") != NULL) {
		exchange_set_defect(http, "puts a line break into a header");
		return;
	}
	struct ac_exchange_header *header = rt_arena_alloc(http->arena, sizeof(*header));
	if (header == NULL) {
		exchange_set_defect(http, "uses too much memory");
		return;
	}
	*header = (struct ac_exchange_header){.name = exchange_copy_of(http, name),
		.value = exchange_copy_of(http, value),
		.next = http->headers};
	http->headers = header;
}

static bool exchange_respond(struct troupe_http *http, int status, const char *type)
{
	if (!exchange_wants(http, AC_EXCHANGE_RESPONSE)) {
		return false;
	}
	http->status = status;
	http->content_type = type;
	http->text.size = 0;
	return true;
}

void troupe_http_respond(struct troupe_http *http, int status, const ProtobufCMessage *body)
{
	if (exchange_respond(http, status, body == NULL ? NULL : "application/json") &&
		body != NULL) {
		pr_json_print_message(body, &http->text);
	}
}

void troupe_http_respond_text(
	struct troupe_http *http, int status, const char *type, const char *text, size_t size)
{
	if (exchange_respond(http, status,
		    type == NULL ? "application/json" : exchange_copy_of(http, type))) {
		pr_buffer_add(&http->text, text, size);
	}
}

void troupe_http_fail(struct troupe_http *http, int status, const char *format, ...)
{
	char text[TEXT_MAX];
	va_list args;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (exchange_respond(http, status, "application/json")) {
		pr_buffer_str(&http->text, "{\"error\":");
		pr_buffer_json_string(&http->text, rt_bytes_str(text));
		pr_buffer_str(&http->text, "}");
	}
}

/* Finds the text between the brackets of a view's result, {"rows":[...],"position":"..."}. Returns
 * false, with an error as the response, if the result has another form. */
static bool rows_of(struct troupe_http *http, const struct troupe_http_answer *answer,
	struct rt_bytes *out_rows)
{
	static const char head[] = "{\"rows\":[";
	if (!answer->found || answer->refused) {
		troupe_http_fail(http, 404, "%s", answer->error);
		return false;
	}
	const char *begin = answer->json + strlen(head);
	const char *end = memrchr(answer->json, ']', answer->json_size);
	if (answer->json_size < strlen(head) || end == NULL || end < begin) {
		exchange_set_defect(
			http, "reads rows from a result that does not come from a view");
		return false;
	}
	*out_rows = rt_bytes_of(begin, (size_t)(end - begin));
	return true;
}

/* Appends the first row. Null members are omitted, as in the JSON of a protobuf message. */
static void exchange_add_row(struct pr_buffer *text, struct rt_bytes row)
{
	static const char none[] = ":null";
	const size_t size = strlen(none);
	const char *before = "{";
	for (size_t at = 1, end = 0; at < row.size && row.data[end] != '}'; at = end + 1) {
		end = at + pr_json_part_size(rt_bytes_of(row.data + at, row.size - at));
		if (end - at < size || memcmp(&row.data[end - size], none, size) != 0) {
			pr_buffer_str(text, before);
			pr_buffer_add(text, (const char *)&row.data[at], end - at);
			before = ",";
		}
	}
	pr_buffer_str(text, before[0] == '{' ? "{}" : "}");
}

void troupe_http_respond_row(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *missing)
{
	struct rt_bytes row;
	if (!rows_of(http, answer, &row)) {
		return;
	}
	if (row.size == 0 && !http->latest) {
		/* The view may lag, so query it again, this time with all committed events applied.
		 * The type, name and payload of the last call are still set. */
		http->latest = exchange_wants(http, AC_EXCHANGE_VIEW);
	} else if (row.size == 0) {
		troupe_http_fail(http, 404, "%s", missing);
	} else if (exchange_respond(http, 200, "application/json")) {
		exchange_add_row(&http->text, row);
	}
}

void troupe_http_respond_rows(
	struct troupe_http *http, const struct troupe_http_answer *answer, const char *name)
{
	struct rt_bytes rows;
	if (rows_of(http, answer, &rows) && exchange_respond(http, 200, "application/json")) {
		pr_buffer_str(&http->text, "{");
		pr_buffer_json_string(&http->text, rt_bytes_str(name));
		pr_buffer_str(&http->text, ":[");
		pr_buffer_add(&http->text, (const char *)rows.data, rows.size);
		pr_buffer_str(&http->text, "]}");
	}
}

/* ---- validation errors ---- */
static void exchange_add_field(struct troupe_http *http, const char *field, const char *message)
{
	pr_json_text(&http->text, "field", field);
	pr_json_text(&http->text, "message", message);
}

/* The first invalid field goes into "field" and "message", for clients that expect only one. If
 * there are more, the list "fields" has all of them, including the first. */
void ac_exchange_invalid(struct troupe_http *http, const char *field, const char *message)
{
	struct pr_buffer *text = &http->text;
	static const char head[] = "{\"error\":\"validation\",";
	if (http->invalid == 0 && !exchange_respond(http, 400, "application/json")) {
		return;
	}
	if (http->invalid++ == 0) {
		pr_buffer_str(text, head);
		exchange_add_field(http, field, message);
	} else {
		/* Reopen the JSON of the earlier errors: remove its closing "}" or "]}". */
		text->size -= http->invalid == 2 ? 1 : 2;
		if (http->invalid == 2) {
			size_t size = text->size - strlen(head);
			const char *first =
				rt_arena_copy(http->arena, text->data + strlen(head), size);
			pr_buffer_str(text, ",\"fields\":[{");
			pr_buffer_add(text, first == NULL ? "" : first, first == NULL ? 0 : size);
			pr_buffer_str(text, "}");
		}
		pr_buffer_str(text, ",{");
		exchange_add_field(http, field, message);
		pr_buffer_str(text, "}]");
	}
	pr_buffer_str(text, "}");
}

void troupe_http_invalid(struct troupe_http *http, const char *field, const char *format, ...)
{
	char text[TEXT_MAX];
	va_list args;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	ac_exchange_invalid(http, field, text);
}

/* ---- streams ---- */
void troupe_http_stream(struct troupe_http *http, const struct troupe_http_feed *feed)
{
	if (exchange_wants(http, AC_EXCHANGE_STREAM)) {
		http->feed = *feed;
		http->feed.type = feed->type == NULL ? NULL : exchange_copy_of(http, feed->type);
		http->feed.id = feed->id == NULL ? NULL : exchange_copy_of(http, feed->id);
		http->feed.tag = feed->tag == NULL ? NULL : exchange_copy_of(http, feed->tag);
	}
}

void ac_exchange_event(struct troupe_http *http, const char *name)
{
	pr_buffer_str(&http->text, http->event_open ? "\n" : "");
	if (name != NULL) {
		pr_buffer_printf(&http->text, "event: %s\n", name);
	}
	pr_buffer_str(&http->text, "data: ");
	http->event_open = true;
}

void troupe_http_event(struct troupe_http *http, const char *name, const ProtobufCMessage *data)
{
	ac_exchange_event(http, name);
	pr_json_print_message(data, &http->text);
	pr_buffer_str(&http->text, "\n");
}

/* ---- steps ---- */
void ac_exchange_begin(struct troupe_http *http)
{
	http->want = AC_EXCHANGE_NOTHING;
	http->invalid = 0;
	http->text.size = 0;
	http->text.failed = false;
	http->defect[0] = '\0';
}

void ac_exchange_step(struct troupe_http *http, const struct troupe_http_request *request)
{
	ac_exchange_begin(http);
	http->path = request->path;
	rt_crash_enter(
		"handle", rt_bytes_str(http->route->path), rt_bytes_str(http->route->method));
	http->route->handle(request, http);
	rt_crash_leave();
	if (http->want == AC_EXCHANGE_NOTHING) {
		exchange_set_defect(http, "neither calls nor responds");
	} else if (http->text.failed) {
		exchange_set_defect(http, "sends a response that is too large");
	}
	if (http->defect[0] != '\0') {
		char defect[sizeof(http->defect)];
		memcpy(defect, http->defect, sizeof(defect));
		rt_log(RT_LOG_ERROR, "http", "defect in the route %s %s: it %s",
			http->route->method, http->route->path, defect);
		ac_exchange_begin(http);
		troupe_http_fail(http, 500, "defect in this route: it %s", defect);
	}
}

void ac_exchange_done(struct troupe_http *http)
{
	pr_buffer_clear(&http->text);
}
