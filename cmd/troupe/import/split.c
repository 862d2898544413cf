/* split.c - finds the cells of a CSV row (RFC 4180), and the members of a JSON object. */
#include "cmd/troupe/import/split.h"

#include <jansson.h>

#include "runtime/base/text.h"

#define TOO_MANY "at most 256 columns"

static char *split_writable(const void *text)
{
	return (char *)(uintptr_t)text;
}

/* NUL-terminates the values. This runs last, because parsing needs the byte after each value. */
static void split_terminate(struct tr_split *out)
{
	for (uint32_t i = 0; i < out->count; i++) {
		split_writable(out->values[i].data)[out->values[i].size] = '\0';
	}
}

/* ---- CSV ---- */

static char *split_skip_blanks(const char *at, char separator)
{
	while (*at == ' ' || (*at == '\t' && separator != '\t')) {
		at++;
	}
	return split_writable(at);
}

bool tr_split_is_open(const char *line, char separator, bool inside)
{
	for (const char *at = line; at != NULL; inside = false) {
		if (!inside) {
			at = split_skip_blanks(at, separator);
			inside = *at == '"';
			at += inside;
		}
		while (inside) {
			at = strchr(at, '"');
			if (at == NULL) {
				return true;
			}
			inside = at[1] == '"';
			at += 1 + inside;
		}
		at = strchr(at, separator);
		at = at != NULL ? at + 1 : NULL;
	}
	return false;
}

/* Unescapes a quoted cell in place; `from` is just after the opening quote. Returns the position
 * after the closing quote, or NULL if there is none. */
static char *split_unquote(char *from, struct rt_bytes *out)
{
	char *to = from, *at = from;
	for (; *at != '"' || at[1] == '"'; at++) {
		if (*at == '\0') {
			return NULL;
		}
		at += *at == '"';
		*to++ = *at;
	}
	*out = rt_bytes_of(from, (size_t)(to - from));
	return at + 1;
}

const char *tr_split_csv(char *text, char separator, struct tr_split *out)
{
	out->count = 0;
	for (bool more = true; more; more = *text++ == separator) {
		struct rt_bytes cell;
		if (out->count == TR_SPLIT_MAX) {
			return TOO_MANY;
		}
		char *begin = split_skip_blanks(text, separator);
		out->quoted[out->count] = *begin == '"';
		if (*begin != '"') {
			text = strchrnul(begin, separator);
			cell = rt_bytes_of(begin, (size_t)(text - begin));
		} else if ((text = split_unquote(begin + 1, &cell)) == NULL) {
			return "a closing quote";
		}
		text = split_skip_blanks(text, separator);
		if (*text != separator && *text != '\0') {
			return "the cell to end at its closing quote; write a quote inside a cell "
			       "as \"\"";
		}
		const struct rt_bytes trimmed = rt_text_trim(cell);
		out->values[out->count++] = trimmed.size > 0 ? trimmed : rt_bytes_of(cell.data, 0);
	}
	split_terminate(out);
	return NULL;
}

/* ---- JSON ---- */

/* Returns the closing quote of the string that begins at `at`, or else the end of the text. */
static char *split_skip_string(char *at, bool *has_escape)
{
	for (at++; *at != '"' && *at != '\0'; at++) {
		if (*at == '\\' && at[1] != '\0') {
			*has_escape = true;
			at++;
		}
	}
	return at;
}

/* Reads the string at *at, and advances *at. Returns false if it is malformed or unterminated. */
static bool split_take_string(char **at, struct rt_bytes *out)
{
	bool has_escape = false;
	char *begin = *at;
	*at = split_skip_string(begin, &has_escape);
	if (**at == '\0') {
		return false;
	}
	*out = rt_bytes_of(begin + 1, (size_t)(*at - begin - 1));
	if (has_escape) {
		json_t *text = json_loadb(begin, out->size + 2, JSON_DECODE_ANY, NULL);
		if (text == NULL) {
			return false;
		}
		out->size = json_string_length(text);
		memcpy(begin + 1, json_string_value(text), out->size);
		json_decref(text);
	}
	(*at)++;
	return true;
}

static bool split_ends_value(char c)
{
	return c == ',' || c == '}' || c == ']' || c == ' ' || c == '\t';
}

/* Reads a JSON value other than a string, as raw text. Returns false if there is no such value. */
static bool split_take_raw(char **cursor, struct rt_bytes *out)
{
	char *at = *cursor;
	bool has_escape;
	for (size_t depth = 0; *at != '\0' && (depth > 0 || !split_ends_value(*at));
		at += *at != '\0') {
		if (*at == '"') {
			at = split_skip_string(at, &has_escape);
		} else if (*at == '{' || *at == '[') {
			depth++;
		} else if (*at == '}' || *at == ']') {
			depth--;
		}
	}
	const struct rt_bytes value = rt_bytes_of(*cursor, (size_t)(at - *cursor));
	const bool is_json = strchr("{[-0123456789", **cursor) != NULL ||
			     rt_bytes_is(value, "null") || rt_bytes_is(value, "true") ||
			     rt_bytes_is(value, "false");
	*out = rt_bytes_of(value.data, rt_bytes_is(value, "null") ? 0 : value.size);
	*cursor = at;
	return is_json && value.size > 0;
}

static bool split_take_mark(char **at, char mark)
{
	*at = split_skip_blanks(*at, ',');
	if (**at != mark) {
		return false;
	}
	*at = split_skip_blanks(*at + 1, ',');
	return true;
}

static const char *split_take_members(char **at, struct tr_split *out)
{
	if (!split_take_mark(at, '{')) {
		return "a JSON object";
	}
	for (bool more = **at != '}'; more; more = split_take_mark(at, ',')) {
		const uint32_t i = out->count;
		if (i == TR_SPLIT_MAX) {
			return TOO_MANY;
		}
		if (**at != '"' || !split_take_string(at, &out->names[i])) {
			return "a name in double quotes";
		}
		if (!split_take_mark(at, ':')) {
			return "a colon";
		}
		out->quoted[i] = **at == '"';
		if (!(out->quoted[i] ? split_take_string : split_take_raw)(at, &out->values[i])) {
			return "a JSON value";
		}
		out->count++;
	}
	return !split_take_mark(at, '}') ? "a comma or }"
	       : **at != '\0'            ? "the end of the line after the object"
					 : NULL;
}

const char *tr_split_json(char *text, struct tr_split *out)
{
	out->count = 0;
	const char *expected = split_take_members(&text, out);
	out->is_cut = expected != NULL && *text == '\0';
	if (expected == NULL) {
		split_terminate(out);
	}
	return expected;
}
