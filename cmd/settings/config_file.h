/*
 * config_file.h - a settings file as people save it, one `name = value` after the other.
 *
 * A comment begins with # at the beginning of a line or behind a blank, or with ; at the beginning
 * of a line or behind a closing quote. Between quotes ("...", '...' or typographic ones) both are
 * part of the value. Marks of UTF-8 and UTF-16, the last byte of DOS, line ends of any system and
 * blanks around names and values are not.
 *
 * Memory: what a line points to lives until done.
 */
#ifndef CMD_SETTINGS_CONFIG_FILE_H
#define CMD_SETTINGS_CONFIG_FILE_H

#include <stddef.h>

#include "runtime/base/err.h"

struct cmd_config_line {
	unsigned number;
	const char *name;  /* NULL: there are no more */
	const char *value; /* without quotes and comment */
	const char *raw;   /* with them */
	bool quoted;
	size_t literal; /* the caller may set it: so many first bytes of the value hold no comment */
};

struct cmd_config_file {
	char *text;  /* with a zero byte behind each line */
	char *parts; /* the same, with one behind each name and value too */
	size_t at, size;
	unsigned number;
};

/* RT_E_IO: it cannot be read, is no text or over 256 KiB. Done may follow in any case. */
RT_NODISCARD rt_err cmd_config_file_open(
	const char *path, struct cmd_config_file *out, struct rt_errinfo *info);
/* The next line that says something. RT_E_INVAL: it is no `name = value`. */
RT_NODISCARD rt_err cmd_config_file_next(
	struct cmd_config_file *lines, struct cmd_config_line *out, struct rt_errinfo *info);
/* For a setting whose values have no semicolons: cuts off a comment that begins with a blank and ;
 * as in INI files. Returns whether there was one. */
bool cmd_config_file_cut_semicolon(struct cmd_config_file *lines, struct cmd_config_line *line);
/* For a value that no grammar checks. RT_E_INVAL: it is not UTF-8, or it has no quotes and seems to
 * end in a comment of another syntax. The message does not show the value. */
RT_NODISCARD rt_err cmd_config_file_check_value(
	const struct cmd_config_line *line, struct rt_errinfo *info);
void cmd_config_file_done(struct cmd_config_file *lines);

#endif
