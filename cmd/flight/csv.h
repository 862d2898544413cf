/*
 * csv.h - rows of a table that people made: CSV as spreadsheets, databases and editors save it.
 *
 * The separator is a comma, a semicolon or a tab: that with which a line names all columns that are
 * wanted, in any letter case and order. What stands above this line, other columns and rows without
 * any value are passed over, and so is a line that begins with # or ; and has no separator. A cell
 * may stand in quotes, with "" for one in it, and go over lines.
 *
 * Cells come as UTF-8 without control characters or blanks around them, letters in one spelling
 * (NFC); one that is not text, and a row that does not fit below its header, is a fault.
 *
 * Memory:  cells are borrowed until the next row.
 * Limits:  rows of LD_ROW_BYTES.
 * Threads: one.
 */
#ifndef CMD_FLIGHT_CSV_H
#define CMD_FLIGHT_CSV_H

#include "cmd/flight/text_file.h"

#define LD_COLUMNS_MAX 16u
#define LD_ROW_BYTES   65536u
#define LD_FOUND_MAX   40u

struct ld_csv;

struct ld_fault {
	const char *column;   /* its name; NULL: the row as a whole */
	const char *expected; /* "a time like 0700" */
	char found[LD_FOUND_MAX + 1];
};

enum ld_got {
	LD_ROW,
	LD_FAULTY, /* this row; the next one may be good */
	LD_END
};

/* names: ends with NULL, and outlives the table. *out_line: where the header is. RT_E_INVAL: no
 * line has all names; *out_fault says which one is missing in *out_line, which has most of them.
 * Else as ld_text_file_open; then *out_line is 0. */
RT_NODISCARD rt_err ld_csv_open(const char *path, const char *const *names, struct ld_csv **out,
	uint32_t *out_line, struct ld_fault *out_fault, struct rt_errinfo *info);
/* cells[i] is the column names[i]; "" where the row has none. */
enum ld_got ld_csv_next(
	struct ld_csv *table, const char *cells[LD_COLUMNS_MAX], struct ld_fault *out_fault);
uint32_t ld_csv_line(const struct ld_csv *table); /* in which the last row began, from 1 */
/* After LD_END: as ld_text_file_check. */
RT_NODISCARD rt_err ld_csv_check(const struct ld_csv *table, struct rt_errinfo *info);
void ld_csv_close(struct ld_csv *table); /* NULL is a no-op */

/* What was found, cut off where it is long. */
void ld_fault_set(
	struct ld_fault *fault, const char *column, const char *expected, const char *found);

#endif
