/* secret_value_check.c - heuristics that detect copy-and-paste mistakes in the value of a secret
 * header. */
#include "cmd/trouped/effects/secret_value_check.h"

#include <string.h>
#include <strings.h>

#include "cmd/trouped/effects/request_headers.h"
#include "proto/utf8.h"
#include "runtime/base/text.h"

#define BLANKS   " \t"
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"
#define VARIABLE CAPITALS "0123456789"
#define AS_TYPED "; if the value is correct, put everything after the = in single quotes"

static bool lint_has_any(const char *value, const char *const *parts)
{
	while (*parts != NULL && strstr(value, *parts) == NULL) {
		parts++;
	}
	return *parts != NULL;
}

static const char *lint_check_characters(const char *value)
{
	static const char *const typographic[] = {"\u2018", "\u2019", "\u201c", "\u201d", "\u201e",
		"\u2010", "\u2011", "\u2013", "\u2014", "\u2026", NULL};
	static const char *const invisible[] = {
		"\u00ad", "\u200c", "\u200d", "\u200e", "\u200f", NULL};
	bool hidden = lint_has_any(value, invisible);
	if (!pr_utf8_valid(rt_bytes_str(value))) {
		return "the header is not UTF-8; save the file as UTF-8";
	}
	for (const char *at = value; *at != '\0'; at++) {
		hidden = hidden || rt_text_space_size(rt_bytes_of(at, strnlen(at, 3))) > 1;
	}
	if (hidden) {
		return "the header has a no-break space or an invisible character; type it again";
	}
	return lint_has_any(value, typographic)
		       ? "the header has a typographic quote, dash or ellipsis; type it again"
		       : NULL;
}

/* Finds ${X}, $(x) and {{x}}, and $X, %X% and <x> as whole words. */
static bool lint_has_placeholder(const char *value)
{
	static const char *const openings[] = {"${", "$(", "{{", "$env:", NULL};
	for (const char *word = value; *word != '\0'; word += strspn(word, BLANKS "=;,\"")) {
		size_t size = strcspn(word, BLANKS "=;,\"");
		size_t name = size > 1 && strchr(CAPITALS, word[1]) != NULL
				      ? strspn(word + 1, VARIABLE)
				      : 0;
		if ((word[0] == '$' && name > 0 && name + 1 == size) ||
			(word[0] == '%' && name > 0 && name + 2 == size && word[size - 1] == '%') ||
			(word[0] == '<' && value[strlen(value) - 1] == '>')) {
			return true;
		}
		word += size;
	}
	return lint_has_any(value, openings);
}

/* Returns true if a secret header's value seems to end in a comment that was pasted with it. A
 * semicolon that separates parameters, as in "a=1; b=2", does not count: it has no space before it,
 * and an = after it. */
static bool lint_has_comment(const char *header, const char *value)
{
	static const char *const marks[] = {" ;", "\t;", "# ", " //", "\t//", " /*", " -- ", NULL};
	const char *last = strrchr(value, ';');
	return lint_has_any(value, marks) ||
	       (last != NULL && !td_header_is(header, "Cookie") && strchr(last, '=') == NULL &&
		       (last[1] == ' ' || last[1] == '\0'));
}

static bool lint_has_stray_quotes(const char *value)
{
	size_t count = 0;
	for (const char *at = value; *at != '\0'; at++) {
		count += *at == '"';
	}
	return count % 2 == 1 || strchr("\"'`", value[0]) != NULL;
}

/* Returns true for Bearer and Basic, whose credentials are a single token68 (RFC 9110, 11.2). */
static bool lint_is_token(const char *header, const char *value)
{
	size_t scheme = strcspn(value, BLANKS);
	return td_header_is(header, "Authorization") &&
	       ((scheme == 6 && strncasecmp(value, "Bearer", scheme) == 0) ||
		       (scheme == 5 && strncasecmp(value, "Basic", scheme) == 0));
}

static const char *lint_check_token(const char *value)
{
	const char *token = value + strcspn(value, BLANKS);
	token += strspn(token, BLANKS);
	size_t size = strcspn(token, BLANKS "\"'`");
	return size == 0 || token[size + strspn(token + size, BLANKS)] != '\0'
		       ? "expected one token without quotes after Bearer or Basic" AS_TYPED
		       : NULL;
}

/* Finds ${NAME} with its closing brace. */
static bool lint_has_variable(const char *value)
{
	const char *open = strstr(value, "${");
	size_t name = open != NULL ? strspn(open + 2, VARIABLE "abcdefghijklmnopqrstuvwxyz") : 0;
	return name > 0 && open[2 + name] == '}';
}

const char *td_secret_lint(const struct cmd_config_line *line, bool *certain)
{
	const char *header = line->value;
	const char *value = (const char *)rt_text_trim(rt_bytes_str(strchr(header, ':') + 1)).data;
	const char *wrong = lint_check_characters(value);
	bool token = lint_is_token(header, value);
	*certain = wrong != NULL || token || lint_has_variable(value);
	if (wrong != NULL || line->raw[0] == '\'') {
		return wrong;
	}
	if (lint_has_placeholder(value)) {
		return "the header has a variable or a placeholder, and none is expanded here; "
		       "write the secret itself" AS_TYPED;
	}
	if (!line->quoted && lint_has_comment(header, value)) {
		return "the header seems to end in a comment; begin a comment with a space and "
		       "#" AS_TYPED;
	}
	if (!line->quoted && lint_has_stray_quotes(value)) {
		return "the header's value has quotes, which count as part of it; remove "
		       "them" AS_TYPED;
	}
	return token ? lint_check_token(value) : NULL;
}
