/*
 * table.h - the table printer of all lists.
 *
 * In a terminal, a table fits the terminal's width and has colour, and an empty list is the line
 * "No NOUN found.". In a pipe, the columns have the widths that scripts know from earlier releases,
 * and nothing is cut off. The printer escapes all text, so a cell may hold users' text.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_TABLE_H
#define CMD_TROUPE_TABLE_H

#include "cmd/troupe/terminal.h"
#include "proto/json.h"

#define TR_COLUMNS_MAX 32u

enum tr_column_flag {
	TR_COLUMN_RIGHT = 1, /* aligned to the right, and never cut off */
	TR_COLUMN_STATE = 2, /* holds a state such as "running", which selects its colour */
	TR_COLUMN_SPARE = 4, /* left out if the terminal is too narrow */
	TR_COLUMN_CUT = 8,   /* narrowed before other columns are */
	/* for the last column: narrowed before others, like TR_COLUMN_CUT, but its text wraps */
	TR_COLUMN_WRAP = 16,
	TR_COLUMN_PIPE = 32,   /* only in a pipe */
	TR_COLUMN_TIGHT = 64,  /* in a pipe, follows one blank instead of two */
	TR_COLUMN_FIXED = 128, /* in a pipe, a long cell does not widen the other rows */
	TR_COLUMN_HIDDEN = 256,
	/* Identifies the row, so it is truncated last. The first column always counts as a key. */
	TR_COLUMN_KEY = 512,
	/* A column of numbers, as in most tables. */
	TR_COLUMN_NUMBER = TR_COLUMN_RIGHT | TR_COLUMN_FIXED
};

struct tr_column {
	/* The heading: "HEAD", or "HEAD|OLD" if piped output keeps an older heading. NULL ends the
	 * list of columns. */
	const char *head;
	size_t width; /* the column's minimum width when the output is not a terminal */
	unsigned flags;
};

struct tr_table {
	const struct tr_column *columns;
	/* what the rows are, in the plural; NULL for a table without column headings */
	const char *noun;
	/* The remaining fields must start as zero. */
	struct tr_cell *cells;
	size_t count, capacity;
	size_t widths[TR_COLUMNS_MAX], head_widths[TR_COLUMNS_MAX];
	bool headed, cut;
};

/* Adds the next cell; a row ends with its last column. The caller may append to the returned text
 * until the next cell is added. */
struct pr_buffer *tr_table_cell(struct tr_table *table, const char *format, ...) RT_PRINTF(2, 3);
/* Adds a cell with this text, or with this number and commas between its thousands. */
struct pr_buffer *tr_table_text(struct tr_table *table, const char *text);
void tr_table_count(struct tr_table *table, uint64_t count);
/* Colours the last cell. */
void tr_table_style(struct tr_table *table, enum tr_style style);
/* Returns the text below the row that has just been completed, for the caller to append whole
 * lines. Only the caller can tell its own newlines from users', so it must escape users' text. */
struct pr_buffer *tr_table_below(struct tr_table *table);

/* Prints the rows that were added since the last call, for a list that arrives in pages. Columns
 * may widen on a later page; a terminal then gets the headings again. Returns false if standard
 * output can no longer be written. */
bool tr_table_flush(struct tr_table *table);
/* Appends the remaining rows, and frees them. If the table is empty and the output is a pipe,
 * appends only the column headings. */
void tr_table_end(struct tr_table *table, struct pr_buffer *out);
/* Like tr_table_end, but prints on standard output. */
void tr_table_print(struct tr_table *table);

/* Appends whole lines of text. In a terminal, a line that is too long continues with an indent. */
void tr_table_add_lines(struct pr_buffer *out, const struct pr_buffer *lines, enum tr_style style);
/* Returns the colour for the name of a state, such as "running" or "dead". */
enum tr_style tr_table_state_style(const char *state);

#endif
