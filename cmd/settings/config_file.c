/* config_file.c - decodes a settings file to UTF-8 and splits it into names, values and
 * comments. */
#include "cmd/settings/config_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/utf8.h"
#include "runtime/base/text.h"

#define FILE_MAX (256u * 1024u)

/* ---- the file ---- */

static rt_err lines_read_file(
	const char *path, char **out, size_t *out_size, struct rt_errinfo *info)
{
	FILE *file = fopen(path, "rb");
	if (file == NULL) {
		return rt_errinfo_set(info, RT_E_IO, "%s: %m", path);
	}
	*out = malloc(FILE_MAX + 1);
	*out_size = *out != NULL ? fread(*out, 1, FILE_MAX + 1, file) : 0;
	bool failed = *out == NULL || ferror(file) != 0;
	fclose(file);
	if (*out_size > FILE_MAX) {
		return rt_errinfo_set(info, RT_E_IO,
			"%s: the file is larger than the limit of %u bytes", path, FILE_MAX);
	}
	return failed ? rt_errinfo_set(info, RT_E_IO, "%s: cannot be read", path) : RT_OK;
}

/* Returns the number of the text's last line. */
static unsigned lines_count(const char *text)
{
	unsigned number = 1;
	for (; *text != '\0'; text++) {
		number += *text == '\n' || (*text == '\r' && text[1] != '\n');
	}
	return number;
}

/* Stores the file's text as UTF-8, without a byte order mark or DOS end-of-file byte. */
static rt_err lines_take_text(struct cmd_config_file *lines, const char *path, struct rt_bytes file,
	struct rt_errinfo *info)
{
	enum rt_text_encoding order = rt_text_encoding(file);
	struct rt_bytes rest = {0};
	/* Two bytes of UTF-16 become at most three bytes of UTF-8, and a NUL follows the text. */
	lines->text = malloc(file.size * 2 + 4);
	lines->parts = malloc(file.size * 2 + 4);
	if (lines->text == NULL || lines->parts == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "%s: out of memory", path);
	}
	if (order != RT_TEXT_NOT_UTF16) {
		rest = file;
		file = rt_bytes_of(lines->parts, rt_text_utf16_decode(&rest, order, lines->parts));
	}
	file = rt_text_strip_bom(file);
	memcpy(lines->text, file.data, file.size);
	lines->text[file.size] = '\0';
	lines->size = file.size;
	memcpy(lines->parts, lines->text, file.size + 1);
	if (strlen(lines->text) == file.size && rest.size == 0) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_IO,
		"%s:%u: the file is not valid text: %s; save the file as UTF-8", path,
		lines_count(lines->text),
		rest.size > 0 ? "it begins as UTF-16 and ends in half a character"
			      : "it has a zero byte, as in UTF-16 without a byte order mark");
}

rt_err cmd_config_file_open(const char *path, struct cmd_config_file *out, struct rt_errinfo *info)
{
	char *file = NULL;
	size_t size = 0;
	*out = (struct cmd_config_file){0};
	rt_err err = lines_read_file(path, &file, &size, info);
	if (err == RT_OK) {
		err = lines_take_text(out, path, rt_bytes_of(file, size), info);
	}
	free(file);
	return err;
}

void cmd_config_file_done(struct cmd_config_file *lines)
{
	free(lines->text);
	free(lines->parts);
	*lines = (struct cmd_config_file){0};
}

/* ---- one line ---- */

static struct rt_bytes lines_trim(const char *from, const char *to)
{
	return rt_text_trim(rt_bytes_of(from, (size_t)(to - from)));
}

/* Returns the first `mark` that starts the text or follows whitespace, or `end` if none does. */
static const char *comment_of(const char *text, const char *end, char mark)
{
	for (const char *at = text; at < end; at++) {
		if (*at != mark) {
			continue;
		}
		const struct rt_bytes before = lines_trim(text, at);
		if (before.size == 0 || (const char *)before.data + before.size < at) {
			return at;
		}
	}
	return end;
}

static bool lines_is_empty_or_comment(struct rt_bytes text)
{
	return text.size == 0 || text.data[0] == '#' || text.data[0] == ';';
}

/* Word processors and chat programs replace quotes with the typographic quotes of their language.
 * So any quote in a row of this table closes any other quote of that row. */
#define QUOTES_MAX 6u
static const char *const quotes[][QUOTES_MAX] = {{"\""}, {"'"},
	{"\u201c", "\u201d", "\u201e", "\u00ab", "\u00bb"}, {"\u2018", "\u2019", "\u201a"}};
#define QUOTE_KINDS (sizeof(quotes) / sizeof(quotes[0]))

/* Returns the size in bytes of the quote at `at`, or 0 if no quote of this kind is there. */
static size_t lines_quote_size(size_t kind, const char *at, const char *end)
{
	for (const char *const *quote = quotes[kind]; *quote != NULL; quote++) {
		if ((size_t)(end - at) >= strlen(*quote) &&
			memcmp(at, *quote, strlen(*quote)) == 0) {
			return strlen(*quote);
		}
	}
	return 0;
}

/* Strips the quotes and the trailing comment from a raw value. */
static rt_err take_value(
	struct rt_bytes raw, struct rt_bytes *out, bool *out_quoted, struct rt_errinfo *info)
{
	const char *text = (const char *)raw.data, *end = text + raw.size;
	size_t kind = 0, opening = 0, closing = 0;
	while (kind < QUOTE_KINDS && (opening = lines_quote_size(kind, text, end)) == 0) {
		kind++;
	}
	*out_quoted = opening > 0;
	if (opening == 0) {
		*out = lines_trim(text, comment_of(text, end, '#'));
		return RT_OK;
	}
	const char *quote = text + opening;
	while (quote < end && (closing = lines_quote_size(kind, quote, end)) == 0) {
		quote++;
	}
	if (closing == 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the closing %.*s is missing", (int)opening, text);
	}
	struct rt_bytes rest = lines_trim(quote + closing, end);
	if (!lines_is_empty_or_comment(rest)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected nothing or a comment after the closing %.*s, found \"%.*s\"",
			(int)closing, quote, (int)(rest.size < 60 ? rest.size : 60),
			(const char *)rest.data);
	}
	*out = rt_bytes_of(text + opening, (size_t)(quote - text) - opening);
	return RT_OK;
}

/* Returns the next line, trimmed, and advances past its line ending (LF, CR or CRLF). */
static struct rt_bytes lines_take_line(struct cmd_config_file *lines)
{
	char *begin = lines->text + lines->at;
	size_t size = strcspn(begin, "\r\n"), end = size;
	if (begin[end] != '\0') {
		end += begin[end] == '\r' && begin[end + 1] == '\n' ? 2 : 1;
	}
	lines->at += end;
	lines->number++;
	return lines_trim(begin, begin + size);
}

/* Returns a slice of lines->text as a C string, by terminating its copy in lines->parts. */
static const char *lines_cut(const struct cmd_config_file *lines, struct rt_bytes part)
{
	char *copy = lines->parts + ((const char *)part.data - lines->text);
	copy[part.size] = '\0';
	return copy;
}

rt_err cmd_config_file_next(
	struct cmd_config_file *lines, struct cmd_config_line *out, struct rt_errinfo *info)
{
	struct rt_bytes line = {0};
	while (lines->at < lines->size && lines_is_empty_or_comment(line)) {
		line = lines_take_line(lines);
	}
	*out = (struct cmd_config_line){.number = lines->number};
	if (lines_is_empty_or_comment(line)) {
		return RT_OK;
	}
	const char *text = (const char *)line.data, *end = text + line.size;
	const char *equals = memchr(text, '=', line.size);
	if (equals == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "expected key = value, found \"%.*s\"",
			(int)(line.size < 60 ? line.size : 60), text);
	}
	struct rt_bytes value = {0}, raw = lines_trim(equals + 1, end);
	RT_TRY(take_value(raw, &value, &out->quoted, info));
	out->name = lines_cut(lines, lines_trim(text, equals));
	out->value = lines_cut(lines, value);
	lines->text[(const char *)raw.data + raw.size - lines->text] = '\0';
	out->raw = (const char *)raw.data;
	return RT_OK;
}

bool cmd_config_file_cut_semicolon(struct cmd_config_file *lines, struct cmd_config_line *line)
{
	const char *end = line->value + strlen(line->value);
	const char *comment =
		line->quoted ? end : comment_of(line->value + line->literal, end, ';');
	if (comment < end) {
		const struct rt_bytes value = lines_trim(line->value, comment);
		lines->parts[(size_t)(line->value - lines->parts) + value.size] = '\0';
	}
	return comment < end;
}

rt_err cmd_config_file_check_value(const struct cmd_config_line *line, struct rt_errinfo *info)
{
	static const char *const marks[] = {"; ", "# ", " //", " /*", " -- "};
	const char *text = line->value + line->literal;
	const size_t size = strlen(text);
	if (!pr_utf8_valid(rt_bytes_of(text, size))) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the value is not UTF-8; save the file as UTF-8");
	}
	const char *mark = size > 0 && text[size - 1] == ';' ? ";" : NULL;
	for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
		mark = strstr(text, marks[i]) != NULL ? marks[i] : mark;
	}
	if (mark != NULL && !line->quoted) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the value contains \"%s\", which looks like a comment: begin a comment "
			"with a space and #, or put the value in quotes",
			mark);
	}
	return RT_OK;
}
