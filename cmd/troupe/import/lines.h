/*
 * lines.h - reads a file or pipe line by line, whatever its line endings and encoding
 * (cmd/text_file.h). If the input consists of JSON arrays of objects, each item counts as a line,
 * and has the number of the line in which it begins.
 *
 * Limits:  the text has at most TR_LINES_TEXT_MAX bytes.
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_LINES_H
#define CMD_TROUPE_IMPORT_LINES_H

#include "cmd/text_file.h"

#define TR_LINES_TEXT_MAX (1024u * 1024u)

struct tr_lines {
	/* The lines that were appended since the caller set `size` to 0, joined by line feeds and
	 * NUL-terminated. The caller may change them. */
	char *text;
	size_t size;
	uint64_t number;  /* the number of the last line that was read */
	bool is_too_long; /* the last line did not fit, and is truncated */
	bool is_unended;  /* the last line ends the input, and has no line ending */

	/* Private. */
	struct cmd_text_file *file;
	int descriptor;
	bool after_return;
	struct {
		bool is_read; /* the input consists of arrays */
		bool in_string, is_escaped;
		uint64_t depth, line_ends;
	} array;
	size_t at, end;
	char piece[64 * 1024];
};

/* Takes ownership of the descriptor, even on failure. Fails as cmd_text_file_open_stream does. */
rt_err tr_lines_open(struct tr_lines *lines, int descriptor, struct rt_errinfo *info);
void tr_lines_close(struct tr_lines *lines);
/* Appends the next line to the text. Returns false at the end of the input. */
bool tr_lines_append(struct tr_lines *lines);
/* Returns an error if the input could not be read completely. Call it after the last line. */
rt_err tr_lines_check(const struct tr_lines *lines, struct rt_errinfo *info);
/* Returns the share of a file that has been read, from 0 to 1, or -1 for a pipe. */
double tr_lines_share(const struct tr_lines *lines);
/* Returns true if a program may still be writing the file. Call it after the last line. */
bool tr_lines_may_grow(const struct tr_lines *lines);

#endif
