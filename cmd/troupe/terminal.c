/* terminal.c - the stream filter that escapes control characters on stdout and stderr. */
#include "cmd/troupe/terminal.h"

#include <locale.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "cmd/troupe/access/escape.h"
#include "runtime/base/assert.h"

/* The byte in a text that selects the style TR_PLAIN. The following byte values select the other
 * styles. */
#define STYLE_BYTE      0xf8u
#define DEFAULT_COLUMNS 100u
#define LEAST_COLUMNS   20u

struct filter {
	FILE *to;
	struct pr_buffer out;
	uint8_t character[4]; /* an incomplete UTF-8 character, which may span two writes */
	size_t size;
	bool in_string, after_backslash; /* parser state, in case the line is JSON */
};

static FILE *raw_stdout, *raw_stderr; /* the original streams; NULL until tr_terminal_filter */
static bool is_terminal, is_smart, has_colour; /* about standard output */
static bool is_dumb;
static atomic_size_t progress_size; /* bytes of the last progress line */
static locale_t utf8;               /* a UTF-8 locale for wcwidth, or 0 */

static void filter_end_character(struct filter *filter)
{
	tr_escape_add(&filter->out, rt_bytes_of(filter->character, filter->size));
	filter->size = 0;
}

static void filter_add_high_byte(struct filter *filter, uint8_t byte)
{
	if (byte >= 0xc0) {
		filter_end_character(filter);
	}
	filter->character[filter->size++] = byte;
	const uint8_t first = filter->character[0];
	if (filter->size == (first < 0xc0 ? 1u : first < 0xe0 ? 2u : first < 0xf0 ? 3u : 4u)) {
		filter_end_character(filter);
	}
}

/* Outside a JSON string, a tab or a carriage return becomes a space, because an escape there would
 * make the JSON invalid. */
static void filter_add_control(struct filter *filter, uint8_t byte)
{
	if (byte == '\n') {
		pr_buffer_str(&filter->out, "\n");
		filter->in_string = false;
	} else if ((byte == '\t' || byte == '\r') && !filter->in_string) {
		pr_buffer_str(&filter->out, " ");
	} else {
		tr_escape_add(&filter->out, rt_bytes_of(&byte, 1));
	}
}

/* Copies the printable ASCII at the start of `data`, and returns its length. */
static size_t filter_add_ascii(struct filter *filter, const char *data, size_t size)
{
	size_t count = 0;
	for (; count < size && (uint8_t)data[count] >= 0x20 && (uint8_t)data[count] < 0x7f;
		count++) {
		if (data[count] == '"' && !filter->after_backslash) {
			filter->in_string = !filter->in_string;
		}
		filter->after_backslash = data[count] == '\\' && !filter->after_backslash;
	}
	pr_buffer_add(&filter->out, data, count);
	return count;
}

/* Escapes and writes the data. Returns 0 on failure, as fopencookie(3) requires. */
static ssize_t filter_write(void *arg, const char *data, size_t size)
{
	struct filter *filter = arg;
	for (size_t at = 0; at < size;) {
		const uint8_t byte = (uint8_t)data[at];
		if (byte >= STYLE_BYTE && byte <= STYLE_BYTE + TR_YELLOW && has_colour &&
			filter->to != raw_stderr) {
			static const unsigned codes[] = {0, 1, 2, 31, 32, 33};
			filter_end_character(filter);
			pr_buffer_printf(&filter->out, "\033[%um", codes[byte - STYLE_BYTE]);
		} else if (byte >= 0x80) {
			filter_add_high_byte(filter, byte);
		} else {
			filter_end_character(filter);
			if (byte >= 0x20 && byte < 0x7f) {
				at += filter_add_ascii(filter, data + at, size - at);
				continue;
			}
			filter_add_control(filter, byte);
		}
		filter->after_backslash = false;
		at++;
	}
	const size_t count = filter->out.size;
	filter->out.size = 0;
	const bool written = count == 0 || fwrite(filter->out.data, 1, count, filter->to) == count;
	return written && !filter->out.failed ? (ssize_t)size : 0;
}

static int filter_close(void *arg)
{
	struct filter *filter = arg;
	pr_buffer_clear(&filter->out);
	free(filter);
	return 0;
}

FILE *tr_terminal_open(FILE *to)
{
	struct filter *filter = RT_MUST(calloc(1, sizeof(*filter)));
	filter->to = to;
	return RT_MUST(fopencookie(filter, "w",
		(cookie_io_functions_t){.write = filter_write, .close = filter_close}));
}

/* The filtering streams take over the buffering, and the original streams become unbuffered. The
 * GNU C library documents that stdout and stderr may be assigned to. */
void tr_terminal_filter(void)
{
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): no thread has started */
	const char *term = getenv("TERM"), *no_colour = getenv("NO_COLOR");
	is_terminal = isatty(STDOUT_FILENO) == 1;
	is_dumb = term != NULL && strcmp(term, "dumb") == 0;
	is_smart = is_terminal && !is_dumb;
	has_colour = is_smart && (no_colour == NULL || no_colour[0] == '\0');
	utf8 = is_terminal ? newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0) : (locale_t)0;
	raw_stdout = stdout;
	raw_stderr = stderr;
	(void)setvbuf(raw_stdout, NULL, _IONBF, 0);
	stdout = tr_terminal_open(raw_stdout);
	stderr = tr_terminal_open(raw_stderr);
	(void)setvbuf(stdout, NULL, is_terminal ? _IOLBF : _IOFBF, BUFSIZ);
	(void)setvbuf(stderr, NULL, _IONBF, 0);
}

size_t tr_terminal_columns(void)
{
	struct winsize size = {0};
	if (!is_terminal) {
		return 0;
	}
	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) {
		return DEFAULT_COLUMNS;
	}
	return size.ws_col > LEAST_COLUMNS ? size.ws_col : LEAST_COLUMNS;
}

size_t tr_terminal_fit(struct rt_bytes text, size_t columns, size_t *out_width)
{
	const locale_t before = uselocale(utf8);
	size_t at = 0, width = 0;
	while (at < text.size) {
		uint32_t code = '?';
		const size_t size =
			tr_escape_decode(rt_bytes_of(text.data + at, text.size - at), &code);
		const int known = utf8 != (locale_t)0 ? wcwidth((wchar_t)code) : 1;
		const size_t own = text.data[at] >= STYLE_BYTE ? 0 : known < 0 ? 1 : (size_t)known;
		if (width + own > columns) {
			break;
		}
		width += own;
		at += size > 0 ? size : 1;
	}
	(void)uselocale(before);
	if (out_width != NULL) {
		*out_width = width;
	}
	return at;
}

const char *tr_terminal_style(enum tr_style style)
{
	static const char *const bytes[] = {"\xf8", "\xf9", "\xfa", "\xfb", "\xfc", "\xfd"};
	return has_colour ? bytes[style] : "";
}

bool tr_terminal_is_smart(void)
{
	return is_smart;
}

bool tr_terminal_control(FILE *stream, struct rt_bytes sequences)
{
	FILE *raw = raw_stdout == NULL ? stream : stream == stdout ? raw_stdout : raw_stderr;
	return fflush(stream) == 0 &&
	       fwrite(sequences.data, 1, sequences.size, raw) == sequences.size && fflush(raw) == 0;
}

void tr_terminal_progress(const char *format, ...)
{
	struct pr_buffer line = {0};
	va_list args;
	va_start(args, format);
	pr_buffer_str(&line, "\r");
	tr_escape_vprintf(&line, format, args);
	va_end(args);
	/* A dumb terminal cannot erase, so spaces cover the rest of the previous line. */
	const size_t previous = atomic_exchange(&progress_size, line.size);
	pr_buffer_printf(&line, "%*s",
		is_dumb && previous > line.size ? (int)(previous - line.size) : 0,
		is_dumb ? "" : "\033[K");
	(void)tr_terminal_control(stderr, rt_bytes_of(line.data, line.size));
	pr_buffer_clear(&line);
}

void tr_terminal_clear_progress(void)
{
	tr_terminal_progress("%s", "");
	if (is_dumb) {
		(void)tr_terminal_control(stderr, rt_bytes_str("\r"));
	}
}

void tr_terminal_error(const char *format, ...)
{
	struct pr_buffer line = {0};
	va_list args;
	va_start(args, format);
	tr_escape_vprintf(&line, format, args);
	va_end(args);
	(void)fprintf(stderr, "troupe: %.*s\n", RT_BYTES_ARG(rt_bytes_of(line.data, line.size)));
	pr_buffer_clear(&line);
}
