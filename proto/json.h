/*
 * json.h - converts protobuf messages to and from JSON using only their descriptors, so that no
 * module needs JSON code of its own. It also declares struct pr_buffer, the growable output buffer.
 *
 * Mapping: as in proto3. Field names are those of the .proto, and lowerCamelCase is accepted too.
 *          An int64 is read from a number or a string, and written as a number if |n| <= 2^53,
 *          otherwise as a string. Bytes are base64, and enums are names. Missing fields and null
 *          mean the default. Unknown or duplicate fields, wrong types, numbers out of range, NaN
 *          and Infinity are errors that name the field. Default values are written out, but of a
 *          oneof only the member that is set. A map is an array of {"key":,"value":}, because
 *          protobuf-c has no maps.
 * Limits:  the nesting depth is at most PR_DEPTH_MAX, and the text at most PR_PAYLOAD_MAX * 2
 *          bytes.
 */
#ifndef PROTO_JSON_H
#define PROTO_JSON_H

#include <protobuf-c/protobuf-c.h>
#include <stdarg.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* A growable byte buffer with a size limit. An append that would exceed the limit sets `failed`. */
struct pr_buffer {
	char *data;              /* malloc'd, not NUL-terminated */
	size_t size, cap, limit; /* in bytes; a limit of 0 means 16 MiB */
	bool failed;
};
void pr_buffer_clear(struct pr_buffer *text);
void pr_buffer_add(struct pr_buffer *text, const char *data, size_t size);
void pr_buffer_str(struct pr_buffer *text, const char *string);
void pr_buffer_number(struct pr_buffer *text, uint64_t number);
void pr_buffer_printf(struct pr_buffer *text, const char *format, ...) RT_PRINTF(2, 3);
void pr_buffer_vprintf(struct pr_buffer *text, const char *format, va_list args) RT_PRINTF(2, 0);
/* Appends the bytes as a quoted, escaped JSON string. */
void pr_buffer_json_string(struct pr_buffer *text, struct rt_bytes bytes);
/* Appends the bytes in base64, as a quoted JSON string. */
void pr_buffer_json_base64(struct pr_buffer *text, struct rt_bytes bytes);

/* These functions append one member of a JSON object, after a comma unless the buffer is empty or
 * ends with '{' or ','. `name` is not escaped. After pr_json_key the caller appends the value.
 * pr_json_raw appends `json` unchanged, such as "null", or the "[" that opens the value. */
void pr_json_key(struct pr_buffer *out, const char *name);
void pr_json_raw(struct pr_buffer *out, const char *name, const char *json);
void pr_json_uint(struct pr_buffer *out, const char *name, uint64_t value);
void pr_json_bool(struct pr_buffer *out, const char *name, bool value);
void pr_json_text(struct pr_buffer *out, const char *name, const char *value);
/* as a string */
void pr_json_bytes(struct pr_buffer *out, const char *name, struct rt_bytes value);
/* Appends a string as one item of a JSON array, after a comma unless the buffer is empty or ends
 * with '[' or ','. */
void pr_json_item(struct pr_buffer *out, struct rt_bytes value);

/* Returns the index of the quote that closes the string whose opening quote is at index `begin`, or
 * json.size if there is none. A quote after an odd number of backslashes is escaped. */
static inline size_t pr_json_string_end(struct rt_bytes json, size_t begin)
{
	const uint8_t *quote = json.data + begin, *end = json.data + json.size;
	while ((quote = memchr(quote + 1, '"', (size_t)(end - quote - 1))) != NULL) {
		const uint8_t *backslashes = quote;
		while (backslashes[-1] == '\\') {
			backslashes--;
		}
		if ((quote - backslashes) % 2 == 0) {
			return (size_t)(quote - json.data);
		}
	}
	return json.size;
}

/* Returns the size of the member or list item at the start of well-formed JSON text: the bytes
 * before the comma or '}' that ends it, or all bytes if there is none. */
static inline size_t pr_json_part_size(struct rt_bytes json)
{
	int depth = 0;
	for (size_t at = 0; at < json.size; at++) {
		uint8_t c = json.data[at];
		if (c == '"') {
			at = pr_json_string_end(json, at);
		} else if (depth <= 0 && (c == ',' || c == '}')) {
			return at;
		} else {
			depth += (c == '{' || c == '[') - (c == '}' || c == ']');
		}
	}
	return json.size;
}

/* Converts JSON into serialized protobuf in malloc'd memory. Empty text is read as "{}". Returns
 * RT_E_INVAL for bad input, with a text in `info` such as: field amount: expected an integer, found
 * "x". */
rt_err pr_json_parse(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes json,
	struct rt_bytes *out, struct rt_errinfo *info);
/* Appends a serialized message to `out` as a JSON object. Returns RT_E_PROTO if the bytes do not
 * pass pr_validate_large. */
rt_err pr_json_print(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes packed,
	struct pr_buffer *out, struct rt_errinfo *info);
/* Appends an unpacked message to `out` as a JSON object. */
void pr_json_print_message(const ProtobufCMessage *message, struct pr_buffer *out);

/* Returns the size that one value of this type has in a struct generated by protobuf-c. */
size_t pr_value_size(ProtobufCType type);

#endif
