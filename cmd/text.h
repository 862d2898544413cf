/* text.h - numbers and words in what people type and nodes answer. */
#ifndef CMD_TEXT_H
#define CMD_TEXT_H

#include <errno.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

/* Digits alone that fit 64 bits. False: the text is anything else, and *out means nothing. */
static inline bool cmd_text_number(const char *text, uint64_t *out)
{
	char *end = NULL;
	errno = 0;
	*out = strtoull(text, &end, 10);
	return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0;
}

/* For a string field of protobuf-c, which is neither const nor NULL: "" stands for NULL. */
static inline char *cmd_text_field(const char *text)
{
	return (char *)(uintptr_t)(text != NULL ? text : "");
}

/* A member of a JSON object; "": it is missing or no string. */
static inline const char *cmd_text_of(const json_t *object, const char *name)
{
	const char *value = json_string_value(json_object_get(object, name));
	return value != NULL ? value : "";
}

#endif
