/* text.c - trims Unicode whitespace from a subject, and checks the length of a note's fields. */
#include "cmd/examples/notes/text.h"

#include <stdint.h>
#include <string.h>

/* Decodes the first code point of valid UTF-8 text, and sets *size to its length in bytes. */
static uint32_t read_character(const char *text, uint32_t *size)
{
	const uint8_t *at = (const uint8_t *)text;
	*size = at[0] < 0x80 ? 1 : at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : 4;
	uint32_t character = *size == 1 ? at[0] : at[0] & (0x7fu >> *size);
	for (uint32_t i = 1; i < *size; i++) {
		character = character << 6 | (at[i] & 0x3fu);
	}
	return character;
}

/* Returns true if the code point has the Unicode property White_Space. */
static bool is_space(uint32_t character)
{
	switch (character) {
	case ' ':
	case 0x85:
	case 0xa0:
	case 0x1680:
	case 0x2028:
	case 0x2029:
	case 0x202f:
	case 0x205f:
	case 0x3000:
		return true;
	default:
		return (character >= '\t' && character <= '\r') ||
		       (character >= 0x2000 && character <= 0x200a);
	}
}

static const char *trim_subject(const char *text, char out[NOTES_SUBJECT_SIZE])
{
	const char *start = text, *end = text; /* bounds of the trimmed subject */
	/* `count` is the number of code points from `start` to `at`, and `kept` from `start` to
	 * `end` */
	uint32_t count = 0, kept = 0, size;
	for (const char *at = text; *at != '\0'; at += size) {
		bool space = is_space(read_character(at, &size));
		if (kept == 0 && !space) {
			start = at;
			count = 0;
		}
		count++;
		if (!space) {
			end = at + size;
			kept = count;
		}
	}
	if (kept == 0) {
		return "a subject is needed";
	}
	if (kept > NOTES_SUBJECT_MAX) {
		return "the subject is longer than 200 characters";
	}
	memcpy(out, start, (size_t)(end - start));
	out[end - start] = '\0';
	return NULL;
}

const char *notes_text_check(
	const struct notes_text *text, char out_subject[NOTES_SUBJECT_SIZE], const char **out_field)
{
	*out_field = "subject";
	const char *wrong = trim_subject(text->subject, out_subject);
	if (wrong != NULL) {
		return wrong;
	}
	*out_field = "body";
	if (strlen(text->body) > NOTES_BODY_MAX) {
		return "the body is longer than 64 KiB";
	}
	*out_field = "colour";
	return strlen(text->colour) > NOTES_COLOUR_MAX ? "the colour is longer than 32 bytes"
						       : NULL;
}
