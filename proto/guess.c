/* guess.c - tells JSON, other text and binary data apart. */
#include "proto/guess.h"

#include "proto/utf8.h"

enum pr_format pr_format_guess(struct rt_bytes bytes)
{
	uint8_t first = 0; /* the first byte that is not whitespace */
	for (size_t i = 0; i < bytes.size; i++) {
		const uint8_t c = bytes.data[i];
		if (c < ' ' && c != '\t' && c != '\n' && c != '\r') {
			return PR_FORMAT_BINARY;
		}
		if (first == 0 && c > ' ') {
			first = c;
		}
	}
	if (!pr_utf8_valid(bytes)) {
		return PR_FORMAT_BINARY;
	}
	return first == '{' || first == '[' ? PR_FORMAT_JSON : PR_FORMAT_TEXT;
}
