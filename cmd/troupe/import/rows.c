/* rows.c - detects an input's format and header, and maps CSV cells and JSON members to columns. */
#include "cmd/troupe/import/rows.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "cmd/troupe/import/split.h"
#include "proto/utf8.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"

#define TITLE_LINES  50u /* how many lines are searched for the header */
#define NOTICES_MAX  16u /* the most notices about ignored columns */
#define COLUMN_OTHER TR_COLUMNS

/* The names of enum tr_column, then "time" as an alias of "timeMs", and then the other members that
 * `troupe feed` prints, which cause no notice. */
static const char *const column_names[] = {"type", "id", "event", "data", "timeMs", "seq",
	"version", "dataVersion", "tags", "metadata", "traceparent", "commandId", "by", "time",
	"shard", "offset", "position", "dependsOn", "together", "togetherEvents", "deletions",
	NULL};

struct tr_rows {
	struct tr_lines *lines;
	struct tr_diagnostics *report;
	enum {
		ROWS_UNKNOWN,
		ROWS_JSON,
		ROWS_CSV,
		ROWS_ENDED
	} format;
	uint64_t line; /* the line at which the current row begins */
	char separator;
	uint32_t header_count;
	uint8_t columns[TR_SPLIT_MAX]; /* the enum tr_column of each header cell */
	/* A hash of the names that `columns` was filled for. Most JSON lines have the same names as
	 * the line before, and reuse the mapping. */
	uint64_t names_hash;
	uint32_t notice_count;
	uint64_t noticed[NOTICES_MAX]; /* hashes of the ignored names already reported */
	struct tr_split split;
	/* the deletion events in the current line, if the input is an export of the feed; or
	 * NULL */
	json_t *deletions;
	size_t deletions_taken;
};

struct tr_rows *tr_rows_new(struct tr_lines *lines, struct tr_diagnostics *report)
{
	struct tr_rows *rows = RT_MUST(calloc(1, sizeof(*rows)));
	rows->lines = lines;
	rows->report = report;
	return rows;
}

void tr_rows_free(struct tr_rows *rows)
{
	if (rows != NULL) {
		json_decref(rows->deletions);
	}
	free(rows);
}

/* ---- columns ---- */

/* Compares names, ignoring letter case and word separators, so that time_ms matches timeMs. */
static bool rows_is_name(struct rt_bytes given, const char *name)
{
	for (size_t i = 0; i < given.size; i++) {
		const uint8_t c = given.data[i];
		if (c != '_' && c != '-' && c != ' ' &&
			(*name == '\0' || (c | 0x20) != (*name++ | 0x20))) {
			return false;
		}
	}
	return *name == '\0';
}

static void rows_notice_column(struct tr_rows *rows, struct rt_bytes name)
{
	const uint64_t hash = rt_hash(name.data, name.size);
	if (name.size > 0 && rows->notice_count < NOTICES_MAX &&
		!rt_array_has_u64(rows->noticed, rows->notice_count, hash)) {
		char word[64];
		snprintf(word, sizeof(word), "%.*s", RT_BYTES_ARG(name));
		rows->noticed[rows->notice_count++] = hash;
		tr_diagnostics_notice(rows->report, rows->line, "ignoring the column %s%s",
			tr_found_of(name).text, rt_suggest_hint(word, column_names, "").text);
	}
}

static enum tr_column rows_column_of(struct tr_rows *rows, struct rt_bytes name, bool notices)
{
	for (size_t i = 0; column_names[i] != NULL; i++) {
		if (rows_is_name(name, column_names[i])) {
			return i < TR_COLUMNS    ? (enum tr_column)i
			       : i == TR_COLUMNS ? TR_COLUMN_TIME
						 : COLUMN_OTHER;
		}
	}
	if (notices) {
		rows_notice_column(rows, name);
	}
	return COLUMN_OTHER;
}

/* Fills rows->columns. Reports a problem and returns false if a column is missing or repeated. */
static bool rows_map(struct tr_rows *rows, const struct rt_bytes *names)
{
	uint32_t seen = 0;
	uint64_t hash = 1;
	for (uint32_t i = 0; i < rows->split.count; i++) {
		hash = hash * 31 + rt_hash(names[i].data, names[i].size);
	}
	if (hash == rows->names_hash) {
		return true;
	}
	rows->names_hash = 0;
	for (uint32_t i = 0; i < rows->split.count; i++) {
		const enum tr_column column = rows_column_of(rows, names[i], true);
		if (column != COLUMN_OTHER && (seen & 1u << column) != 0) {
			tr_diagnostics_problem(rows->report, rows->line, "%s: is given twice",
				column_names[column]);
			return false;
		}
		seen |= 1u << column;
		rows->columns[i] = (uint8_t)column;
	}
	for (uint32_t column = 0; column <= TR_COLUMN_TIME; column++) {
		if ((seen & 1u << column) == 0) {
			tr_diagnostics_problem(rows->report, rows->line,
				"%s: is missing; an event needs type, id, event, data, and timeMs "
				"or time",
				column_names[column]);
			return false;
		}
	}
	rows->names_hash = hash;
	return true;
}

/* ---- lines ---- */

/* Reports a problem and returns false unless the row is UTF-8 text of an acceptable size. */
static bool rows_is_text(struct tr_rows *rows)
{
	const struct tr_lines *lines = rows->lines;
	const char *wrong = NULL;
	if (lines->is_too_long) {
		wrong = rows->line == lines->number ? "is longer than 1 MiB"
						    : "expected a closing quote within 1 MiB";
	} else if (memchr(lines->text, 0, lines->size) != NULL) {
		wrong = "has a NUL byte, as binary files and UTF-16 without a byte order mark do; "
			"save "
			"the file as UTF-8";
	} else if (!pr_utf8_valid(rt_bytes_of(lines->text, lines->size))) {
		wrong = "is not UTF-8; save the file as UTF-8 (\"CSV UTF-8\" in Excel)";
	}
	if (wrong != NULL) {
		tr_diagnostics_problem(rows->report, rows->line, "%s", wrong);
	}
	return wrong == NULL;
}

/* Returns true if the input ends in the middle of a UTF-8 character. */
static bool rows_ends_in_character(const struct tr_lines *lines)
{
	const uint8_t *text = (const uint8_t *)lines->text;
	size_t at = lines->size;
	while (at > 0 && lines->size - at < 2 && (text[at - 1] & 0xc0) == 0x80) {
		at--;
	}
	return lines->is_unended && at > 0 && text[at - 1] >= 0xc2 &&
	       pr_utf8_length(rt_bytes_of(text + at - 1, lines->size - at + 1)) == 0;
}

static bool rows_leave_out(struct tr_rows *rows)
{
	tr_diagnostics_notice(rows->report, rows->line,
		"left out the last line, which is incomplete; import again when the file is "
		"complete");
	return false;
}

/* CSV may lack the last line end (RFC 4180, section 2), and then looks like a truncated file unless
 * a quote or a brace closes its last cell. */
static void rows_note_open_end(struct tr_rows *rows)
{
	const uint32_t last = rows->split.count - 1;
	if (rows->lines->is_unended &&
		(last + 1 < rows->header_count ||
			(!rows->split.quoted[last] &&
				!rt_bytes_has_prefix(rows->split.values[last], "{")))) {
		tr_diagnostics_notice(rows->report, rows->line,
			"has no line end; check that its last cell is not cut off");
	}
}

/* Reads the next non-blank line. Strips a byte order mark, as concatenated files have several. */
static bool rows_begin(struct tr_rows *rows)
{
	struct tr_lines *lines = rows->lines;
	do {
		lines->size = 0;
		if (!tr_lines_append(lines)) {
			return false;
		}
	} while (rt_text_trim(rt_bytes_of(lines->text, lines->size)).size == 0);
	if (strncmp(lines->text, "\xef\xbb\xbf", 3) == 0) {
		lines->size -= 3;
		memmove(lines->text, lines->text + 3, lines->size + 1);
	}
	rows->line = lines->number;
	return true;
}

static void rows_fill(const struct tr_rows *rows, struct tr_row *out)
{
	*out = (struct tr_row){.line = rows->line};
	for (uint32_t i = 0; i < TR_COLUMNS; i++) {
		out->cells[i] = rt_bytes_str("");
	}
	for (uint32_t i = 0; i < rows->split.count; i++) {
		if (rows->columns[i] != COLUMN_OTHER) {
			out->cells[rows->columns[i]] = rows->split.values[i];
		}
	}
}

/* ---- JSON ---- */

static bool rows_take_json(struct tr_rows *rows, struct tr_row *out)
{
	const struct tr_split *split = &rows->split;
	if (rows_ends_in_character(rows->lines)) {
		return rows_leave_out(rows);
	}
	if (!rows_is_text(rows)) {
		return false;
	}
	const char *expected = tr_split_json(rows->lines->text, &rows->split);
	if (expected != NULL && split->is_cut && rows->lines->is_unended) {
		return rows_leave_out(rows);
	}
	if (expected != NULL) {
		tr_diagnostics_problem(rows->report, rows->line, "not JSON: expected %s%s%s%s",
			expected, split->count > 0 ? ", after " : "",
			split->count > 0 ? tr_found_of(split->names[split->count - 1]).text : "",
			split->is_cut ? "; each event must be on one line, or in an array" : "");
		return false;
	}
	if (!rows_map(rows, split->names)) {
		return false;
	}
	for (uint32_t i = 0; i < split->count; i++) {
		if (rows->deletions == NULL && rt_bytes_is(split->names[i], "deletions")) {
			rows->deletions = json_loadb(
				rt_bytes_chars(split->values[i]), split->values[i].size, 0, NULL);
			rows->deletions_taken = 0;
		}
		if (rows->columns[i] == TR_COLUMN_ID && !split->quoted[i] &&
			strspn(rt_bytes_chars(split->values[i]), "-0123456789") <
				split->values[i].size) {
			tr_diagnostics_problem(rows->report, rows->line,
				"id: expected a string or a whole number, found %s",
				tr_found_of(split->values[i]).text);
			return false;
		}
	}
	rows_fill(rows, out);
	return true;
}

/* Reads the next event in the "deletions" member of a `troupe feed` line, as a row of its own. */
static bool rows_take_deletion(struct tr_rows *rows, struct tr_row *out)
{
	struct tr_lines *lines = rows->lines;
	while (rows->deletions_taken < json_array_size(rows->deletions)) {
		const size_t size =
			json_dumpb(json_array_get(rows->deletions, rows->deletions_taken++),
				lines->text, TR_LINES_TEXT_MAX, JSON_COMPACT | JSON_ENCODE_ANY);
		lines->is_too_long = size > TR_LINES_TEXT_MAX;
		lines->size = lines->is_too_long ? 0 : size;
		lines->text[lines->size] = '\0';
		if (rows_take_json(rows, out)) {
			return true;
		}
	}
	json_decref(rows->deletions);
	rows->deletions = NULL;
	return false;
}

/* ---- CSV ---- */

/* Returns how many of the split cells name a required column. */
static uint32_t rows_count_required(struct tr_rows *rows)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < rows->split.count; i++) {
		count += rows_column_of(rows, rows->split.values[i], false) <= TR_COLUMN_TIME;
	}
	return count;
}

/* Returns true for an empty row, a # comment, a repeated header, or psql's "(3 rows)". */
static bool rows_is_filler(struct tr_rows *rows)
{
	const struct tr_split *split = &rows->split;
	uint32_t filled = 0;
	for (uint32_t i = 0; i < split->count; i++) {
		filled += strspn(rt_bytes_chars(split->values[i]), ",;") < split->values[i].size;
		if (i < rows->header_count && rows->columns[i] == TR_COLUMN_DATA &&
			rows_is_name(split->values[i], "data")) {
			return rows_count_required(rows) > TR_COLUMN_TIME;
		}
	}
	const struct rt_bytes first = split->values[0];
	return filled == 0 ||
	       (split->count == 1 &&
		       (first.data[0] == '#' ||
			       (first.data[0] == '(' &&
				       (rt_bytes_has_suffix(first, " rows)") ||
					       rt_bytes_has_suffix(first, " row)")))));
}

/* Reports a problem and returns false if an export tool has silently altered a cell. Also empties
 * the cells that hold a database's notation for null. */
static bool rows_check_cells(struct tr_rows *rows)
{
	struct tr_split *split = &rows->split;
	for (uint32_t i = 0; i < split->count; i++) {
		const char *text = rt_bytes_chars(split->values[i]);
		const uint32_t column = rows->columns[i];
		const char *wrong = NULL;
		if (column == COLUMN_OTHER) {
			continue;
		}
		if (strcmp(text, "\\N") == 0 || ((column != TR_COLUMN_ID || !split->quoted[i]) &&
							strcasecmp(text, "null") == 0)) {
			split->values[i] = rt_bytes_str("");
		} else if (rows->separator == '\t' && !split->quoted[i] &&
			   strstr(text, "\\\\") != NULL) {
			wrong = "may have its backslashes doubled, as in the text format of COPY; "
				"export "
				"as CSV";
		} else if (column == TR_COLUMN_ID && isdigit((unsigned char)text[0]) &&
			   strncmp(text + strspn(text, "0123456789.,"), "E+", 2) == 0) {
			wrong = "was rounded by a spreadsheet; format the column as text";
		} else if (column == TR_COLUMN_ID && !split->quoted[i] &&
			   (text[0] == '\'' || strncmp(text, "=\"", 2) == 0 ||
				   strncmp(text, "\u201c", 3) == 0)) {
			wrong = "begins with a quote that CSV does not have; remove it, or put the "
				"cell "
				"in double quotes";
		}
		if (wrong != NULL) {
			tr_diagnostics_problem(rows->report, rows->line, "%s: %s %s",
				column_names[column], tr_found_of(split->values[i]).text, wrong);
			return false;
		}
	}
	return true;
}

static bool rows_take_csv(struct tr_rows *rows, struct tr_row *out)
{
	struct tr_lines *lines = rows->lines;
	struct tr_split *split = &rows->split;
	bool is_open = tr_split_is_open(lines->text, rows->separator, false);
	for (size_t from = lines->size; is_open && !lines->is_too_long && tr_lines_append(lines);
		from = lines->size) {
		is_open = tr_split_is_open(lines->text + from, rows->separator, true);
	}
	/* While the file is being written, a truncated last row may look complete. */
	if ((lines->is_unended || is_open) && !lines->is_too_long && tr_lines_may_grow(lines)) {
		return rows_leave_out(rows);
	}
	/* Only a row of one line counts as truncated. Otherwise a stray opening quote would make
	 * all later rows look like one incomplete row. */
	const bool may_be_cut = lines->is_unended && lines->number == rows->line;
	if (may_be_cut && is_open) {
		return rows_leave_out(rows);
	}
	if (!rows_is_text(rows)) {
		return false;
	}
	const char *expected = tr_split_csv(lines->text, rows->separator, split);
	if (expected == NULL && rows_is_filler(rows)) {
		return false;
	}
	while (expected == NULL && split->count > rows->header_count &&
		split->values[split->count - 1].size == 0) {
		split->count--;
	}
	if (may_be_cut && expected == NULL && split->count < rows->header_count) {
		return rows_leave_out(rows);
	}
	if (expected != NULL) {
		tr_diagnostics_problem(rows->report, rows->line, "cell %u: expected %s",
			split->count + 1, expected);
		return false;
	}
	if (split->count > rows->header_count) {
		tr_diagnostics_problem(rows->report, rows->line,
			"has %u cells, but the header has %u; put double quotes around a cell with "
			"'%c'",
			split->count, rows->header_count, rows->separator);
		return false;
	}
	rows_note_open_end(rows);
	const bool good = rows_check_cells(rows);
	rows_fill(rows, out);
	return good;
}

/* ---- the format ---- */

/* Returns true if the current line looks like a CSV header, and then sets rows->format: to
 * ROWS_CSV, or to ROWS_ENDED if the header's columns are invalid. */
static bool rows_take_header(struct tr_rows *rows)
{
	bool found = false;
	for (const char *at = ",;\t|"; !found && *at != '\0'; at++) {
		char *copy = RT_MUST(strdup(rows->lines->text));
		found = tr_split_csv(copy, *at, &rows->split) == NULL &&
			rows_count_required(rows) >= 3;
		if (found) {
			rows->separator = *at;
			rows->header_count = rows->split.count;
			rows->format = rows_map(rows, rows->split.values) ? ROWS_CSV : ROWS_ENDED;
		}
		free(copy);
	}
	return found;
}

/* Detects the format, by reading up to the CSV header or the first line of JSON. */
static void rows_find_format(struct tr_rows *rows)
{
	struct tr_found first = {""};
	uint64_t first_line = 0;
	rows->format = ROWS_ENDED;
	for (uint32_t i = 0; i < TITLE_LINES && rows_begin(rows); i++) {
		const struct rt_bytes text =
			rt_text_trim(rt_bytes_of(rows->lines->text, rows->lines->size));
		if (i == 0 && text.data[0] == '{') {
			rows->format = ROWS_JSON;
			return;
		}
		if ((memchr(text.data, 0, text.size) != NULL && !rows_is_text(rows)) ||
			rows_take_header(rows)) {
			return;
		}
		first = i == 0 ? tr_found_of(text) : first;
		first_line = i == 0 ? rows->line : first_line;
	}
	if (first_line != 0) {
		tr_diagnostics_problem(rows->report, first_line,
			"expected a JSON object on each line, a JSON array of objects, or a CSV "
			"header with type, id, event, data, and timeMs or time; found %s",
			first.text);
	}
}

bool tr_rows_next(struct tr_rows *rows, struct tr_row *out)
{
	if (rows->deletions != NULL && rows_take_deletion(rows, out)) {
		return true;
	}
	if (rows->format == ROWS_UNKNOWN) {
		rows_find_format(rows);
		if (rows->format == ROWS_JSON && rows_take_json(rows, out)) {
			return true;
		}
	}
	while (rows->format != ROWS_ENDED && rows_begin(rows)) {
		if ((rows->format == ROWS_JSON ? rows_take_json : rows_take_csv)(rows, out)) {
			return true;
		}
	}
	return false;
}
