/*
 * printable.h - which characters may be written to a terminal or a log as they are.
 */
#ifndef RUNTIME_BASE_PRINTABLE_H
#define RUNTIME_BASE_PRINTABLE_H

#include <stdbool.h>
#include <stdint.h>

/* False for C0 and C1 controls, DEL, the separators of lines and paragraphs, and the controls of
 * bidirectional text, which reorder what stands around them. */
static inline bool rt_is_printable(uint32_t code)
{
	return code >= 0x20 && (code < 0x7f || code >= 0xa0) && code != 0x61c && code != 0x200e &&
	       code != 0x200f && (code < 0x2028 || code > 0x202e) &&
	       (code < 0x2066 || code > 0x206f);
}

#endif
