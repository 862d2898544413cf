/* escape.c - escapes untrusted text for a terminal. */
#include "cmd/troupe/access/escape.h"

#include <stdio.h>

#include "proto/utf8.h"
#include "runtime/base/printable.h"
#include "runtime/base/text.h"

#define REPLACEMENT 0xfffdu

size_t tr_escape_decode(struct rt_bytes text, uint32_t *out)
{
	const size_t size = pr_utf8_length(text);
	if (size > 0) {
		*out = size == 1 ? text.data[0] : text.data[0] & (0x7fu >> size);
	}
	for (size_t i = 1; i < size; i++) {
		*out = *out << 6 | (text.data[i] & 0x3fu);
	}
	return size;
}

void tr_escape_add(struct pr_buffer *out, struct rt_bytes text)
{
	while (text.size > 0) {
		uint32_t code = REPLACEMENT;
		size_t size = tr_escape_decode(text, &code);
		if (size > 0 && rt_is_printable(code)) {
			pr_buffer_add(out, (const char *)text.data, size);
		} else {
			pr_buffer_printf(out, "\\u%04x", code);
		}
		size += size == 0;
		text = rt_bytes_of(text.data + size, text.size - size);
	}
}

void tr_escape_vprintf(struct pr_buffer *out, const char *format, va_list args)
{
	char *text = rt_text_vformat(format, args);
	tr_escape_add(out, rt_bytes_str(text));
	free(text);
}

void tr_escape_printf(struct pr_buffer *out, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	tr_escape_vprintf(out, format, args);
	va_end(args);
}

void tr_escape_between(
	struct pr_buffer *out, const char *before, const char *text, const char *after)
{
	if (text[0] != '\0') {
		pr_buffer_str(out, before);
		tr_escape_add(out, rt_bytes_str(text));
		pr_buffer_str(out, after);
	}
}
