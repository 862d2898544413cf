/* text.c - Unicode whitespace, byte order marks, truncation of UTF-8, and UTF-16. */
#include "runtime/base/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#define DOS_END 0x1a
#define BOM     "\xef\xbb\xbf" /* U+FEFF */

struct rt_bytes rt_text_strip_bom(struct rt_bytes file)
{
	size_t first = rt_bytes_has_prefix(file, BOM) ? strlen(BOM) : 0;
	while (file.size > first && file.data[file.size - 1] == DOS_END) {
		file.size--;
	}
	return rt_bytes_of(file.data + first, file.size - first);
}

struct rt_bytes rt_text_truncate(struct rt_bytes text, size_t max)
{
	if (text.size <= max) {
		return text;
	}
	size_t size = max;
	while (size > 0 && (text.data[size] & 0xc0) == 0x80) { /* a continuation byte */
		size--;
	}
	return rt_bytes_of(text.data, size);
}

/* ---- whitespace ---- */

size_t rt_text_space_size(struct rt_bytes text)
{
	if (text.size == 0 || text.data[0] < 0x80) {
		uint8_t c = text.size > 0 ? text.data[0] : 'x';
		return c == ' ' || (c >= '\t' && c <= '\r') ? 1 : 0;
	}
	if (text.size >= 2 && text.data[0] == 0xc2) { /* U+0085, U+00A0 */
		return text.data[1] == 0x85 || text.data[1] == 0xa0 ? 2 : 0;
	}
	if (text.size < 3) {
		return 0;
	}
	uint32_t three = (uint32_t)text.data[0] << 16 | (uint32_t)text.data[1] << 8 | text.data[2];
	bool blank = (three >= 0xe28080 && three <= 0xe2808b) || /* U+2000 to U+200B */
		     three == 0xe280a8 || three == 0xe280a9 ||   /* U+2028, U+2029 */
		     three == 0xe280af || three == 0xe2819f ||   /* U+202F, U+205F */
		     three == 0xe281a0 || three == 0xe38080 ||   /* U+2060, U+3000 */
		     three == 0xefbbbf;                          /* U+FEFF */
	return blank ? 3 : 0;
}

struct rt_bytes rt_text_trim(struct rt_bytes text)
{
	for (size_t size; (size = rt_text_space_size(text)) > 0;) {
		text = rt_bytes_of(text.data + size, text.size - size);
	}
	for (size_t back = 1; back <= 3 && back <= text.size;) {
		struct rt_bytes last = rt_bytes_of(text.data + text.size - back, back);
		bool blank = rt_text_space_size(last) == back;
		text.size -= blank ? back : 0;
		back = blank ? 1 : back + 1;
	}
	return text;
}

struct rt_bytes rt_text_unquote(struct rt_bytes text)
{
	text = rt_text_trim(text);
	bool quoted = text.size >= 2 && (text.data[0] == '"' || text.data[0] == '\'') &&
		      text.data[text.size - 1] == text.data[0];
	return quoted ? rt_text_trim(rt_bytes_of(text.data + 1, text.size - 2)) : text;
}

/* ---- UTF-16 ---- */

enum rt_text_encoding rt_text_encoding(struct rt_bytes file)
{
	return rt_bytes_has_prefix(file, "\xff\xfe")   ? RT_TEXT_UTF16_LE
	       : rt_bytes_has_prefix(file, "\xfe\xff") ? RT_TEXT_UTF16_BE
						       : RT_TEXT_NOT_UTF16;
}

static uint32_t unit_at(struct rt_bytes text, size_t at, enum rt_text_encoding encoding)
{
	uint32_t first = text.data[at];
	uint32_t second = text.data[at + 1];
	return encoding == RT_TEXT_UTF16_BE ? first << 8 | second : second << 8 | first;
}

size_t rt_text_put_utf8(void *at, uint32_t code)
{
	uint8_t *out = at;
	static const uint8_t heads[] = {0, 0, 0xc0, 0xe0, 0xf0};
	size_t size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
	for (size_t i = size; i-- > 1; code >>= 6) {
		out[i] = (uint8_t)(0x80 | (code & 0x3f));
	}
	out[0] = (uint8_t)(heads[size] | code);
	return size;
}

size_t rt_text_utf16_next(struct rt_bytes *text, enum rt_text_encoding encoding, char out[4])
{
	if (text->size < 2) {
		return 0;
	}
	size_t size = 2;
	uint32_t code = unit_at(*text, 0, encoding);
	if (code >= 0xd800 && code < 0xdc00) {
		if (text->size < 4) {
			return 0;
		}
		uint32_t low = unit_at(*text, 2, encoding);
		bool pair = low >= 0xdc00 && low < 0xe000;
		code = pair ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00) : 0xfffd;
		size = pair ? 4 : 2;
	} else if (code >= 0xdc00 && code < 0xe000) {
		code = 0xfffd;
	}
	*text = rt_bytes_of(text->data + size, text->size - size);
	return rt_text_put_utf8(out, code);
}

char *rt_text_vformat(const char *format, va_list args)
{
	char *text = NULL;
	int size = vasprintf(&text, format, args);
	RT_ASSERT(size >= 0);
	return text;
}

char *rt_text_format(const char *format, ...)
{
	va_list args;
	va_start(args, format);
	char *text = rt_text_vformat(format, args);
	va_end(args);
	return text;
}

bool rt_text_begins(struct rt_bytes text, const char *prefix)
{
	const size_t size = strlen(prefix);
	return text.size >= size && strncasecmp(rt_bytes_chars(text), prefix, size) == 0;
}

const char *rt_text_getenv(const char *name)
{
	const char *value = getenv(name); /* NOLINT(concurrency-mt-unsafe): read only */
	return value != NULL ? value : "";
}

bool rt_text_next_item(const char **list, struct rt_bytes *out)
{
	if (*list == NULL) {
		return false;
	}
	*out = rt_bytes_of(*list, strcspn(*list, ","));
	*list = (*list)[out->size] == ',' ? *list + out->size + 1 : NULL;
	return true;
}

size_t rt_text_utf16_decode(struct rt_bytes *text, enum rt_text_encoding encoding, char *out)
{
	size_t size = 0;
	for (size_t more; (more = rt_text_utf16_next(text, encoding, out + size)) > 0;) {
		size += more;
	}
	return size;
}
