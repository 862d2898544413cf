/*
 * text_file.h - the text of a file, whichever way it was saved: plain or packed with gzip, UTF-8 with
 * its mark or without, or UTF-16; without the bytes 0x1A at its end.
 *
 * Bytes that are no UTF-8 come as they are: the caller checks them. Line ends are left alone.
 *
 * Limits:  LD_BYTES_MAX, unpacked.
 * Threads: one.
 */
#ifndef CMD_FLIGHT_TEXT_FILE_H
#define CMD_FLIGHT_TEXT_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define LD_BYTES_MAX (INT64_C(1) << 30)

struct ld_text_file;

/* letters: each letter is one byte, as where columns are counted; beyond ASCII it is above 0x7F.
 * RT_E_INVAL: another kind of file, such as a workbook; RT_E_IO. info says more. */
RT_NODISCARD rt_err ld_text_file_open(
	const char *path, bool letters, struct ld_text_file **out, struct rt_errinfo *info);
/* Up to `room` bytes, which is at least 4. 0: the end, or no more can be read. */
size_t ld_text_file_read(struct ld_text_file *source, char *out, size_t capacity);
/* After the end: was it the end? RT_E_CORRUPT, RT_E_TOOLARGE. */
RT_NODISCARD rt_err ld_text_file_check(const struct ld_text_file *source, struct rt_errinfo *info);
void ld_text_file_close(struct ld_text_file *source); /* NULL is a no-op */

#endif
