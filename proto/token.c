/* token.c - generates access tokens, and recognizes them in text. */
#include "proto/token.h"

#include <ctype.h>
#include <strings.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define PREFIX_CHARS (sizeof(PR_TOKEN_PREFIX) - 1)

void pr_token_make(char out[PR_TOKEN_CHARS + 1])
{
	uint8_t entropy[PR_TOKEN_DIGITS / 2];
	int made = getentropy(entropy, sizeof(entropy));
	RT_ASSERT(made == 0);
	memcpy(out, PR_TOKEN_PREFIX, PREFIX_CHARS);
	*rt_put_hex(out + PREFIX_CHARS, rt_bytes_of(entropy, sizeof(entropy))) = '\0';
}

struct rt_bytes pr_token_bare(struct rt_bytes text)
{
	const size_t word = sizeof("bearer") - 1;
	text = rt_text_unquote(rt_text_strip_bom(text));
	if (rt_text_begins(text, "bearer") &&
		rt_text_space_size(rt_bytes_of(text.data + word, text.size - word)) > 0) {
		text = rt_text_unquote(rt_bytes_of(text.data + word, text.size - word));
	}
	return text;
}

bool pr_token_is_meant(struct rt_bytes text)
{
	return rt_text_begins(pr_token_bare(text), PR_TOKEN_PREFIX);
}

bool pr_jwt_is_meant(struct rt_bytes text)
{
	return rt_bytes_has_prefix(text, "ey") || rt_bytes_has_prefix(text, "ew");
}

bool pr_jwt_is_wellformed(struct rt_bytes text)
{
	size_t dots = 0;
	bool good = pr_jwt_is_meant(text) && text.size <= PR_JWT_MAX;
	for (size_t i = 0; good && i < text.size; i++) {
		const uint8_t sign = text.data[i];
		dots += sign == '.';
		good = (sign < 0x80 && isalnum(sign)) || sign == '.' || sign == '-' || sign == '_';
	}
	return good && dots == 2;
}

char *pr_token_find(const char *text, size_t digits)
{
	for (char *at; (at = strcasestr(text, PR_TOKEN_PREFIX)) != NULL; text = at) {
		at += PREFIX_CHARS;
		if (strspn(at, "0123456789abcdefABCDEF") >= digits) {
			return at;
		}
	}
	return NULL;
}

const char *pr_token_read(struct rt_bytes text, char out[PR_TOKEN_CHARS + 1])
{
	if (rt_text_encoding(text) != RT_TEXT_NOT_UTF16) {
		return "the token is saved as UTF-16; save it as UTF-8";
	}
	text = pr_token_bare(text);
	if (!rt_text_begins(text, PR_TOKEN_PREFIX)) {
		return text.size == 0 ? "the token is empty"
				      : "a token begins with " PR_TOKEN_PREFIX
					", and this does not";
	}
	if (text.size != PR_TOKEN_CHARS) {
		return text.size < PR_TOKEN_CHARS
			       ? "a token has 55 characters, and this has fewer: is it cut off?"
			       : "a token has 55 characters, and this has more";
	}
	for (size_t i = 0; i < PR_TOKEN_CHARS; i++) {
		if (i >= PREFIX_CHARS && !isxdigit(text.data[i])) {
			return "a token has only 0-9 and a-f after " PR_TOKEN_PREFIX
			       ", and this has other characters";
		}
		out[i] = (char)(text.data[i] >= 'A' && text.data[i] <= 'Z' ? text.data[i] | 0x20
									   : text.data[i]);
	}
	out[PR_TOKEN_CHARS] = '\0';
	return NULL;
}

size_t pr_token_length(struct rt_bytes text)
{
	const size_t prefix = sizeof(PR_TOKEN_PREFIX) - 1, shortest = prefix + PR_TOKEN_DIGITS / 3;
	size_t size = prefix;
	if (text.size < shortest ||
		strncasecmp((const char *)text.data, PR_TOKEN_PREFIX, prefix) != 0) {
		return 0;
	}
	while (size < text.size && isxdigit(text.data[size])) {
		size++;
	}
	return size >= shortest ? size : 0;
}
