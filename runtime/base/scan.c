/* scan.c - matches words and builds "expected ..., found ..." errors. */
#include "runtime/base/scan.h"

#include <ctype.h>
#include <strings.h>

#include "runtime/base/text.h"

#define FOUND_MAX 60u

struct rt_bytes rt_scan_advance(struct rt_bytes text, size_t size)
{
	return rt_text_trim(rt_bytes_of(text.data + size, text.size - size));
}

bool rt_scan_char(struct rt_bytes *text, int c)
{
	if (text->size == 0 || text->data[0] != c) {
		return false;
	}
	*text = rt_bytes_of(text->data + 1, text->size - 1);
	return true;
}

bool rt_scan_word(struct rt_bytes *text, const char *word)
{
	size_t size = strlen(word);
	if (size > text->size || strncasecmp((const char *)text->data, word, size) != 0 ||
		(isalpha((uint8_t)word[size - 1]) && size < text->size &&
			isalpha(text->data[size]))) {
		return false;
	}
	*text = rt_scan_advance(*text, size);
	return true;
}

rt_err rt_scan_expected(const char *what, struct rt_bytes text, struct rt_errinfo *info)
{
	size_t size = rt_text_truncate(text, FOUND_MAX).size;
	return rt_errinfo_set(info, RT_E_INVAL, "expected %s, found \"%.*s\"", what, (int)size,
		(const char *)text.data);
}
