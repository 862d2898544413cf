/*
 * config_file.h - reads a settings file of `name = value` lines, whichever editor saved it.
 *
 * A comment begins with # at the start of a line or after whitespace, or with ; at the start of a
 * line or after a closing quote. Inside quotes ("...", '...' or typographic quotes) both characters
 * are part of the value. The reader drops UTF-8 and UTF-16 byte order marks, the DOS end-of-file
 * byte, the line endings of any system, and whitespace around names and values.
 *
 * Memory:   the strings of a line are valid until cmd_config_file_done.
 */
#ifndef CMD_SETTINGS_CONFIG_FILE_H
#define CMD_SETTINGS_CONFIG_FILE_H

#include <stddef.h>

#include "runtime/base/err.h"

struct cmd_config_line {
	unsigned number;
	const char *name;  /* NULL at the end of the file */
	const char *value; /* the value without its quotes and comment */
	const char *raw;   /* the value as written, with quotes and comment */
	bool quoted;
	/* The caller may set this to the length of a prefix of the value in which no comment can
	 * begin, such as a password. */
	size_t literal;
};

struct cmd_config_file {
	char *text;  /* the file's text, with a NUL after each line */
	char *parts; /* a copy of `text` that also has a NUL after each name and value */
	size_t at, size;
	unsigned number;
};

/* Reads the whole file. Returns RT_E_IO if the file cannot be read, is not text or exceeds 256 KiB.
 * cmd_config_file_done may be called whatever the result. */
rt_err cmd_config_file_open(const char *path, struct cmd_config_file *out, struct rt_errinfo *info);
/* Reads the next line that is not empty or a comment. Sets out->name to NULL at the end of the
 * file. Returns RT_E_INVAL if the line is not `name = value`. */
rt_err cmd_config_file_next(
	struct cmd_config_file *lines, struct cmd_config_line *out, struct rt_errinfo *info);
/* Removes an INI-style comment (whitespace, then ;) from the line's value, and returns true if
 * there was one. Use it only for settings whose values cannot contain a semicolon. */
bool cmd_config_file_cut_semicolon(struct cmd_config_file *lines, struct cmd_config_line *line);
/* Checks a free-form value for likely mistakes. Returns RT_E_INVAL if the value is not UTF-8, or is
 * unquoted and seems to end in a comment of another syntax, such as //. The message does not
 * include the value. */
rt_err cmd_config_file_check_value(const struct cmd_config_line *line, struct rt_errinfo *info);
void cmd_config_file_done(struct cmd_config_file *lines);

#endif
