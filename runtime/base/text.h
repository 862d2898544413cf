/*
 * text.h - strips whitespace and byte order marks from text that users save, type or paste,
 * truncates UTF-8, decodes UTF-16, splits lists, and formats strings.
 *
 * Threads: any.
 * Memory:  a returned slice points into the text that was passed in.
 */
#ifndef RUNTIME_BASE_TEXT_H
#define RUNTIME_BASE_TEXT_H

#include <stdarg.h>

#include "runtime/base/annot.h"
#include "runtime/base/bytes.h"

/* Returns the file's content without a leading UTF-8 byte order mark (U+FEFF) and without trailing
 * 0x1A bytes, the end-of-file marker of DOS. */
struct rt_bytes rt_text_strip_bom(struct rt_bytes file);

/* Returns the text without whitespace at either end. Besides ASCII spaces, tabs and line ends,
 * whitespace includes the Unicode spaces that web pages, spreadsheets and mail insert (such as
 * U+00A0) and stray byte order marks. */
struct rt_bytes rt_text_trim(struct rt_bytes text);
/* Like rt_text_trim, and also removes one pair of single or double quotes around the text, and the
 * whitespace inside them. */
struct rt_bytes rt_text_unquote(struct rt_bytes text);
/* Returns the size in bytes of the whitespace character at the start of `text`, or 0 if the text
 * does not start with whitespace. */
size_t rt_text_space_size(struct rt_bytes text);

/* Returns the longest prefix of the UTF-8 text that has at most `max` bytes and does not end inside
 * a character. */
struct rt_bytes rt_text_truncate(struct rt_bytes text, size_t max);
/* Writes the code point as UTF-8, and returns the number of bytes written, from 1 to 4. */
size_t rt_text_put_utf8(void *at, uint32_t code);

/* Formats like printf into a malloc'd string. Aborts the process if memory runs out. */
char *rt_text_format(const char *format, ...) RT_PRINTF(1, 2);
char *rt_text_vformat(const char *format, va_list args) RT_PRINTF(1, 0);

/* Takes the next item from a comma-separated list, and sets *list to NULL after the last one.
 * Returns false if *list is NULL. An item may be empty, and "" is a list of one empty item. */
bool rt_text_next_item(const char **list, struct rt_bytes *out);

/* Returns true if the text starts with `prefix`, in either ASCII letter case. */
bool rt_text_begins(struct rt_bytes text, const char *prefix);

/* Returns the value of an environment variable, or "" if it is not set. No other thread may change
 * the environment meanwhile. */
const char *rt_text_getenv(const char *name);

/* ---- UTF-16, which Windows calls Unicode ---- */
enum rt_text_encoding {
	RT_TEXT_NOT_UTF16, /* the text has no UTF-16 byte order mark */
	RT_TEXT_UTF16_LE,  /* little-endian; either byte order mark is two bytes long */
	RT_TEXT_UTF16_BE
};
/* Detects UTF-16 from the byte order mark at the start of a file. */
enum rt_text_encoding rt_text_encoding(struct rt_bytes file);
/* Consumes the first UTF-16 character of *text and writes it to `out` as UTF-8. Returns the number
 * of bytes written, or 0, with *text unchanged, if the text is empty or ends inside the character.
 * An unpaired surrogate becomes U+FFFD. */
size_t rt_text_utf16_next(struct rt_bytes *text, enum rt_text_encoding encoding, char out[4]);
/* Converts *text with rt_text_utf16_next until at most an incomplete character is left. Returns the
 * number of bytes written, which is at most 3 for every 2 consumed. */
size_t rt_text_utf16_decode(struct rt_bytes *text, enum rt_text_encoding encoding, char *out);

#endif
