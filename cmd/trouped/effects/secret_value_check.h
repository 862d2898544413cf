/*
 * secret_value_check.h - finds mistakes in a `header` line of the secrets file that a receiver
 * would only report as HTTP 401: comments, placeholders, stray quotes and invisible characters.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_EFFECTS_SECRET_VALUE_CHECK_H
#define CMD_TROUPED_EFFECTS_SECRET_VALUE_CHECK_H

#include "cmd/settings/config_file.h"

/* Checks a line `header = Name: value`. Returns NULL if it looks right, or else a description that
 * quotes nothing of the line. Sets *certain to false if a correct value could look the same, as a
 * generated password or an ETag can. */
const char *td_secret_lint(const struct cmd_config_line *line, bool *certain);

#endif
