/*
 * charset.h - converts the body of a response to UTF-8.
 *
 * Threads:  any.
 * Blocking: the C library may load a conversion module from disk.
 */
#ifndef CMD_TROUPED_EFFECTS_CHARSET_H
#define CMD_TROUPED_EFFECTS_CHARSET_H

#include "runtime/base/bytes.h"

/* Decodes the body by its byte order mark, or else by the charset of content_type (which may be
 * NULL), and writes at most `capacity` bytes. A byte that is invalid in the charset becomes '?'. If
 * the charset is missing or unknown, the bytes are copied, so the caller must still validate them.
 * Returns the size written, and sets *cut if the body was truncated. */
size_t td_charset_to_utf8(
	const char *content_type, struct rt_bytes body, char *out, size_t capacity, bool *cut);

#endif
