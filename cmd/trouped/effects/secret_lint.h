/*
 * secret_lint.h - finds the slips in a `header` line of the secrets file that a receiver would
 * only answer with 401: comments, placeholders, stray quotes and invisible characters.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_EFFECTS_SECRET_LINT_H
#define CMD_TROUPED_EFFECTS_SECRET_LINT_H

#include "cmd/settings/config_file.h"

/* Returns what looks wrong with a line `header = Name: value`, without any of its text, or NULL.
 * *certain is false if a correct value can look so too, as a generated password or an ETag does. */
const char *td_secret_lint(const struct cmd_config_line *line, bool *certain);

#endif
