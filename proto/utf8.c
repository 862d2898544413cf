/* utf8.c - validates UTF-8, with a fast path for ASCII. */
#include "proto/utf8.h"

size_t pr_utf8_length(struct rt_bytes text)
{
	if (text.size == 0) {
		return 0;
	}
	uint8_t first = text.data[0];
	if (first < 0x80) {
		return first != 0 ? 1 : 0;
	}
	size_t length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
	if (first < 0xc2 || first > 0xf4 || text.size < length) {
		return 0;
	}
	for (size_t i = 1; i < length; i++) {
		if ((text.data[i] & 0xc0) != 0x80) {
			return 0;
		}
	}
	uint8_t second = text.data[1];
	if ((first == 0xe0 && second < 0xa0) || (first == 0xed && second > 0x9f) ||
		(first == 0xf0 && second < 0x90) || (first == 0xf4 && second > 0x8f)) {
		return 0;
	}
	return length;
}

/* Returns true if all eight bytes are nonzero ASCII, which is the common case. */
static bool utf8_ascii8(const uint8_t *at)
{
	uint64_t word;
	memcpy(&word, at, sizeof(word));
	const uint64_t ones = 0x0101010101010101u;
	const uint64_t highs = 0x8080808080808080u;
	return (word & highs) == 0 && ((word - ones) & highs) == 0;
}

/* Returns how many bytes at the start of the text are nonzero ASCII. */
static size_t utf8_plain(struct rt_bytes text)
{
	size_t at = 0;
	while (text.size - at >= 8 && utf8_ascii8(text.data + at)) {
		at += 8;
	}
	while (at < text.size && text.data[at] < 0x80 && text.data[at] != 0) {
		at++;
	}
	return at;
}

bool pr_utf8_valid(struct rt_bytes text)
{
	for (;;) {
		size_t step = utf8_plain(text);
		if (step == text.size) {
			return true;
		}
		text = rt_bytes_of(text.data + step, text.size - step);
		step = pr_utf8_length(text);
		if (step == 0) {
			return false;
		}
		text = rt_bytes_of(text.data + step, text.size - step);
	}
}

void pr_utf8_sanitize(char *text, size_t size)
{
	for (size_t at = 0; at < size;) {
		size_t length = pr_utf8_length(rt_bytes_of(text + at, size - at));
		if (length == 0) {
			text[at] = '?';
		}
		at += length == 0 ? 1 : length;
	}
}
