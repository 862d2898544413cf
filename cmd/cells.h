/*
 * cells.h - parses CSV cells as people type them and as spreadsheets rewrite them: 0700 may arrive
 * as 700, 7:00 or 700.0.
 *
 * Each function returns false if the text is invalid or ambiguous.
 *
 * Threads: any.
 */
#ifndef CMD_CELLS_H
#define CMD_CELLS_H

#include <stddef.h>
#include <stdint.h>

/* Parses a whole number up to 999,999,999: 17, 0017, 17.0 or 1.7E+01. */
bool cmd_cell_whole(const char *text, uint32_t *out);
/* Parses a time of day into minutes since midnight: 0700, 700, 7:00 or 07:00:00. */
bool cmd_cell_time(const char *text, uint16_t *out);
/* Parses a date into days since 1970: 2026-06-01, 2026/6/1, 01.06.2026, 1-Jun-26 or 01JUN26,
 * optionally followed by the time of midnight. Rejects 01/06/2026, which could be in January or
 * June. */
bool cmd_cell_day(const char *text, int32_t *out);
/* Parses a code of `least` to `most` letters and digits, and writes it to `out` in upper case.
 * `out` must hold most + 1 bytes. */
bool cmd_cell_code(const char *text, size_t least, size_t most, char *out);

#endif
