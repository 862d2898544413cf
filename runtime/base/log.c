/* log.c - formats and escapes log lines. */
#include "runtime/base/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "runtime/base/bytes.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"
#include "runtime/base/printable.h"

#define TEXT_MAX   1000u
#define LINE_BYTES (TEXT_MAX * 4 + 160) /* every byte may become \xNN */

static const char *const level_names[] = {"debug", "info", "warn", "error", "off"};
static _Atomic int least = RT_LOG_INFO;
static void (*line_sink)(void *arg, const char *line);
static void *line_sink_arg;

void rt_log_set_level(enum rt_log_level level)
{
	atomic_store_explicit(&least, (int)level, memory_order_relaxed);
}

bool rt_log_level_parse(const char *name, enum rt_log_level *out)
{
	for (unsigned i = 0; i < sizeof(level_names) / sizeof(level_names[0]); i++) {
		if (strcmp(name, level_names[i]) == 0) {
			*out = (enum rt_log_level)i;
			return true;
		}
	}
	return false;
}

void rt_log_set_sink(void (*sink)(void *arg, const char *line), void *arg)
{
	line_sink = sink;
	line_sink_arg = arg;
}

/* Returns the size of the UTF-8 character at s, or 0 if it is malformed or not printable. */
static size_t utf8_length(const unsigned char *s)
{
	size_t n = s[0] < 0x80                   ? 1
		   : s[0] >= 0xc2 && s[0] < 0xe0 ? 2
		   : (s[0] & 0xf0) == 0xe0       ? 3
						 : 4;
	if (n == 4 && (s[0] < 0xf0 || s[0] > 0xf4)) {
		return 0;
	}
	uint32_t code = n == 1 ? s[0] : s[0] & (0x7fu >> n);
	for (size_t i = 1; i < n; i++) {
		if ((s[i] & 0xc0) != 0x80) {
			return 0;
		}
		code = code << 6 | (s[i] & 0x3fu);
	}
	bool overlong = (s[0] == 0xe0 && s[1] < 0xa0) || (s[0] == 0xf0 && s[1] < 0x90);
	bool outside = (s[0] == 0xed && s[1] > 0x9f) || (s[0] == 0xf4 && s[1] > 0x8f);
	return overlong || outside || !rt_is_printable(code) ? 0 : n;
}

static char *put_escaped(char *out, const char *text)
{
	const unsigned char *s = (const unsigned char *)text;
	while (*s != '\0') {
		size_t n = utf8_length(s);
		if (*s == '"' || *s == '\\') {
			*out++ = '\\';
			*out++ = (char)*s++;
		} else if (*s == '\n') {
			*out++ = '\\';
			*out++ = 'n';
			s++;
		} else if (n == 0) {
			*out++ = '\\';
			*out++ = 'x';
			out = rt_put_hex(out, rt_bytes_of(s++, 1));
		} else {
			memcpy(out, s, n);
			out += n;
			s += n;
		}
	}
	return out;
}

void rt_log(enum rt_log_level level, const char *module, const char *fmt, ...)
{
	if ((int)level < atomic_load_explicit(&least, memory_order_relaxed) ||
		(unsigned)level >= RT_LOG_OFF) {
		return;
	}
	char text[TEXT_MAX + 1];
	va_list args;
	va_start(args, fmt);
	int length = vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	if (length < 0) {
		return;
	}
	if ((size_t)length > TEXT_MAX) {
		memcpy(text + TEXT_MAX - 3, "...", 4);
	}
	char line[LINE_BYTES], instant[RT_INSTANT_CHARS];
	rt_instant_print(rt_clock_wall_ms(), instant);
	char *at = line + snprintf(line, sizeof(line), "ts=%s level=%s module=%.32s msg=\"",
				  instant, level_names[level], module);
	at = put_escaped(at, text);
	memcpy(at, "\"\n", 3);
	if (line_sink != NULL) {
		line_sink(line_sink_arg, line);
		return;
	}
	/* Standard error is unbuffered and locked, so one fwrite writes the line in one piece. */
	(void)fwrite(line, 1, (size_t)(at + 2 - line), stderr);
}
