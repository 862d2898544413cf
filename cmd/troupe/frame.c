/* frame.c - builds the escape sequences that redraw a terminal screen. */
#include "cmd/troupe/frame.h"

#include <string.h>

#include "cmd/troupe/terminal.h"

#define HOME        "\033[H"
#define TO_LINE_END "\033[K"
#define TO_THE_END  "\033[J"

/* Returns the size of the beginning of `line` that fits into one row, and sets *out_width to its
 * width. The filter of terminal.h leaves only escape sequences of styles, which end in 'm'. */
static size_t frame_fit_row(struct rt_bytes line, size_t columns, size_t *out_width)
{
	const uint8_t *at = line.data, *const end = at + line.size;
	for (*out_width = 0; at < end;) {
		const uint8_t *style = memchr(at, '\033', (size_t)(end - at));
		size_t width = 0;
		at += tr_terminal_fit(rt_bytes_of(at, (size_t)((style != NULL ? style : end) - at)),
			columns - *out_width, &width);
		*out_width += width;
		if (at != style) {
			break;
		}
		while (at < end && *at++ != 'm') {
		}
	}
	return (size_t)(at - line.data);
}

/* Wraps the text, and appends its first `most` rows. Returns the number of all its rows. */
static size_t frame_add_rows(
	const struct pr_buffer *text, size_t columns, size_t most, struct pr_buffer *out)
{
	size_t rows = 0;
	for (size_t at = 0; at < text->size; at++) {
		const char *newline = memchr(text->data + at, '\n', text->size - at);
		const size_t end = newline != NULL ? (size_t)(newline - text->data) : text->size;
		do {
			size_t width;
			const size_t size = frame_fit_row(
				rt_bytes_of(text->data + at, end - at), columns, &width);
			if (rows++ < most) {
				pr_buffer_add(out, text->data + at, size);
				/* After a full row the cursor stays on the last character, which
				 * TO_LINE_END would erase. */
				pr_buffer_str(out, width < columns ? TO_LINE_END "\r\n" : "\r\n");
			}
			at += size;
		} while (at < end);
	}
	return rows;
}

void tr_frame_add(const struct pr_buffer *content, const struct pr_buffer *error, size_t rows,
	size_t columns, struct pr_buffer *out)
{
	/* Lines reserved below the content: the error, "N more lines", and the cursor's line. */
	size_t below = frame_add_rows(error, columns, 0, out) + 2;
	size_t capacity = rows > below ? rows - below : 1;
	pr_buffer_str(out, HOME);
	size_t lines = frame_add_rows(content, columns, capacity, out);
	if (lines > capacity) {
		pr_buffer_printf(out, "... %zu more lines" TO_LINE_END "\r\n", lines - capacity);
	}
	(void)frame_add_rows(error, columns, SIZE_MAX, out);
	pr_buffer_str(out, TO_THE_END);
}
