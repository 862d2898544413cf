/*
 * text.h - small conversions between C strings and numbers, protobuf-c fields and JSON members.
 */
#ifndef CMD_TEXT_H
#define CMD_TEXT_H

#include <errno.h>
#include <jansson.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "proto/json.h"
#include "proto/status_fields.h"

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

/* Returns true if the named member of a JSON object is this string. A missing member equals "". */
static inline bool cmd_text_is(const json_t *object, const char *name, const char *text)
{
	return strcmp(cmd_text_of(object, name), text) == 0;
}

/* Returns the named integer member of a JSON object, or 0 if it is missing or not an integer. */
static inline json_int_t cmd_number_of(const json_t *object, const char *name)
{
	return json_integer_value(json_object_get(object, name));
}

/* Like cmd_number_of, for a member that cannot be negative. Returns 0 if it is. */
static inline uint64_t cmd_count_of(const json_t *object, const char *name)
{
	const json_int_t value = cmd_number_of(object, name);
	return value > 0 ? (uint64_t)value : 0;
}

/* Returns the sum of cmd_count_of over the objects of a JSON array, or 0 if it is no array. */
static inline uint64_t cmd_sum_of(const json_t *array, const char *name)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < json_array_size(array); i++) {
		sum += cmd_count_of(json_array_get(array, i), name);
	}
	return sum;
}

/* Returns true if the named member of a JSON object is the value true. */
static inline bool cmd_flag_of(const json_t *object, const char *name)
{
	return json_is_true(json_object_get(object, name));
}

/* Parses a JSON object or array, whose strings may contain NUL. Returns NULL if the text is empty
 * or invalid. The caller owns the result. */
static inline json_t *cmd_json_parse(const void *text, size_t size)
{
	return size == 0 ? NULL : json_loadb(text, size, JSON_ALLOW_NUL, NULL);
}

/* Parses a buffer like cmd_json_parse, and clears the buffer. */
static inline json_t *cmd_json_take(struct pr_buffer *text)
{
	json_t *parsed = cmd_json_parse(text->data, text->size);
	pr_buffer_clear(text);
	return parsed;
}

/* Returns the list of shard threads in a node's status, or NULL if the status lacks it. Nodes
 * before 0.9.0 have the list only under the name "workers". */
static inline json_t *cmd_status_threads(const json_t *status)
{
	json_t *threads = json_object_get(status, PR_FIELD(threads));
	return threads != NULL ? threads : json_object_get(status, PR_FIELD(workers));
}

#endif
