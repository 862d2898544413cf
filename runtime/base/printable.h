/*
 * printable.h - tells which Unicode characters are safe to write unescaped to a terminal or a log.
 */
#ifndef RUNTIME_BASE_PRINTABLE_H
#define RUNTIME_BASE_PRINTABLE_H

#include <stdint.h>

#include "runtime/base/bytes.h"

/* Returns false if the code point must be escaped: a C0 or C1 control, DEL, a line or paragraph
 * separator, or a bidirectional control, which reorders the text around it. */
static inline bool rt_is_printable(uint32_t code)
{
	return code >= 0x20 && (code < 0x7f || code >= 0xa0) && code != 0x61c && code != 0x200e &&
	       code != 0x200f && (code < 0x2028 || code > 0x202e) &&
	       (code < 0x2066 || code > 0x206f);
}

/* Returns true if all bytes are printable ASCII characters, which include the space. */
static inline bool rt_is_printable_ascii(struct rt_bytes text)
{
	for (size_t i = 0; i < text.size; i++) {
		if (text.data[i] < ' ' || text.data[i] > '~') {
			return false;
		}
	}
	return true;
}

/* Returns true if the text contains an ASCII control character, such as a tab, a NUL or DEL. */
static inline bool rt_has_ascii_control(struct rt_bytes text)
{
	for (size_t i = 0; i < text.size; i++) {
		if (text.data[i] < ' ' || text.data[i] == 0x7f) {
			return true;
		}
	}
	return false;
}

#endif
