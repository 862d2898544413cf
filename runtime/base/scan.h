/*
 * scan.h - reads a line that somebody typed, from the front.
 *
 * Memory: a result lies within the text that was given. Threads: any.
 */
#ifndef RUNTIME_BASE_SCAN_H
#define RUNTIME_BASE_SCAN_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* Takes the word if it stands first, in either letter case. */
bool rt_scan_word(struct rt_bytes *text, const char *word);
/* The error: expected `what`, found "text". */
rt_err rt_scan_expected(const char *what, struct rt_bytes text, struct rt_errinfo *info);
/* Without its first `size` bytes, and without blanks at both ends. */
struct rt_bytes rt_scan_advance(struct rt_bytes text, size_t size);

#endif
