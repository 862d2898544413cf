/* shell.c - quotes a text as one argument of a shell command. */
#include "runtime/base/shell.h"

#include <stdio.h>
#include <string.h>

#include "runtime/base/printable.h"

static bool word_is_control(unsigned char byte)
{
	return byte < ' ' || byte == 0x7f;
}

/* Control characters need the $'...' quoting, which bash, zsh and ksh support. */
const char *rt_shell_quote(const char *text, struct rt_shell_word *out)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
				    "0123456789_-+=.,:/@%";
	const unsigned char *bytes = (const unsigned char *)text;
	const bool controls = rt_has_ascii_control(rt_bytes_str(text));
	/* zsh expands a word that begins with '='. */
	if (text[0] != '\0' && text[0] != '=' && text[strspn(text, plain)] == '\0') {
		snprintf(out->text, sizeof(out->text), "%s", text);
		return out->text;
	}
	char *at = stpcpy(out->text, controls ? "$'" : "'");
	for (; *bytes != 0 && at < out->text + sizeof(out->text) - 8; bytes++) {
		if (controls && (word_is_control(*bytes) || *bytes == '\'' || *bytes == '\\')) {
			at += snprintf(at, 5, "\\%03o", *bytes);
		} else if (*bytes == '\'') {
			at = stpcpy(at, "'\\''");
		} else {
			*at++ = (char)*bytes;
		}
	}
	memcpy(at, "'", 2);
	return out->text;
}
