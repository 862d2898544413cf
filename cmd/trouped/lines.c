#include "cmd/trouped/lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/text.h"

#define FILE_MAX (256u * 1024u)

/* ---- the file ---- */

/* Editors of Windows save files so, under the name of Unicode. */
static size_t take_utf16(struct rt_bytes from, enum rt_text_order order, char *to)
{
	size_t size = 0;
	for (size_t more; (more = rt_text_take(&from, order, to + size)) > 0;) {
		size += more;
	}
	return size;
}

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
		return rt_errinfo_set(info, RT_E_IO, "%s: over %u bytes", path, FILE_MAX);
	}
	return failed ? rt_errinfo_set(info, RT_E_IO, "%s: cannot be read", path) : RT_OK;
}

/* The file as UTF-8, without a byte order mark and the last byte of DOS. */
static rt_err lines_take_text(struct td_lines *lines, struct rt_bytes file)
{
	enum rt_text_order order = rt_text_order(file);
	/* Two bytes of UTF-16 become three at most, and a zero byte goes behind them. */
	lines->text = malloc(file.size * 2 + 4);
	lines->parts = malloc(file.size * 2 + 4);
	if (lines->text == NULL || lines->parts == NULL) {
		return RT_E_NOMEM;
	}
	if (order != RT_TEXT_BYTES) {
		file = rt_bytes_of(lines->parts, take_utf16(file, order, lines->parts));
	}
	file = rt_text_body(file);
	memcpy(lines->text, file.data, file.size);
	lines->text[file.size] = '\0';
	lines->size = file.size;
	memcpy(lines->parts, lines->text, file.size + 1);
	return strlen(lines->text) == file.size ? RT_OK : RT_E_IO;
}

rt_err td_lines_open(const char *path, struct td_lines *out, struct rt_errinfo *info)
{
	char *file = NULL;
	size_t size = 0;
	*out = (struct td_lines){0};
	rt_err err = lines_read_file(path, &file, &size, info);
	if (err == RT_OK) {
		err = lines_take_text(out, rt_bytes_of(file, size));
		err = err == RT_OK ? RT_OK
				   : rt_errinfo_set(info, err, "%s: %s", path,
					     err == RT_E_IO ? "is no text" : "out of memory");
	}
	free(file);
	return err;
}

void td_lines_done(struct td_lines *lines)
{
	free(lines->text);
	free(lines->parts);
	*lines = (struct td_lines){0};
}

/* ---- one line ---- */

static struct rt_bytes lines_trim(const char *from, const char *to)
{
	return rt_text_trim(rt_bytes_of(from, (size_t)(to - from)));
}

/* Where a comment begins, or the end. */
static const char *comment_of(const char *text, const char *end)
{
	for (const char *at = text; at < end; at++) {
		if (*at == '#' && (at == text || lines_trim(text, at).size < (size_t)(at - text))) {
			return at;
		}
	}
	return end;
}

/* Takes quotes and a comment off. */
static rt_err take_value(struct rt_bytes raw, struct rt_bytes *out, struct rt_errinfo *info)
{
	const char *text = (const char *)raw.data, *end = text + raw.size;
	if (raw.size == 0 || (text[0] != '"' && text[0] != '\'')) {
		*out = lines_trim(text, comment_of(text, end));
		return RT_OK;
	}
	const char *quote = memchr(text + 1, text[0], raw.size - 1);
	if (quote == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "the closing %c is missing", text[0]);
	}
	struct rt_bytes rest = lines_trim(quote + 1, end);
	if (rest.size > 0 && rest.data[0] != '#') {
		return rt_errinfo_set(info, RT_E_INVAL,
			"expected nothing or a comment behind the closing %c, found \"%.*s\"",
			text[0], (int)(rest.size < 60 ? rest.size : 60), (const char *)rest.data);
	}
	*out = rt_bytes_of(text + 1, (size_t)(quote - text - 1));
	return RT_OK;
}

/* Takes the next line, and the one byte or two that end it. */
static struct rt_bytes lines_take_line(struct td_lines *lines)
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

/* The same place in the other text, cut off there. */
static const char *lines_cut(const struct td_lines *lines, struct rt_bytes part)
{
	char *copy = lines->parts + ((const char *)part.data - lines->text);
	copy[part.size] = '\0';
	return copy;
}

rt_err td_lines_next(struct td_lines *lines, struct td_line *out, struct rt_errinfo *info)
{
	struct rt_bytes line = {0};
	while (lines->at < lines->size && (line.size == 0 || line.data[0] == '#')) {
		line = lines_take_line(lines);
	}
	*out = (struct td_line){.number = lines->number};
	if (line.size == 0 || line.data[0] == '#') {
		return RT_OK;
	}
	const char *text = (const char *)line.data, *end = text + line.size;
	const char *equals = memchr(text, '=', line.size);
	if (equals == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "expected key = value, found \"%.*s\"",
			(int)(line.size < 60 ? line.size : 60), text);
	}
	struct rt_bytes value = {0}, raw = lines_trim(equals + 1, end);
	RT_TRY(take_value(raw, &value, info));
	out->name = lines_cut(lines, lines_trim(text, equals));
	out->value = lines_cut(lines, value);
	lines->text[(const char *)raw.data + raw.size - lines->text] = '\0';
	out->raw = (const char *)raw.data;
	return RT_OK;
}
