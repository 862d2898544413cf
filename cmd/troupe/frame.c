/* frame.c - builds the escape sequences that redraw a terminal screen. */
#include "cmd/troupe/frame.h"

#include <string.h>

#define HOME        "\033[H"
#define TO_LINE_END "\033[K"
#define TO_THE_END  "\033[J"

static size_t count_lines(const struct pr_buffer *text)
{
	size_t count = 0;
	for (size_t i = 0; i < text->size; i++) {
		count += text->data[i] == '\n' ? 1 : 0;
	}
	return count;
}

static void add_lines(const struct pr_buffer *text, size_t most, struct pr_buffer *out)
{
	for (size_t at = 0; at < text->size && most > 0; most--) {
		const char *line = text->data + at;
		const char *end = memchr(line, '\n', text->size - at);
		size_t size = end != NULL ? (size_t)(end - line) : text->size - at;
		pr_buffer_add(out, line, size);
		pr_buffer_str(out, TO_LINE_END "\r\n");
		at += size + 1;
	}
}

void tr_frame_add(const struct pr_buffer *content, const struct pr_buffer *error, size_t rows,
	struct pr_buffer *out)
{
	/* Lines reserved below the content: the error, "N more lines", and the cursor's line. */
	size_t below = count_lines(error) + 2;
	size_t capacity = rows > below ? rows - below : 1;
	size_t lines = count_lines(content);
	pr_buffer_str(out, HOME);
	add_lines(content, capacity, out);
	if (lines > capacity) {
		pr_buffer_printf(out, "... %zu more lines" TO_LINE_END "\r\n", lines - capacity);
	}
	add_lines(error, count_lines(error), out);
	pr_buffer_str(out, TO_THE_END);
}
