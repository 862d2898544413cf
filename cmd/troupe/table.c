/* table.c - lays out rows in columns, for a terminal or for a pipe. */
#include "cmd/troupe/table.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/format.h"
#include "runtime/base/array.h"

#define GAP            2u
/* Long text is cut below this width only after all TR_COLUMN_SPARE columns are left out. */
#define READABLE_WIDTH 24u
#define LEAST_WIDTH    8u
/* a key column is cut below this width only after all other columns are left out */
#define KEY_WIDTH      40u

struct tr_cell {
	struct pr_buffer text, below;
	enum tr_style style;
};

/* The width of each column in one page; 0 if the column is left out. */
struct layout {
	size_t widths[TR_COLUMNS_MAX], count;
};

/* ---- cells ---- */

struct pr_buffer *tr_table_cell(struct tr_table *table, const char *format, ...)
{
	va_list args;
	RT_ARRAY_GROW(table->cells, table->capacity, table->count + 1);
	struct tr_cell *cell = &table->cells[table->count++];
	*cell = (struct tr_cell){0};
	va_start(args, format);
	pr_buffer_vprintf(&cell->text, format, args);
	va_end(args);
	return &cell->text;
}

struct pr_buffer *tr_table_text(struct tr_table *table, const char *text)
{
	return tr_table_cell(table, "%s", text);
}

void tr_table_count(struct tr_table *table, uint64_t count)
{
	tr_table_text(table, tr_format_integer(count).text);
}

void tr_table_style(struct tr_table *table, enum tr_style style)
{
	table->cells[table->count - 1].style = style;
}

struct pr_buffer *tr_table_below(struct tr_table *table)
{
	return &table->cells[table->count - 1].below;
}

enum tr_style tr_table_state_style(const char *state)
{
	static const char *const words[] = {[TR_PLAIN] = "|waiting|sending|queued|",
		[TR_DIM] = "|left|used|revoked|skipped|cancelled|",
		[TR_RED] = ("|stopped|halted|stuck|dead|unreachable|failed|failing|refused|parked|"
			    "no worker|no node|no space|sick|damaged|expired|another history|"),
		[TR_GREEN] = "|running|up|valid|done|"};
	char word[32];
	snprintf(word, sizeof(word), "|%s|", state);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		if (words[i] != NULL && strstr(words[i], word) != NULL) {
			return (enum tr_style)i;
		}
	}
	return TR_YELLOW;
}

static struct rt_bytes cell_text(const struct tr_cell *cell)
{
	return rt_bytes_of(cell->text.data, cell->text.size);
}

/* Escapes a cell's text. In a terminal, also colours a cell that holds a state, and shows the state
 * "another history" as "history mismatch". */
static void cell_prepare(struct tr_cell *cell, unsigned flags)
{
	struct pr_buffer text = {0};
	if ((flags & TR_COLUMN_STATE) != 0 && tr_terminal_columns() > 0) {
		char state[32];
		snprintf(state, sizeof(state), "%.*s", RT_BYTES_ARG(cell_text(cell)));
		cell->style = tr_table_state_style(state);
		if (strcmp(state, "another history") == 0) {
			cell->text.size = 0;
			pr_buffer_str(&cell->text, "history mismatch");
		}
	}
	tr_escape_add(&text, cell_text(cell));
	pr_buffer_clear(&cell->text);
	cell->text = text;
}

/* ---- text ---- */

static void table_add_styled(struct pr_buffer *out, struct rt_bytes text, enum tr_style style)
{
	pr_buffer_str(out, style != TR_PLAIN ? tr_terminal_style(style) : "");
	pr_buffer_add(out, rt_bytes_chars(text), text.size);
	pr_buffer_str(out, style != TR_PLAIN ? tr_terminal_style(TR_PLAIN) : "");
}

/* Appends text of which `first` columns fit the current line, and the rest on lines that begin with
 * `indent` blanks and hold `next` columns. Breaks after a blank or a comma if there is one. */
static void table_add_wrapped(struct pr_buffer *out, struct rt_bytes text, size_t first,
	size_t indent, size_t next, enum tr_style style)
{
	for (size_t room = first; text.size > 0; room = next) {
		const size_t most = tr_terminal_fit(text, room > 2 ? room : 2, NULL);
		size_t size = most;
		while (most < text.size && size > most / 3 && text.data[size] != ' ' &&
			(text.data[size - 1] != ',' || text.data[size] != '"')) {
			size--;
		}
		size = size > most / 3 ? size : most;
		table_add_styled(out, rt_bytes_of(text.data, size), style);
		size += size < text.size && text.data[size] == ' ';
		text = rt_bytes_of(text.data + size, text.size - size);
		if (text.size > 0) {
			pr_buffer_printf(out, "\n%*s", (int)indent, "");
		}
	}
}

void tr_table_add_lines(struct pr_buffer *out, const struct pr_buffer *lines, enum tr_style style)
{
	const size_t columns = tr_terminal_columns();
	if (columns == 0) {
		pr_buffer_add(out, lines->data, lines->size);
		return;
	}
	for (size_t at = 0; at < lines->size;) {
		const char *line = lines->data + at, *end = memchr(line, '\n', lines->size - at);
		const size_t size = end != NULL ? (size_t)(end - line) : lines->size - at;
		/* Indent the wrapped lines to the line's first word, or to the value after a short
		 * label. */
		size_t indent = GAP;
		for (size_t i = GAP; i < size && i < columns / 4; i++) {
			indent = line[i] != ' ' && line[i - 1] == ' ' && line[i - 2] == ' '
					 ? i
					 : indent;
		}
		table_add_wrapped(
			out, rt_bytes_of(line, size), columns, indent, columns - indent, style);
		pr_buffer_str(out, "\n");
		at += size + 1;
	}
}

static size_t table_width_of(struct rt_bytes text)
{
	size_t width = 0;
	(void)tr_terminal_fit(text, SIZE_MAX, &width);
	return width;
}

/* ---- the layout ---- */

static struct rt_bytes column_head(const struct tr_column *column)
{
	const char *old = column->width > 0 ? strchr(column->head, '|') : NULL;
	return old == NULL                 ? rt_bytes_str(column->head)
	       : tr_terminal_columns() > 0 ? rt_bytes_of(column->head, (size_t)(old - column->head))
					   : rt_bytes_str(old + 1);
}

static bool layout_fits(const struct layout *layout)
{
	size_t total = 0;
	for (size_t i = 0; i < layout->count; i++) {
		total += layout->widths[i] > 0 ? layout->widths[i] + GAP : 0;
	}
	return total <= tr_terminal_columns() + GAP;
}

/* The order in which columns are narrowed. */
enum rank {
	RANK_ELASTIC,
	RANK_PLAIN,
	RANK_KEY
};

static enum rank column_rank(const struct tr_column *columns, size_t i)
{
	if (i == 0 || (columns[i].flags & TR_COLUMN_KEY) != 0) {
		return RANK_KEY;
	}
	return (columns[i].flags & (TR_COLUMN_CUT | TR_COLUMN_WRAP)) != 0 ? RANK_ELASTIC
									  : RANK_PLAIN;
}

/* Narrows the widest text columns of this rank or a lower one, until the table fits or they have
 * the width `least`. */
static void layout_narrow(
	struct layout *layout, const struct tr_column *columns, enum rank rank, size_t least)
{
	for (size_t i = 0; i < layout->count; i++) {
		if (layout->widths[i] > tr_terminal_columns()) {
			layout->widths[i] = tr_terminal_columns();
		}
	}
	while (!layout_fits(layout)) {
		size_t *widest = &least;
		for (size_t i = 0; i < layout->count; i++) {
			if ((columns[i].flags & TR_COLUMN_RIGHT) == 0 &&
				layout->widths[i] > *widest && column_rank(columns, i) <= rank) {
				widest = &layout->widths[i];
			}
		}
		if (widest == &least) {
			return;
		}
		--*widest;
	}
}

/* Narrows or omits columns until the table fits the terminal, starting with what loses the least. A
 * trial copy of the layout, `tried`, decides which columns to omit; the remaining columns then
 * share the width. */
static void layout_fit(struct layout *layout, struct tr_table *table)
{
	struct layout tried = *layout;
	layout_narrow(&tried, table->columns, RANK_ELASTIC, READABLE_WIDTH);
	for (size_t i = layout->count; i-- > 0 && !layout_fits(&tried);) {
		if ((table->columns[i].flags & TR_COLUMN_SPARE) != 0) {
			tried.widths[i] = layout->widths[i] = 0;
		}
	}
	layout_narrow(&tried, table->columns, RANK_PLAIN, LEAST_WIDTH);
	layout_narrow(&tried, table->columns, RANK_KEY, KEY_WIDTH);
	for (size_t i = layout->count; i-- > 0 && !layout_fits(&tried);) {
		if (column_rank(table->columns, i) != RANK_KEY && layout->widths[i] > 0) {
			tried.widths[i] = layout->widths[i] = 0;
			table->cut = true;
		}
	}
	layout_narrow(layout, table->columns, RANK_ELASTIC, READABLE_WIDTH / 2);
	layout_narrow(layout, table->columns, RANK_PLAIN, LEAST_WIDTH);
	layout_narrow(layout, table->columns, RANK_KEY, LEAST_WIDTH);
	for (size_t i = layout->count; i-- > 1 && !layout_fits(layout);) {
		layout->widths[i] = 0;
		table->cut = true;
	}
}

/* Prepares the cells, and measures the columns. */
static struct layout layout_of(struct tr_table *table)
{
	const bool terminal = tr_terminal_columns() > 0;
	struct layout layout = {0};
	while (table->columns[layout.count].head != NULL) {
		layout.count++;
	}
	for (size_t i = 0; i < layout.count; i++) {
		const struct tr_column *column = &table->columns[i];
		const size_t head = table_width_of(column_head(column));
		const size_t least = terminal || head > column->width ? head : column->width;
		size_t width = table->widths[i] > least ? table->widths[i] : least;
		for (size_t k = i; k < table->count; k += layout.count) {
			cell_prepare(&table->cells[k], column->flags);
			const size_t own = table_width_of(cell_text(&table->cells[k]));
			if (own > width && (terminal || (column->flags & TR_COLUMN_FIXED) == 0)) {
				width = own;
			}
		}
		const unsigned absent = TR_COLUMN_HIDDEN | (terminal ? TR_COLUMN_PIPE : 0);
		layout.widths[i] = table->widths[i] = (column->flags & absent) != 0 ? 0 : width;
	}
	if (terminal) {
		layout_fit(&layout, table);
	}
	return layout;
}

/* ---- rows ---- */

/* Appends a row, or the column headings if `cells` is NULL. */
static void table_add_row(struct tr_table *table, const struct layout *layout,
	const struct tr_cell *cells, struct pr_buffer *out)
{
	const bool terminal = tr_terminal_columns() > 0;
	size_t blanks = 0, start = 0; /* unwritten padding, and where the column begins */
	for (size_t i = 0; i < layout->count; i++) {
		const unsigned flags = table->columns[i].flags;
		const size_t width = layout->widths[i];
		if (width == 0) {
			continue;
		}
		struct rt_bytes text =
			cells != NULL ? cell_text(&cells[i]) : column_head(&table->columns[i]);
		const enum tr_style style = cells != NULL ? cells[i].style : TR_BOLD;
		size_t used = table_width_of(text);
		const bool wraps = terminal && (flags & TR_COLUMN_WRAP) != 0;
		const bool cut = terminal && !wraps && used > width;
		if (cut) {
			text.size = tr_terminal_fit(text, width - 1, &used);
			used++;
			table->cut = true;
		}
		const size_t padding = width > used ? width - used : 0;
		blanks += start == 0 ? 0 : GAP - (!terminal && (flags & TR_COLUMN_TIGHT) != 0);
		blanks += (flags & TR_COLUMN_RIGHT) != 0 ? padding : 0;
		if (!terminal || text.size > 0) {
			pr_buffer_printf(out, "%*s", (int)blanks, "");
			blanks = 0;
		}
		table_add_wrapped(out, text, wraps ? width : SIZE_MAX, start, width, style);
		pr_buffer_str(out, cut ? "…" : "");
		blanks += (flags & TR_COLUMN_RIGHT) != 0 ? 0 : padding;
		start += width + GAP;
	}
	pr_buffer_str(out, "\n");
}

/* Returns true if the output goes to a terminal, and this page's rows would not line up with the
 * column headings that were printed last. */
static bool table_has_shifted(const struct tr_table *table, const struct layout *layout)
{
	for (size_t i = 0; i < layout->count && table->count > 0; i++) {
		const bool matters =
			i + 1 < layout->count || (table->columns[i].flags & TR_COLUMN_RIGHT) != 0;
		if (matters && layout->widths[i] != table->head_widths[i]) {
			return tr_terminal_columns() > 0;
		}
	}
	return false;
}

static void table_add_page(struct tr_table *table, struct pr_buffer *out)
{
	const struct layout layout = layout_of(table);
	if (table->noun != NULL && (!table->headed || table_has_shifted(table, &layout))) {
		memcpy(table->head_widths, layout.widths, sizeof(layout.widths));
		table_add_row(table, &layout, NULL, out);
	}
	table->headed = true;
	for (size_t i = 0; layout.count > 0 && i + layout.count <= table->count;
		i += layout.count) {
		table_add_row(table, &layout, &table->cells[i], out);
		tr_table_add_lines(out, &table->cells[i + layout.count - 1].below, TR_DIM);
	}
	for (size_t i = 0; i < table->count; i++) {
		pr_buffer_clear(&table->cells[i].text);
		pr_buffer_clear(&table->cells[i].below);
	}
	free(table->cells);
	table->cells = NULL;
	table->count = table->capacity = 0;
}

bool tr_table_flush(struct tr_table *table)
{
	struct pr_buffer out = {.limit = SIZE_MAX / 4};
	if (table->count > 0) {
		table_add_page(table, &out);
	}
	return tr_print_text(&out);
}

void tr_table_end(struct tr_table *table, struct pr_buffer *out)
{
	if (table->count == 0 && !table->headed && tr_terminal_columns() > 0) {
		pr_buffer_printf(out, "No %s found.\n", table->noun);
		return;
	}
	table_add_page(table, out);
	if (table->cut) {
		table_add_styled(out, rt_bytes_str("Cut to fit; --json shows all."), TR_DIM);
		pr_buffer_str(out, "\n");
	}
}

void tr_table_print(struct tr_table *table)
{
	struct pr_buffer out = {0};
	(void)tr_table_flush(table);
	tr_table_end(table, &out);
	(void)tr_print_text(&out);
}
