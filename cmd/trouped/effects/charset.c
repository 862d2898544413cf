/* charset.c - converts a response body from its declared charset to UTF-8 with iconv. */
#include "cmd/trouped/effects/charset.h"

#include <errno.h>
#include <iconv.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define NAME_BYTES 40u
#define NAME_CHARS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:"

static bool charset_take_mark(struct rt_bytes *body, const char *mark)
{
	bool found = rt_bytes_has_prefix(*body, mark);
	*body = found ? rt_bytes_of(body->data + strlen(mark), body->size - strlen(mark)) : *body;
	return found;
}

static bool charset_is_one_of(const char *name, const char *const *names)
{
	while (*names != NULL && strcasecmp(name, *names) != 0) {
		names++;
	}
	return *names != NULL;
}

/* Returns the charset's name for iconv, or NULL if the body needs no conversion. */
static const char *charset_of_type(const char *content_type, char name[NAME_BYTES])
{
	static const char *const utf8[] = {"", "utf-8", "utf8", "us-ascii", "ascii", NULL};
	/* Servers that say Latin-1 send Windows-1252, which adds characters such as the euro
	 * sign. */
	static const char *const latin1[] = {"iso-8859-1", "iso8859-1", "latin1", "latin-1", NULL};
	name[0] = '\0';
	for (const char *at = content_type; at != NULL && (at = strchr(at, ';')) != NULL;) {
		at += strspn(at, "; \t");
		if (strncasecmp(at, "charset", 7) == 0 && at[7 + strspn(at + 7, " \t")] == '=') {
			at += 7 + strspn(at + 7, " \t=\"'");
			snprintf(name, NAME_BYTES, "%.*s", (int)strspn(at, NAME_CHARS), at);
			break;
		}
	}
	return charset_is_one_of(name, utf8)     ? NULL
	       : charset_is_one_of(name, latin1) ? "WINDOWS-1252"
						 : name;
}

static size_t charset_convert(
	iconv_t converter, struct rt_bytes body, char *out, size_t capacity, bool *cut)
{
	char *from = (char *)(uintptr_t)body.data, *to = out;
	size_t left = body.size, free_bytes = capacity;
	while (left > 0 && iconv(converter, &from, &left, &to, &free_bytes) == (size_t)-1 &&
		errno != E2BIG && free_bytes > 0) {
		*to++ = '?';
		free_bytes--;
		from++;
		left--;
	}
	/* Some converters hold the last character back, in case an accent follows. */
	(void)iconv(converter, NULL, NULL, &to, &free_bytes);
	*cut = *cut || left > 0;
	return capacity - free_bytes;
}

size_t td_charset_to_utf8(
	const char *content_type, struct rt_bytes body, char *out, size_t capacity, bool *cut)
{
	char name[NAME_BYTES];
	const char *charset = charset_take_mark(&body, "\xef\xbb\xbf") ? NULL
			      : charset_take_mark(&body, "\xff\xfe")   ? "UTF-16LE"
			      : charset_take_mark(&body, "\xfe\xff")
				      ? "UTF-16BE"
				      : charset_of_type(content_type, name);
	if (charset != NULL) {
		iconv_t converter = iconv_open("UTF-8", charset);
		if ((intptr_t)converter != -1) {
			size_t size = charset_convert(converter, body, out, capacity, cut);
			(void)iconv_close(converter);
			return size;
		}
	}
	size_t size = body.size < capacity ? body.size : capacity;
	memcpy(out, body.data, size);
	*cut = *cut || size < body.size;
	return size;
}
