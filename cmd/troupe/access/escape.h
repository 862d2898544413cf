/*
 * escape.h - escapes untrusted text, so that it cannot control a terminal.
 */
#ifndef CMD_TROUPE_ACCESS_ESCAPE_H
#define CMD_TROUPE_ACCESS_ESCAPE_H

#include <stdarg.h>

#include "proto/json.h"

/* Decodes the first character of the text and returns its size, or 0 if it is not valid UTF-8. */
size_t tr_escape_decode(struct rt_bytes text, uint32_t *out);
/* Appends the text, with control characters, line breaks and bidirectional text controls written as
 * \uXXXX, and invalid UTF-8 as \ufffd. These are JSON escapes, so a line of JSON still parses to
 * the same value. */
void tr_escape_add(struct pr_buffer *out, struct rt_bytes text);
/* Formats a text and appends it as tr_escape_add does. A newline in `format` is escaped too. */
void tr_escape_printf(struct pr_buffer *out, const char *format, ...) RT_PRINTF(2, 3);
void tr_escape_vprintf(struct pr_buffer *out, const char *format, va_list args) RT_PRINTF(2, 0);
/* Appends `before`, the escaped `text` and `after`, or nothing if `text` is empty. */
void tr_escape_between(
	struct pr_buffer *out, const char *before, const char *text, const char *after);

#endif
