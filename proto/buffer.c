/* buffer.c - the growable buffer of json.h, and the escaping of JSON strings. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/json.h"
#include "proto/utf8.h"

#define TEXT_LIMIT ((size_t)16 * 1024 * 1024)

void pr_buffer_clear(struct pr_buffer *text)
{
	free(text->data);
	*text = (struct pr_buffer){.limit = text->limit};
}

static bool buffer_reserve(struct pr_buffer *text, size_t more)
{
	size_t limit = text->limit != 0 ? text->limit : TEXT_LIMIT;
	if (text->failed || more > limit || text->size > limit - more) {
		text->failed = true;
		return false;
	}
	size_t need = text->size + more;
	if (need <= text->cap) {
		return true;
	}
	size_t cap = text->cap < 256 ? 256 : text->cap * 2;
	cap = cap > limit ? limit : cap;
	cap = cap < need ? need : cap;
	char *data = realloc(text->data, cap);
	if (data == NULL) {
		text->failed = true;
		return false;
	}
	text->data = data;
	text->cap = cap;
	return true;
}

void pr_buffer_add(struct pr_buffer *text, const char *data, size_t size)
{
	if (size > 0 && buffer_reserve(text, size)) {
		memcpy(text->data + text->size, data, size);
		text->size += size;
	}
}

void pr_buffer_str(struct pr_buffer *text, const char *string)
{
	pr_buffer_add(text, string, strlen(string));
}

void pr_buffer_number(struct pr_buffer *text, uint64_t number)
{
	char digits[20];
	pr_buffer_add(text, digits, (size_t)(rt_put_decimal(digits, number) - digits));
}

void pr_buffer_vprintf(struct pr_buffer *text, const char *format, va_list args)
{
	char small[256];
	va_list again;
	va_copy(again, args);
	int need = vsnprintf(small, sizeof(small), format, args);
	if (need < 0) {
		text->failed = true;
	} else if ((size_t)need < sizeof(small)) {
		pr_buffer_add(text, small, (size_t)need);
	} else if (buffer_reserve(text, (size_t)need + 1)) {
		vsnprintf(text->data + text->size, (size_t)need + 1, format, again);
		text->size += (size_t)need;
	}
	va_end(again);
}

void pr_buffer_printf(struct pr_buffer *text, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	pr_buffer_vprintf(text, format, args);
	va_end(args);
}

static bool buffer_plain(uint8_t byte)
{
	return byte >= 0x20 && byte < 0x7f && byte != '"' && byte != '\\';
}

static void add_control(struct pr_buffer *text, uint8_t byte)
{
	static const char *const short_forms[0x20] = {
		['\b'] = "\\b", ['\t'] = "\\t", ['\n'] = "\\n", ['\f'] = "\\f", ['\r'] = "\\r"};
	if (byte == '"') {
		pr_buffer_add(text, "\\\"", 2);
	} else if (byte == '\\') {
		pr_buffer_add(text, "\\\\", 2);
	} else if (byte < 0x20 && short_forms[byte] != NULL) {
		pr_buffer_add(text, short_forms[byte], 2);
	} else {
		pr_buffer_printf(text, "\\u%04x", byte);
	}
}

/* Each byte that is not valid UTF-8 becomes U+FFFD, so the output is always valid JSON. */
void pr_buffer_json_string(struct pr_buffer *text, struct rt_bytes bytes)
{
	pr_buffer_add(text, "\"", 1);
	size_t i = 0;
	while (i < bytes.size) {
		size_t start = i;
		while (i < bytes.size && buffer_plain(bytes.data[i])) {
			i++;
		}
		pr_buffer_add(text, (const char *)bytes.data + start, i - start);
		if (i == bytes.size) {
			break;
		}
		size_t length = pr_utf8_length(rt_bytes_of(bytes.data + i, bytes.size - i));
		if (length > 1) {
			pr_buffer_add(text, (const char *)bytes.data + i, length);
		} else if (bytes.data[i] < 0x80) {
			add_control(text, bytes.data[i]);
		} else {
			pr_buffer_add(text, "\xef\xbf\xbd", 3);
		}
		i += length > 1 ? length : 1;
	}
	pr_buffer_add(text, "\"", 1);
}

void pr_json_key(struct pr_buffer *out, const char *name)
{
	bool separated = out->size == 0 || out->data[out->size - 1] == '{' ||
			 out->data[out->size - 1] == ',';
	pr_buffer_str(out, separated ? "\"" : ",\"");
	pr_buffer_str(out, name);
	pr_buffer_str(out, "\":");
}

void pr_json_raw(struct pr_buffer *out, const char *name, const char *json)
{
	pr_json_key(out, name);
	pr_buffer_str(out, json);
}

void pr_json_uint(struct pr_buffer *out, const char *name, uint64_t value)
{
	pr_json_key(out, name);
	pr_buffer_number(out, value);
}

void pr_json_bool(struct pr_buffer *out, const char *name, bool value)
{
	pr_json_raw(out, name, value ? "true" : "false");
}

void pr_json_text(struct pr_buffer *out, const char *name, const char *value)
{
	pr_json_bytes(out, name, rt_bytes_str(value));
}

void pr_json_bytes(struct pr_buffer *out, const char *name, struct rt_bytes value)
{
	pr_json_key(out, name);
	pr_buffer_json_string(out, value);
}

void pr_json_item(struct pr_buffer *out, struct rt_bytes value)
{
	bool separated = out->size == 0 || out->data[out->size - 1] == '[' ||
			 out->data[out->size - 1] == ',';
	pr_buffer_str(out, separated ? "" : ",");
	pr_buffer_json_string(out, value);
}
