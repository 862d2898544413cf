/* parts.c - parses the list of commands in the body of a transaction or a batch. Payloads are taken
 * from the body as text, not re-serialized, so their numbers keep all their digits. */
#include <jansson.h>

#include "cmd/trouped/http/api/builtin_routes.h"
#include "proto/json_value.h"
#include "runtime/base/assert.h"

/* ---- splitting JSON text that has been validated ---- */

static struct rt_bytes parts_trim(struct rt_bytes text)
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
static bool parts_open(struct rt_bytes *text, uint8_t bracket)
{
	const struct rt_bytes whole = parts_trim(*text);
	if (whole.size < 2 || whole.data[0] != bracket) {
		return false;
	}
	*text = parts_trim(rt_bytes_of(whole.data + 1, whole.size - 2));
	return true;
}

static struct rt_bytes parts_take_item(struct rt_bytes *rest)
{
	const size_t size = pr_json_part_size(*rest), taken = size + (size < rest->size);
	const struct rt_bytes item = parts_trim(rt_bytes_of(rest->data, size));
	*rest = rt_bytes_of(rest->data + taken, rest->size - taken);
	return item;
}

/* Takes the string at the start of *rest. Returns its value, NUL-terminated, in the request's
 * arena. Only a string with escapes goes through jansson, which costs more than a command. */
static struct rt_bytes parts_take_string(struct td_request *request, struct rt_bytes *rest)
{
	const size_t end = pr_json_string_end(*rest, 0);
	struct rt_bytes value = rt_bytes_of(rest->data + 1, end - 1);
	json_t *decoded = NULL;
	if (memchr(value.data, '\\', value.size) != NULL) {
		decoded = RT_MUST(json_loadb(
			(const char *)rest->data, end + 1, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL));
		value = rt_bytes_of(json_string_value(decoded), json_string_length(decoded));
	}
	value.data = RT_MUST(rt_arena_copy(&request->arena, value.data, value.size));
	json_decref(decoded);
	*rest = rt_bytes_of(rest->data + end + 1, rest->size - end - 1);
	return value;
}

/* Takes the next "name":value pair from *rest. Returns the name, in the request's arena. */
static const char *parts_take_member(
	struct td_request *request, struct rt_bytes *rest, struct rt_bytes *out_value)
{
	*rest = parts_trim(*rest);
	const struct rt_bytes name = parts_take_string(request, rest);
	const struct rt_bytes from_colon = parts_trim(*rest);
	*rest = rt_bytes_of(from_colon.data + 1, from_colon.size - 1);
	*out_value = parts_take_item(rest);
	return (const char *)name.data;
}

/* ---- the request ---- */

/* Stores one JSON member in *part. Returns NULL on success, or else an error message. */
static const char *parts_read_member(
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
	if (text != NULL && raw.data[0] == '"') {
		*text = parts_take_string(request, &raw);
		return memchr(text->data, 0, text->size) == NULL ? NULL : "expected text";
	}
	json_t *value = json_loadb((const char *)raw.data, raw.size, JSON_DECODE_ANY, NULL);
	const char *wrong = NULL;
	if (text == NULL && json_is_integer(value) && json_integer_value(value) >= 0) {
		part->expected = (uint64_t)json_integer_value(value) + 1;
	} else if (!json_is_null(value)) {
		wrong = text != NULL ? "expected text" : "expected a sequence number";
	}
	json_decref(value);
	return wrong;
}

bool td_parts_read(
	struct td_request *request, struct rt_bytes members, uint32_t index, struct pr_call *out)
{
	const char *name = "", *wrong = parts_open(&members, '{') ? NULL : "expected an object";
	char field[96];
	*out = (struct pr_call){.payload = rt_bytes_str("{}"), .json = true};
	while (wrong == NULL && members.size > 0) {
		struct rt_bytes value;
		name = parts_take_member(request, &members, &value);
		wrong = parts_read_member(request, name, value, out);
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
static bool parts_find(struct td_request *request, struct rt_bytes *out)
{
	struct rt_bytes body = rt_bytes_of(request->body.text.data, request->body.text.size);
	struct rt_errinfo info;
	uint64_t hash;
	if (pr_json_take_object(&request->arena, &body, &hash, &info) != RT_OK) {
		ac_exchange_invalid(&request->http, "", info.text);
		return false;
	}
	*out = (struct rt_bytes){0};
	for (bool more = parts_open(&body, '{'); more && body.size > 0;) {
		const char *name = parts_take_member(request, &body, out);
		if (strcmp(name, "parts") != 0) {
			ac_exchange_invalid(
				&request->http, name, "there is no such field; there is parts");
			return false;
		}
	}
	if (!parts_open(out, '[')) {
		ac_exchange_invalid(&request->http, "parts", "expected a list of commands");
		return false;
	}
	return true;
}

uint32_t td_parts_split(
	struct td_request *request, uint32_t least, uint32_t most, struct rt_bytes *out)
{
	struct rt_bytes rest;
	uint32_t count = 0;
	if (!parts_find(request, &rest)) {
		return 0;
	}
	for (; rest.size > 0; count++) {
		const struct rt_bytes item = parts_take_item(&rest);
		if (count < most) {
			out[count] = item;
		}
	}
	if (count < least || count > most) {
		troupe_http_invalid(&request->http, "parts", "expected %u to %u commands, found %u",
			least, most, count);
		return 0;
	}
	return count;
}
