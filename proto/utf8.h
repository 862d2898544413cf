/*
 * utf8.h - validates UTF-8. Strings in protobuf messages and JSON must be UTF-8 without NUL bytes,
 * because C code that gets them from protobuf-c would silently see a truncated string.
 *
 * Overlong forms, surrogates, code points above U+10FFFF and NUL are rejected.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PROTO_UTF8_H
#define PROTO_UTF8_H

#include "runtime/base/bytes.h"

bool pr_utf8_valid(struct rt_bytes text);
/* Returns the length, 1 to 4 bytes, of the first character of `text`, or 0 if it is invalid. */
size_t pr_utf8_length(struct rt_bytes text);

/* Replaces zero bytes, and bytes that are not UTF-8, with '?'. */
void pr_utf8_sanitize(char *text, size_t size);

#endif
