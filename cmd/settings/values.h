/*
 * values.h - parses and validates the value of one setting: numbers, sizes, booleans, paths and
 * lists.
 *
 * Values must be passed without surrounding whitespace.
 *
 * Failure:  the functions return RT_E_INVAL with a message that says what was expected and what was
 *           found, and leave the field unchanged.
 */
#ifndef CMD_SETTINGS_VALUES_H
#define CMD_SETTINGS_VALUES_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"
#include "runtime/base/log.h"

#define CMD_LIST_MAX 16u

struct cmd_list {
	char *items[CMD_LIST_MAX];
	size_t count;
};

struct cmd_value_range {
	bool bytes; /* the number may have the suffix K, M or G */
	uint64_t min, max;
};

/* Stores a copy of `value` in *field, and frees the string that was there. */
void cmd_value_text(char **field, const char *value);
rt_err cmd_value_number(const struct cmd_value_range *range, uint64_t *field, const char *value,
	struct rt_errinfo *info);
rt_err cmd_value_yes_no(bool *field, const char *value, struct rt_errinfo *info);
rt_err cmd_value_level(enum rt_log_level *field, const char *value, struct rt_errinfo *info);

/* Copies a path, which may have the prefix sqlite:, to `out`, and expands a leading ~ to the home
 * directory as a shell would. Rejects a path that begins with $ unless such a file exists, because
 * variables are not expanded. */
rt_err cmd_value_path(const char *value, char *out, size_t capacity, struct rt_errinfo *info);
/* Returns true if the path, which may have the prefix sqlite:, exists. */
bool cmd_value_exists(const char *value);
/* Rejects a value if its raw text, including whitespace, quotes or a comment, also names an
 * existing file, because it is then unclear which of the two is meant. */
rt_err cmd_value_check_ambiguous(const char *raw, const char *value, struct rt_errinfo *info);
/* Validate the directory for --data or --view. The node creates that directory, so a value that
 * looks like a remote location (cmd/path.h) is rejected. An existing directory is accepted whatever
 * its name, since it may hold the only copy of the events. */
rt_err cmd_value_check_data(const char *path, struct rt_errinfo *info);
rt_err cmd_value_check_view(const char *url, struct rt_errinfo *info);
/* Returns the offset just past the last password in a PostgreSQL URL, or 0 if the URL has no
 * password. */
size_t cmd_value_password_end(const char *url);
/* Validates a node's name: at most 64 letters, digits, dots, dashes and underscores, and not a
 * number. NULL, for no name, is valid. */
rt_err cmd_value_check_name(const char *name, struct rt_errinfo *info);
/* Writes the URL of a view database in a form that is safe to log. Masks everything before the @
 * except the user name, and drops all parameters except host, port, dbname and user. */
void cmd_value_redact_view_url(const char *url, char *out, size_t capacity);

rt_err cmd_list_add(struct cmd_list *list, const char *value, struct rt_errinfo *info);
/* Add each item of a comma-separated value to the list. cmd_list_add_words also converts the items
 * to lower case. */
rt_err cmd_list_add_all(struct cmd_list *list, const char *value, struct rt_errinfo *info);
rt_err cmd_list_add_words(struct cmd_list *list, const char *value, struct rt_errinfo *info);
void cmd_list_clear(struct cmd_list *list);

#endif
