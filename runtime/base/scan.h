/*
 * scan.h - helpers for parsers that consume a line of user input from left to right.
 *
 * Threads: any.
 * Memory:  a returned slice points into the text that was passed in.
 */
#ifndef RUNTIME_BASE_SCAN_H
#define RUNTIME_BASE_SCAN_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Consumes the character `c` from the start of *text. Returns false if the text does not start with
 * it. */
bool rt_scan_char(struct rt_bytes *text, int c);
/* Consumes `word`, in either letter case, and the whitespace after it from the start of *text.
 * Returns false, and consumes nothing, if the text does not start with that whole word. */
bool rt_scan_word(struct rt_bytes *text, const char *word);
/* Returns RT_E_INVAL, and sets info to the message: expected `what`, found "text". At most 60 bytes
 * of the text are quoted. */
rt_err rt_scan_expected(const char *what, struct rt_bytes text, struct rt_errinfo *info);
/* Returns the text after its first `size` bytes, without whitespace at either end. */
struct rt_bytes rt_scan_advance(struct rt_bytes text, size_t size);

#endif
