/* instant.h - converts between RFC 3339 timestamps and Unix milliseconds. */
#ifndef RUNTIME_BASE_INSTANT_H
#define RUNTIME_BASE_INSTANT_H

#include <stdint.h>

/* Parses a timestamp from 1970 to 9999, such as 2026-11-29T12:00:00Z. It may have a fraction of a
 * second, which is truncated to milliseconds, and an offset such as +01:00. Returns false, and
 * leaves *out_ms unchanged, if the text is not such a timestamp. */
bool rt_instant_parse(const char *text, uint64_t *out_ms);

#define RT_INSTANT_CHARS 25u
/* Formats Unix milliseconds as 2026-11-29T12:00:00.000Z. A time after the year 9999 is printed as
 * the end of that year. */
void rt_instant_print(uint64_t ms, char out[RT_INSTANT_CHARS]);

#endif
