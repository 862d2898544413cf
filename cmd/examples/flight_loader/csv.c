/* csv.c - a CSV reader that finds the header and the separator itself. */
#include "cmd/examples/flight_loader/csv.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <uninorm.h>

#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define CELLS_MAX  256u
#define TITLE_ROWS 50u /* the header must be among this many first lines */
#define NOWHERE    UINT32_MAX

/* A cell, as a range of offsets in ld_csv.row that excludes any enclosing quotes. */
struct cell {
	uint32_t from, to;
	bool quoted;
};

struct ld_csv {
	struct cmd_text_file *source;
	const char *const *names;
	uint32_t wanted;
	uint32_t column[LD_COLUMNS_MAX]; /* index of the cell for each wanted name */
	char separator;

	/* Text that was read from the file, but is not yet copied into `row`. */
	char piece[4096];
	size_t at, end;
	bool after_return;

	/* The current row as far as it is read: whole lines, each ending with a line feed. */
	char row[LD_ROW_BYTES];
	uint32_t filled, used; /* bytes in `row`, and bytes that the last parsed row took up */
	uint32_t line, lines;  /* the row's first line number, and its number of lines */
	uint32_t cut_off;      /* start of the line that did not fit, or NOWHERE */

	struct cell cells[CELLS_MAX];
	uint32_t count;
	char values[2 * LD_ROW_BYTES];
};

/* ---- lines --------------------------------------------------------------------------------- */

/* Returns the next byte, or -1 at the end of the file. LF, CRLF and CR are all returned as '\n'. */
static int next_char(struct ld_csv *table)
{
	for (;;) {
		if (table->at == table->end) {
			table->at = 0;
			table->end = cmd_text_file_read(
				table->source, table->piece, sizeof(table->piece));
			if (table->end == 0) {
				return -1;
			}
		}
		char c = table->piece[table->at++];
		bool second = c == '\n' && table->after_return;
		table->after_return = c == '\r';
		if (!second) {
			return c == '\r' ? '\n' : (unsigned char)c;
		}
	}
}

/* Fast path: copies buffered bytes into the row up to the next line ending. */
static void copy_run(struct ld_csv *table)
{
	size_t capacity = LD_ROW_BYTES - 1 - table->filled;
	size_t most = table->end - table->at < capacity ? table->end - table->at : capacity;
	const char *from = table->piece + table->at;
	size_t size = 0;
	while (size < most && from[size] != '\n' && from[size] != '\r') {
		table->row[table->filled + size] = from[size];
		size++;
	}
	table->after_return = table->after_return && size == 0;
	table->filled += (uint32_t)size;
	table->at += size;
}

/* Appends one more line to the row. Returns false if there is none, or it does not fit. */
static bool csv_add_line(struct ld_csv *table)
{
	uint32_t before = table->filled;
	int c = table->cut_off == NOWHERE ? 0 : -1;
	while (c >= 0 && c != '\n') {
		copy_run(table);
		c = next_char(table);
		if (c >= 0 && table->filled < LD_ROW_BYTES - 1) {
			table->row[table->filled++] = (char)c;
		} else if (c >= 0 && c != '\n') {
			table->cut_off = before;
		}
	}
	if (table->filled > before && table->row[table->filled - 1] != '\n') {
		table->row[table->filled++] = '\n';
	}
	return table->filled > before && table->cut_off == NOWHERE;
}

/* Starts the next row with the text left over from the previous row, or else with a new line.
 * Returns false at the end of the file. */
static bool begin_row(struct ld_csv *table)
{
	table->filled -= table->used;
	memmove(table->row, table->row + table->used, table->filled);
	table->line += table->lines;
	table->lines = 1;
	table->cut_off = table->cut_off == NOWHERE || table->cut_off < table->used
				 ? NOWHERE
				 : table->cut_off - table->used;
	table->used = 0;
	if (table->filled == 0) {
		(void)csv_add_line(table);
	}
	return table->filled > 0;
}

/* ---- cells --------------------------------------------------------------------------------- */

static uint32_t skip_blanks(const struct ld_csv *table, uint32_t at, char separator)
{
	while (table->row[at] == ' ' || (table->row[at] == '\t' && separator != '\t')) {
		at++;
	}
	return at;
}

/* Returns the offset after the closing quote of a cell whose text starts at `at`, or 0 if the quote
 * is never closed. Reads further lines if `over_lines` is set. */
static uint32_t find_quote(struct ld_csv *table, uint32_t at, bool over_lines)
{
	for (;; at++) {
		if (table->row[at] == '"' && table->row[at + 1] != '"') {
			return at + 1;
		}
		at += table->row[at] == '"';
		if (table->row[at] == '\n' && at + 1 == table->filled &&
			(!over_lines || !csv_add_line(table))) {
			return 0;
		}
	}
}

/* Finds the bounds of the cell at *at, and advances *at to its end. Returns false if the cell's
 * quotes are malformed. */
static bool cut_cell(struct ld_csv *table, uint32_t *at, char separator, bool over_lines)
{
	struct cell *cell = &table->cells[table->count];
	uint32_t first = skip_blanks(table, *at, separator);
	cell->quoted = table->row[first] == '"';
	if (cell->quoted) {
		uint32_t behind = find_quote(table, first + 1, over_lines);
		cell->from = first + 1;
		cell->to = behind - 1;
		*at = behind > 0 ? skip_blanks(table, behind, separator) : first;
		return behind > 0 && (table->row[*at] == separator || table->row[*at] == '\n');
	}
	cell->from = *at;
	while (table->row[*at] != separator && table->row[*at] != '\n') {
		(*at)++;
	}
	cell->to = *at;
	return true;
}

/* Splits the row into cells. Returns NULL on success, and otherwise a text of what was expected. */
static const char *cut_row(struct ld_csv *table, char separator, bool over_lines)
{
	const char *wrong = table->cut_off == 0 ? "a line of less than 64 KiB" : NULL;
	uint32_t at = 0;
	table->count = 0;
	while (wrong == NULL) {
		if (!cut_cell(table, &at, separator, over_lines)) {
			wrong = "a closing quote at the end of the cell, and quotes inside it "
				"doubled";
		} else if (++table->count == CELLS_MAX) {
			wrong = "fewer than 256 cells";
		} else if (table->row[at++] == '\n') {
			break;
		}
	}
	if (wrong != NULL) { /* discard only the first line of the invalid row */
		at = (uint32_t)((char *)memchr(table->row, '\n', table->filled) - table->row) + 1;
	}
	table->used = at;
	table->lines = 0;
	for (uint32_t i = 0; i < at; i++) {
		table->lines += table->row[i] == '\n';
	}
	return wrong;
}

static struct rt_bytes csv_trimmed(const struct ld_csv *table, const struct cell *cell)
{
	struct rt_bytes text =
		rt_text_trim(rt_bytes_of(table->row + cell->from, cell->to - cell->from));
	while (text.size > 0 && text.data[text.size - 1] == '\0') { /* fixed-width padding */
		text = rt_text_trim(rt_bytes_of(text.data, text.size - 1));
	}
	return text;
}

/* Returns true if the row has no values, only separators, even ones that this file does not use. */
static bool csv_is_empty(const struct ld_csv *table)
{
	for (uint32_t i = 0; i < table->count; i++) {
		struct rt_bytes text = csv_trimmed(table, &table->cells[i]);
		for (size_t at = 0; at < text.size; at++) {
			if (text.data[at] != ',' && text.data[at] != ';') {
				return false;
			}
		}
	}
	return true;
}

/* Copies one character. Any whitespace becomes a space, and zero-width spaces are dropped. */
static size_t copy_character(struct rt_bytes text, size_t size, char *out)
{
	size_t blank = rt_text_space_size(text);
	if (blank > 0) {
		bool wide = !(blank == 3 && (memcmp(text.data, "\xe2\x80\x8b", 3) == 0 ||
						    memcmp(text.data, "\xe2\x81\xa0", 3) == 0 ||
						    memcmp(text.data, "\xef\xbb\xbf", 3) == 0));
		*out = ' ';
		return wide;
	}
	memcpy(out, text.data, size);
	return size;
}

/* Normalizes the text to NFC, which merges a letter and its combining accent, and writes it to
 * `out`. Returns NULL on success, or what was expected if `out` is too small. */
static const char *csv_compose(char *text, size_t size, char *out, size_t *capacity)
{
	size_t composed = *capacity - 1;
	uint8_t *result =
		u8_normalize(UNINORM_NFC, (const uint8_t *)text, size, (uint8_t *)out, &composed);
	if (result != (uint8_t *)out) {
		free(result);
		return "a shorter text";
	}
	out[composed] = '\0';
	*capacity = composed + 1;
	return NULL;
}

/* Decodes the cell into table->values + *used. Returns NULL if the cell is valid text. Otherwise
 * returns what was expected, and the decoded value shows what was found. */
static const char *read_cell(struct ld_csv *table, const struct cell *cell, size_t *used)
{
	char *out = table->values + *used;
	struct rt_bytes rest = csv_trimmed(table, cell);
	const char *wrong = NULL;
	bool plain = true;
	size_t size = 0;
	/* Decoding has made earlier cells longer, so this one does not fit. */
	if (rest.size >= sizeof(table->values) - *used) {
		*out = '\0';
		return "a shorter text";
	}
	while (rest.size > 0) {
		size_t run = 0;
		while (run < rest.size && rest.data[run] > '"' && rest.data[run] < 0x7f) {
			out[size++] = (char)rest.data[run++];
		}
		rest = rt_bytes_of(rest.data + run, rest.size - run);
		if (rest.size == 0) {
			break;
		}
		size_t bytes = pr_utf8_length(rest);
		if (bytes == 0) {
			wrong = "text in UTF-8: save the file as \"CSV UTF-8\"";
			out[size++] = '?';
			bytes = 1;
		} else if (bytes == 1 && (rest.data[0] < ' ' || rest.data[0] == 0x7f) &&
			   rt_text_space_size(rest) == 0) {
			wrong = "no control characters";
			out[size++] = '?';
		} else {
			plain &= bytes == 1;
			size += copy_character(rest, bytes, out + size);
			bytes += cell->quoted && rest.data[0] == '"';
		}
		rest = rt_bytes_of(rest.data + bytes, rest.size - bytes);
	}
	out[size] = '\0';
	size_t capacity = sizeof(table->values) - *used - size - 1;
	if (wrong == NULL && !plain) {
		wrong = capacity < 2 ? "a shorter text"
				     : csv_compose(out, size, out + size + 1, &capacity);
		if (wrong == NULL) {
			memmove(out, out + size + 1, capacity);
			size = capacity - 1;
		}
	}
	*used += size + 1;
	return wrong;
}

/* ---- the header ---------------------------------------------------------------------------- */

static bool csv_is_name(const char *cell, const char *name)
{
	for (; *cell != '\0' && *name != '\0'; cell++, name++) {
		char c = (char)(*cell == ' ' || *cell == '-' ? '_' : *cell);
		if (strncasecmp(&c, name, 1) != 0) {
			return false;
		}
	}
	return *cell == *name;
}

/* Returns how many of the wanted names occur exactly once in the row. *out_fault describes the
 * first name that does not. */
static uint32_t find_names(struct ld_csv *table, struct flight_diagnostic *out_fault)
{
	uint32_t found = 0;
	for (uint32_t name = 0; name < table->wanted; name++) {
		uint32_t places = 0;
		for (uint32_t i = 0; i < table->count; i++) {
			size_t used = 0;
			if (read_cell(table, &table->cells[i], &used) == NULL &&
				csv_is_name(table->values, table->names[name])) {
				table->column[name] = i;
				places++;
			}
		}
		if (places != 1 && found == name) {
			ld_fault_set(out_fault, table->names[name],
				places == 0 ? "a column of this name"
					    : "only one column of this name",
				"");
		}
		found += places == 1;
	}
	return found;
}

static rt_err find_header(
	struct ld_csv *table, struct flight_diagnostic *out_fault, struct rt_errinfo *info)
{
	static const char separators[] = ",;\t";
	uint32_t most = 0;
	out_fault->line = 1;
	ld_fault_set(out_fault, table->names[0],
		"a header line that names this column and the others", "");
	for (uint32_t row = 0; row < TITLE_ROWS && begin_row(table); row++) {
		for (const char *at = separators; *at != '\0'; at++) {
			struct flight_diagnostic fault = {
				.code = out_fault->code, .line = table->line};
			if (cut_row(table, *at, false) != NULL) {
				continue;
			}
			uint32_t found = find_names(table, &fault);
			table->separator = *at;
			if (found == table->wanted) {
				out_fault->line = table->line;
				return RT_OK;
			}
			if (found > most) {
				most = found;
				*out_fault = fault;
			}
		}
	}
	RT_TRY(cmd_text_file_check(table->source, info));
	return rt_errinfo_set(info, RT_E_INVAL, "line %u, column %s: expected %s", out_fault->line,
		out_fault->name, out_fault->expected);
}

rt_err ld_csv_open(const char *path, const char *const *names, struct ld_csv **out,
	struct flight_diagnostic *out_fault, struct rt_errinfo *info)
{
	struct ld_csv *table = RT_MUST(calloc(1, sizeof(*table)));
	*out_fault = (struct flight_diagnostic){.code = FLIGHT_E_ASSIGNMENT_HEADER};
	table->names = names;
	table->lines = 1;
	table->cut_off = NOWHERE;
	while (names[table->wanted] != NULL) {
		table->wanted++;
	}
	rt_err err = cmd_text_file_open(path, false, &table->source, info);
	if (err == RT_OK) {
		err = find_header(table, out_fault, info);
	}
	if (err != RT_OK) {
		ld_csv_close(table);
		return err;
	}
	*out = table;
	return RT_OK;
}

/* ---- rows ---------------------------------------------------------------------------------- */

void ld_fault_set(struct flight_diagnostic *fault, const char *column, const char *expected,
	const char *found)
{
	struct rt_bytes shown = rt_bytes_str(found);
	const bool cut = shown.size > FLIGHT_FOUND_MAX;
	if (cut) {
		shown = rt_text_truncate(shown, FLIGHT_FOUND_MAX - 3);
	}
	fault->name = column;
	fault->expected = expected;
	snprintf(fault->found, sizeof(fault->found), "%.*s%s", (int)shown.size, found,
		cut ? "..." : "");
}

/* Returns true if the row begins with an unquoted # or ;. CSV has no comments, but people write
 * them, and the first cell of a commented-out row would otherwise be read as a name. */
static bool csv_begins_as_comment(const struct ld_csv *table)
{
	const struct rt_bytes text = csv_trimmed(table, &table->cells[0]);
	return !table->cells[0].quoted && text.size > 0 &&
	       (text.data[0] == '#' || text.data[0] == ';');
}

/* Checks an unquoted cell for a trailing comment, or for a kind of quote that CSV does not have.
 * Returns NULL if the cell has neither, and otherwise what was expected. */
static const char *csv_check_marks(const struct ld_csv *table, uint32_t column, const char *text)
{
	static const char *const quotes[] = {"'", "\u201c", "\u201e", "\u2018", "\u00ab"};
	if (table->cells[column].quoted) {
		return NULL;
	}
	/* The apostrophe of 's-Hertogenbosch or '26 opens no quote. */
	const bool apostrophe =
		text[0] == '\'' && strchr(text + 1, '\'') == NULL &&
		((text[1] >= 'a' && text[1] <= 'z') || (text[1] >= '0' && text[1] <= '9'));
	for (size_t i = 0; i < sizeof(quotes) / sizeof(quotes[0]) && !apostrophe; i++) {
		if (strncmp(text, quotes[i], strlen(quotes[i])) == 0) {
			return "only straight double quotes around a cell";
		}
	}
	const bool comment = strstr(text, " # ") != NULL || strstr(text, " ; ") != NULL;
	return comment && column + 1 == table->count
		       ? "no comment after a row, or quotes around a cell with # or ;"
		       : NULL;
}

enum ld_got ld_csv_next(struct ld_csv *table, const char *cells[LD_COLUMNS_MAX],
	struct flight_diagnostic *out_fault)
{
	const char *wrong = NULL;
	do {
		if (!begin_row(table)) {
			return LD_END;
		}
		wrong = cut_row(table, table->separator, true);
	} while (wrong == NULL &&
		 (csv_is_empty(table) || (table->count == 1 && csv_begins_as_comment(table))));
	*out_fault =
		(struct flight_diagnostic){.code = FLIGHT_E_ASSIGNMENT_ROW, .line = table->line};
	if (wrong == NULL && csv_begins_as_comment(table)) {
		wrong = "no # or ; before a row: delete the row, or put its first cell in quotes";
	}
	if (wrong != NULL) {
		ld_fault_set(out_fault, NULL, wrong, "");
		return LD_FAULTY;
	}
	size_t used = 0;
	for (uint32_t i = 0; i < table->wanted; i++) {
		cells[i] = "";
		if (table->column[i] < table->count) {
			cells[i] = table->values + used;
			wrong = read_cell(table, &table->cells[table->column[i]], &used);
			wrong = wrong != NULL ? wrong
					      : csv_check_marks(table, table->column[i], cells[i]);
		}
		if (wrong != NULL) {
			ld_fault_set(out_fault, table->names[i], wrong, cells[i]);
			return LD_FAULTY;
		}
	}
	return LD_ROW;
}

rt_err ld_csv_check(const struct ld_csv *table, struct rt_errinfo *info)
{
	return cmd_text_file_check(table->source, info);
}

void ld_csv_close(struct ld_csv *table)
{
	if (table != NULL) {
		cmd_text_file_close(table->source);
	}
	free(table);
}
