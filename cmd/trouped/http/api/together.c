/* together.c - POST /v1/together: sends the commands in the body as one transaction. Payloads are
 * copied from the body as text, not re-serialized, so their numbers keep all their digits. */
#include "proto/together.h"

#include <inttypes.h>
#include <jansson.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/json_value.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

/* ---- splitting JSON text that has been validated ---- */

static struct rt_bytes together_trim(struct rt_bytes text)
{
	while (text.size > 0 && text.data[0] <= ' ') {
		text = rt_bytes_of(text.data + 1, text.size - 1);
	}
	while (text.size > 0 && text.data[text.size - 1] <= ' ') {
		text.size--;
	}
	return text;
}

/* Strips the outer brackets from *text. Returns false if it does not begin with `bracket`. */
static bool together_open(struct rt_bytes *text, uint8_t bracket)
{
	const struct rt_bytes whole = together_trim(*text);
	if (whole.size < 2 || whole.data[0] != bracket) {
		return false;
	}
	*text = together_trim(rt_bytes_of(whole.data + 1, whole.size - 2));
	return true;
}

static struct rt_bytes together_take_item(struct rt_bytes *rest)
{
	const size_t size = pr_json_part_size(*rest), taken = size + (size < rest->size);
	const struct rt_bytes item = together_trim(rt_bytes_of(rest->data, size));
	*rest = rt_bytes_of(rest->data + taken, rest->size - taken);
	return item;
}

/* Takes the next "name":value pair from *rest. Returns the name, in the request's arena. */
static const char *together_take_member(
	struct td_request *request, struct rt_bytes *rest, struct rt_bytes *out_value)
{
	const struct rt_bytes member = together_take_item(rest);
	json_error_t end;
	json_t *key = RT_MUST(json_loadb((const char *)member.data, member.size,
		JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL, &end));
	const char *name =
		rt_arena_copy(&request->arena, json_string_value(key), json_string_length(key));
	json_decref(key);
	const uint8_t *colon =
		memchr(member.data + end.position, ':', member.size - (size_t)end.position);
	*out_value = together_trim(
		rt_bytes_of(colon + 1, (size_t)(member.data + member.size - colon - 1)));
	return name != NULL ? name : "";
}

/* ---- the request ---- */

/* Stores one JSON member in *part. Returns NULL on success, or else an error message. */
static const char *together_read_member(
	struct td_request *request, const char *name, struct rt_bytes raw, struct pr_call *part)
{
	struct rt_bytes *text = strcmp(name, "type") == 0      ? &part->type
				: strcmp(name, "id") == 0      ? &part->id
				: strcmp(name, "command") == 0 ? &part->name
							       : NULL;
	if (strcmp(name, "payload") == 0) {
		part->payload = rt_bytes_is(raw, "null") ? part->payload : raw;
		return part->payload.data[0] == '{' ? NULL : "expected an object";
	}
	if (text == NULL && strcmp(name, "expected") != 0) {
		return "there is no such field; there are type, id, command, payload, expected";
	}
	json_t *value = json_loadb((const char *)raw.data, raw.size, JSON_DECODE_ANY, NULL);
	const char *wrong = NULL;
	if (text != NULL && json_is_string(value)) {
		const size_t size = json_string_length(value);
		*text = rt_bytes_of(
			RT_MUST(rt_arena_copy(&request->arena, json_string_value(value), size)),
			size);
	} else if (text == NULL && json_is_integer(value) && json_integer_value(value) >= 0) {
		part->expected = (uint64_t)json_integer_value(value) + 1;
	} else if (!json_is_null(value)) {
		wrong = text != NULL ? "expected text" : "expected a sequence number";
	}
	json_decref(value);
	return wrong;
}

/* Returns false, and responds with 400, if the part is malformed. */
static bool together_read_part(
	struct td_request *request, struct rt_bytes members, uint32_t index, struct pr_call *out)
{
	const char *name = "", *wrong = together_open(&members, '{') ? NULL : "expected an object";
	char field[96];
	*out = (struct pr_call){.payload = rt_bytes_str("{}"), .json = true};
	while (wrong == NULL && members.size > 0) {
		struct rt_bytes value;
		name = together_take_member(request, &members, &value);
		wrong = together_read_member(request, name, value, out);
	}
	if (wrong == NULL && (out->type.size == 0 || out->id.size == 0 || out->name.size == 0)) {
		name = out->type.size == 0 ? "type" : out->id.size == 0 ? "id" : "command";
		wrong = "is required";
	}
	if (wrong != NULL) {
		snprintf(field, sizeof(field), "parts[%u]%s%s", index, name[0] != '\0' ? "." : "",
			strlen(name) < 64 ? name : "...");
		ac_exchange_invalid(&request->http, field, wrong);
	}
	return wrong == NULL;
}

/* Returns false, and responds with 400, unless the body is an object with only the list "parts". */
static bool together_find_parts(struct td_request *request, struct rt_bytes *out)
{
	struct rt_bytes body = rt_bytes_of(request->body.text.data, request->body.text.size);
	struct rt_errinfo info;
	uint64_t hash;
	if (pr_json_take_object(&request->arena, &body, &hash, &info) != RT_OK) {
		ac_exchange_invalid(&request->http, "", info.text);
		return false;
	}
	*out = (struct rt_bytes){0};
	for (bool more = together_open(&body, '{'); more && body.size > 0;) {
		const char *name = together_take_member(request, &body, out);
		if (strcmp(name, "parts") != 0) {
			ac_exchange_invalid(
				&request->http, name, "there is no such field; there is parts");
			return false;
		}
	}
	if (!together_open(out, '[')) {
		ac_exchange_invalid(&request->http, "parts", "expected a list of commands");
		return false;
	}
	return true;
}

void td_v1_together(struct td_request *request)
{
	struct pr_call parts[PR_PARTS_MAX];
	struct rt_bytes rest;
	uint32_t count = 0;
	size_t size = 0;
	if (!together_find_parts(request, &rest)) {
		return;
	}
	for (; rest.size > 0 && count < PR_PARTS_MAX; count++) {
		if (!together_read_part(request, together_take_item(&rest), count, &parts[count])) {
			return;
		}
		size += pr_call_size(&parts[count]);
	}
	if (rest.size > 0 || count < PR_PARTS_MIN) {
		troupe_http_invalid(&request->http, "parts", "expected %u to %u commands",
			PR_PARTS_MIN, PR_PARTS_MAX);
		return;
	}
	uint8_t *batch = RT_MUST(rt_arena_alloc(&request->arena, size)), *at = batch;
	for (uint32_t i = 0; i < count; i++) {
		at = pr_call_put(at, &parts[i]);
	}
	troupe_http_command(&request->http, (const char *)parts[0].type.data,
		(const char *)parts[0].id.data, PR_TOGETHER_COMMAND, NULL);
	request->http.payload = rt_bytes_of(batch, size);
	request->json = false;
}

/* ---- the response ---- */

static void together_respond_all(struct td_request *request)
{
	struct rt_bytes answers = request->call.out.payload, batch = request->call.in.payload;
	struct pr_buffer text = {0};
	struct pr_answer answer;
	struct pr_call part;
	pr_buffer_str(&text, "{\"parts\":[");
	while (pr_answers_next(&answers, &answer) == 1 && pr_batch_next(&batch, &part) == 1) {
		pr_buffer_str(&text, answer.call_id > 0 ? "," : "");
		td_v1_add_accepted(&text, answer.seq, answer.events, answer.payload);
		if (answer.seq > 0) {
			td_position_write(&request->written, part.type, part.id, answer.seq);
		}
	}
	pr_buffer_str(&text, "]}");
	request->preconditions.done++;
	request->preconditions.repeated += request->call.out.repeated;
	td_v1_respond(request, 200, &text);
}

void td_v1_together_answered(struct td_request *request)
{
	struct pr_buffer *text = &request->http.text;
	const uint32_t code = request->call.out.code;
	struct rt_bytes rest = request->call.out.payload;
	struct pr_answer part = {0};
	const bool has_part = code != TROUPE__CODE__CODE_OK && pr_answers_next(&rest, &part) == 1;
	if (code == TROUPE__CODE__CODE_OK) {
		together_respond_all(request);
	} else if (code == TROUPE__CODE__CODE_REFUSED) {
		td_v1_respond_refused(request, request->call.out.error, part.payload);
	} else {
		(void)td_answer_failed(request);
	}
	if (has_part && text->size > 2 && text->data[text->size - 1] == '}') {
		text->size--;
		pr_json_uint(text, "part", part.call_id);
		pr_buffer_str(text, "}");
	}
	ac_call_clear(&request->call);
}
