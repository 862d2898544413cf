/* json_spans.c - finds and renames the parts of JSON text. */
#include "proto/json_spans.h"

#include <jansson.h>

#include "runtime/base/assert.h"

struct pr_json_parts pr_json_parts_of(struct rt_bytes value)
{
	struct pr_json_parts parts = {.has_keys = pr_json_begins(value, '{')};
	if (value.size >= 2 && (parts.has_keys || pr_json_begins(value, '['))) {
		parts.rest = rt_bytes_of(value.data + 1, value.size - 2);
	}
	return parts;
}

static struct rt_bytes spans_skip(struct rt_bytes text, size_t count, char mark)
{
	while (count < text.size &&
		(text.data[count] <= ' ' || text.data[count] == (uint8_t)mark)) {
		count++;
	}
	return count < text.size ? rt_bytes_of(text.data + count, text.size - count)
				 : (struct rt_bytes){0};
}

bool pr_json_parts_next(struct pr_json_parts *parts)
{
	struct rt_bytes rest = spans_skip(parts->rest, 0, ',');
	if (parts->has_keys && pr_json_begins(rest, '"')) {
		parts->key = rt_bytes_of(rest.data, pr_json_string_end(rest, 0) + 1);
		rest = spans_skip(rest, parts->key.size, ':');
	}
	size_t size = pr_json_part_size(rest);
	parts->rest = spans_skip(rest, size, ',');
	while (size > 0 && rest.data[size - 1] <= ' ') {
		size--;
	}
	parts->value = rt_bytes_of(rest.data, size);
	return size > 0;
}

struct rt_bytes pr_json_plain(struct rt_bytes value, struct rt_arena *arena)
{
	if (value.size < 2 || value.data[0] != '"') {
		return value;
	}
	json_t *text = memchr(value.data, '\\', value.size) == NULL
			       ? NULL
			       : json_loadb(rt_bytes_chars(value), value.size,
					 JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	if (text == NULL) {
		return rt_bytes_of(value.data + 1, value.size - 2);
	}
	const size_t size = json_string_length(text);
	const void *copy = RT_MUST(rt_arena_copy(arena, json_string_value(text), size));
	json_decref(text);
	return rt_bytes_of(copy, size);
}

struct rt_bytes pr_json_child(struct rt_bytes value, struct rt_bytes name, struct rt_arena *arena)
{
	struct pr_json_parts parts = pr_json_parts_of(value);
	char digits[20];
	for (uint64_t i = 0; pr_json_parts_next(&parts); i++) {
		const struct rt_bytes found =
			parts.has_keys
				? pr_json_plain(parts.key, arena)
				: rt_bytes_of(digits, (size_t)(rt_put_decimal(digits, i) - digits));
		if (rt_bytes_equal(found, name)) {
			return parts.value;
		}
	}
	return (struct rt_bytes){0};
}

void pr_json_begin_part(struct pr_buffer *out, struct rt_bytes key)
{
	if (out->size > 0 && out->data[out->size - 1] != '{' && out->data[out->size - 1] != '[') {
		pr_buffer_add(out, ",", 1);
	}
	pr_buffer_append(out, key);
	pr_buffer_add(out, ":", key.size > 0);
}

static bool spans_is_index(struct rt_bytes part, size_t index)
{
	char digits[24];
	snprintf(digits, sizeof(digits), "%zu", index);
	return rt_bytes_is(part, digits);
}

void pr_json_rename(struct rt_bytes value, struct rt_bytes path, struct rt_bytes name,
	struct pr_buffer *out, struct rt_arena *arena)
{
	struct pr_json_parts parts = pr_json_parts_of(value);
	if (parts.rest.size == 0 || path.size == 0) {
		pr_buffer_append(out, value);
		return;
	}
	const uint8_t *dot = memchr(path.data, '.', path.size);
	const struct rt_bytes first =
		dot != NULL ? rt_bytes_of(path.data, (size_t)(dot - path.data)) : path;
	pr_buffer_str(out, parts.has_keys ? "{" : "[");
	for (size_t i = 0; pr_json_parts_next(&parts); i++) {
		const struct rt_bytes key = pr_json_plain(parts.key, arena);
		const bool matches = parts.has_keys
					     ? rt_bytes_is(first, "*") || rt_bytes_equal(key, first)
					     : name.size == 0 && spans_is_index(first, i);
		/* A key may have dots itself. */
		const bool is_last = (matches && dot == NULL) || rt_bytes_equal(key, path);
		if (is_last && name.size == 0) {
			continue;
		}
		pr_json_begin_part(out, is_last ? name : parts.key);
		struct rt_bytes inner = {0};
		if (matches && !is_last) {
			inner = rt_bytes_of(dot + 1, path.size - first.size - 1);
		} else if (!parts.has_keys) {
			inner = path;
		}
		pr_json_rename(parts.value, inner, name, out, arena);
	}
	pr_buffer_str(out, parts.has_keys ? "}" : "]");
}

struct rt_bytes pr_buffer_move(struct pr_buffer *buffer, struct rt_arena *arena)
{
	const size_t size = buffer->size;
	buffer->size = 0;
	return rt_bytes_of(RT_MUST(rt_arena_copy(arena, size > 0 ? buffer->data : "", size)), size);
}
