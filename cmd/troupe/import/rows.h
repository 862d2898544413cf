/*
 * rows.h - reads the rows of an import from JSON lines or CSV, and detects which format it is.
 *
 * The CSV header is the first line that names the required columns, in any letter case and order.
 * It also determines the separator. Lines above it and rows without values are skipped. Unlike
 * cmd/examples/flight_loader/, this reader leaves the text inside a cell unchanged, because that
 * text becomes stored data.
 *
 * Memory:  the cells are valid until the next row is read.
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_ROWS_H
#define CMD_TROUPE_IMPORT_ROWS_H

#include "cmd/troupe/import/diagnostics.h"
#include "cmd/troupe/import/lines.h"

enum tr_column {
	TR_COLUMN_TYPE,
	TR_COLUMN_ID,
	TR_COLUMN_EVENT,
	TR_COLUMN_DATA,
	TR_COLUMN_TIME, /* the last required column */
	TR_COLUMN_SEQ,
	TR_COLUMN_VERSION,
	TR_COLUMN_DATA_VERSION,
	TR_COLUMN_TAGS,
	TR_COLUMN_METADATA,
	TR_COLUMN_TRACEPARENT,
	TR_COLUMN_COMMAND_ID,
	TR_COLUMN_BY,
	TR_COLUMNS
};

struct tr_row {
	uint64_t line; /* the line at which the row begins */
	/* UTF-8 without quotes or escapes, NUL-terminated. A missing or null cell is empty. */
	struct rt_bytes cells[TR_COLUMNS];
};

struct tr_rows;

/* Both arguments must outlive the reader. */
struct tr_rows *tr_rows_new(struct tr_lines *lines, struct tr_diagnostics *report);
void tr_rows_free(struct tr_rows *rows);
/* Reads the next well-formed row, and reports malformed rows. Returns false at end of input. */
bool tr_rows_next(struct tr_rows *rows, struct tr_row *out);

#endif
