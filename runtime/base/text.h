/*
 * text.h - what stands around text that people save, type or paste, and is no part of it.
 *
 * Memory: a result lies within the text that was given. Threads: any.
 */
#ifndef RUNTIME_BASE_TEXT_H
#define RUNTIME_BASE_TEXT_H

#include "runtime/base/bytes.h"

/* A file without the mark of UTF-8 at its beginning (U+FEFF) and without the byte 0x1A at its end,
 * which closes the files of DOS. */
struct rt_bytes rt_text_strip_bom(struct rt_bytes file);

/* Without blanks at both ends: ASCII ones, tabs and line ends, and those that web pages,
 * spreadsheets and mail put in their place (U+00A0 and the like, and marks of UTF-8 in the middle
 * of a text). */
struct rt_bytes rt_text_trim(struct rt_bytes text);
/* Bytes of the blank at text.data[0]; 0: none stands there. */
size_t rt_text_space_size(struct rt_bytes text);

/* ---- UTF-16, which Windows calls Unicode ---- */
enum rt_text_encoding {
	RT_TEXT_NOT_UTF16, /* no mark of UTF-16 */
	RT_TEXT_UTF16_LE,  /* marks have two bytes */
	RT_TEXT_UTF16_BE
};
enum rt_text_encoding rt_text_encoding(struct rt_bytes file);
/* Takes the first character out of *text and writes it as UTF-8. How many bytes that are; 0: none
 * is there, or the rest of it is missing, and *text is as before. Half a pair becomes U+FFFD. */
size_t rt_text_utf16_next(struct rt_bytes *text, enum rt_text_encoding encoding, char out[4]);

#endif
