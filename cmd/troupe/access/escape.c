/* escape.c - escapes untrusted text for a terminal. */
#include "cmd/troupe/access/escape.h"

#include "proto/utf8.h"
#include "runtime/base/printable.h"

#define REPLACEMENT 0xfffdu

/* How many bytes the first character has; 0: it is none. */
static size_t escape_first(struct rt_bytes text, uint32_t *out)
{
	const uint8_t first = text.data[0];
	const size_t size = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
	if (size > text.size || !pr_utf8_valid(rt_bytes_of(text.data, size))) {
		return 0;
	}
	*out = size == 1 ? first : first & (0x7fu >> size);
	for (size_t i = 1; i < size; i++) {
		*out = *out << 6 | (text.data[i] & 0x3fu);
	}
	return size;
}

void tr_escape_add(struct pr_buffer *out, struct rt_bytes text)
{
	while (text.size > 0) {
		uint32_t code = REPLACEMENT;
		size_t size = escape_first(text, &code);
		if (size > 0 && rt_is_printable(code)) {
			pr_buffer_add(out, (const char *)text.data, size);
		} else {
			pr_buffer_printf(out, "\\u%04x", code);
		}
		size += size == 0;
		text = rt_bytes_of(text.data + size, text.size - size);
	}
}
