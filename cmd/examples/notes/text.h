/*
 * text.h - validates a note's text fields, and trims its subject.
 *
 * A subject's length is counted in Unicode code points, not bytes. Leading and trailing whitespace
 * is removed first, and is not stored.
 */
#ifndef CMD_EXAMPLES_NOTES_TEXT_H
#define CMD_EXAMPLES_NOTES_TEXT_H

#define NOTES_SUBJECT_MAX  200u                          /* maximum code points */
#define NOTES_SUBJECT_SIZE (4u * NOTES_SUBJECT_MAX + 1u) /* buffer size for any subject */
#define NOTES_BODY_MAX     (64u * 1024u)                 /* maximum bytes */
#define NOTES_COLOUR_MAX   32u                           /* maximum bytes */

/* The text fields of a note. All three must be valid UTF-8. */
struct notes_text {
	const char *subject, *body, *colour;
};

/* Validates a note. Returns NULL, and writes the trimmed subject to out_subject, if the note is
 * valid. Otherwise returns an error message and sets *out_field to the invalid field's name. */
const char *notes_text_check(const struct notes_text *text, char out_subject[NOTES_SUBJECT_SIZE],
	const char **out_field);

#endif
