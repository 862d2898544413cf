/*
 * text_file.h - reads a text file however it was saved: plain or compressed with gzip, as UTF-8
 * with or without a byte order mark, or as UTF-16. Trailing 0x1A bytes are dropped.
 *
 * Invalid UTF-8 is passed through for the caller to check. Line endings are not changed.
 *
 * Limits:  a file that is opened by its path has at most CMD_TEXT_FILE_MAX bytes after
 *          decompression.
 * Threads: one.
 */
#ifndef CMD_TEXT_FILE_H
#define CMD_TEXT_FILE_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define CMD_TEXT_FILE_MAX (INT64_C(1) << 30)

struct cmd_text_file;

/* Opens the file. If `letters` is true, each character is returned as one byte, for formats with
 * fixed columns; a non-ASCII character becomes a byte above 0x7F. Returns RT_E_INVAL for another
 * kind of file, such as a workbook, or RT_E_IO; info has the details. */
rt_err cmd_text_file_open(
	const char *path, bool letters, struct cmd_text_file **out, struct rt_errinfo *info);
/* Like cmd_text_file_open, for a file or pipe of any size. Takes over the descriptor, also if it
 * fails. */
rt_err cmd_text_file_open_stream(
	int descriptor, struct cmd_text_file **out, struct rt_errinfo *info);
/* Reads up to `capacity` bytes, which must be at least 4, and returns their number. Returns 0 at
 * the end of the file or after an error; cmd_text_file_check tells which. */
size_t cmd_text_file_read(struct cmd_text_file *source, char *out, size_t capacity);
/* Call after a read has returned 0. Returns RT_OK if the whole file was read, otherwise
 * RT_E_CORRUPT or RT_E_TOOLARGE. */
rt_err cmd_text_file_check(const struct cmd_text_file *source, struct rt_errinfo *info);
/* Closes the file. Does nothing for NULL. */
void cmd_text_file_close(struct cmd_text_file *source);

#endif
