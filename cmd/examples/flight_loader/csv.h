/*
 * csv.h - reads CSV files as spreadsheets, databases and editors save them.
 *
 * The header is the line that names all wanted columns, in any letter case and order. The separator
 * is whichever of comma, semicolon and tab splits that line. The reader skips lines above the
 * header, other columns, rows without any value, and lines that begin with # or ; and contain no
 * separator. A cell may be quoted, with "" for a quote inside it, and may span lines.
 *
 * Cells are returned as UTF-8 in normal form NFC, without control characters or surrounding
 * whitespace. A cell that is not text, or a row that does not fit the header, is reported as a
 * fault.
 *
 * Memory:  cells are borrowed until the next row is read.
 * Limits:  a row has at most LD_ROW_BYTES.
 * Threads: one.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_CSV_H
#define CMD_EXAMPLES_FLIGHT_LOADER_CSV_H

#include "cmd/examples/flight/diagnostic.h"
#include "cmd/text_file.h"

#define LD_COLUMNS_MAX 16u
#define LD_ROW_BYTES   65536u

struct ld_csv;

enum ld_got {
	LD_ROW,
	LD_FAULTY, /* this row is invalid; the next row may be valid */
	LD_END
};

/* Opens a CSV file and finds its header, whose line number is stored in out_fault->line. `names`
 * lists the wanted columns, ends with NULL and must outlive the reader. Returns RT_E_INVAL if no
 * line has all names; *out_fault then names the line with the most names, and a missing column.
 * Other errors are those of cmd_text_file_open, with out_fault->line set to 0. */
rt_err ld_csv_open(const char *path, const char *const *names, struct ld_csv **out,
	struct flight_diagnostic *out_fault, struct rt_errinfo *info);
/* Reads the next row. cells[i] becomes the value in the column names[i], or "" if the row has none.
 * *out_fault gets the code E_ASSIGNMENT_ROW and the line on which the row begins, even for a valid
 * row, so that the caller can complete it with ld_fault_set. */
enum ld_got ld_csv_next(struct ld_csv *table, const char *cells[LD_COLUMNS_MAX],
	struct flight_diagnostic *out_fault);
/* Call after LD_END. Returns an error if the file could not be read to its end, as
 * cmd_text_file_check does. */
rt_err ld_csv_check(const struct ld_csv *table, struct rt_errinfo *info);
/* Closes the reader. Does nothing for NULL. */
void ld_csv_close(struct ld_csv *table);

/* Describes a fault, and keeps its code and line. `column` is NULL if the whole row is wrong.
 * `found` is copied, and truncated to FLIGHT_FOUND_MAX bytes. */
void ld_fault_set(struct flight_diagnostic *fault, const char *column, const char *expected,
	const char *found);

#endif
