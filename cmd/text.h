/*
 * text.h - small conversions between C strings and numbers, protobuf-c fields and JSON members.
 */
#ifndef CMD_TEXT_H
#define CMD_TEXT_H

#include <errno.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

/* Parses a decimal number that consists only of digits and fits 64 bits. Returns false for any
 * other text; *out is then meaningless. */
static inline bool cmd_text_number(const char *text, uint64_t *out)
{
	char *end = NULL;
	errno = 0;
	*out = strtoull(text, &end, 10);
	return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0;
}

/* Converts a string for use in a protobuf-c string field, which is neither const nor NULL. NULL
 * becomes "". */
static inline char *cmd_text_field(const char *text)
{
	return (char *)(uintptr_t)(text != NULL ? text : "");
}

/* Returns the named string member of a JSON object, or "" if the member is missing or not a
 * string. */
static inline const char *cmd_text_of(const json_t *object, const char *name)
{
	const char *value = json_string_value(json_object_get(object, name));
	return value != NULL ? value : "";
}

#endif
