/*
 * secret_value.h - finds the slips in a `header` line of the secrets file that a receiver would
 * only answer with 401: comments, placeholders, stray quotes and invisible characters.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_EFFECTS_SECRET_VALUE_H
#define CMD_TROUPED_EFFECTS_SECRET_VALUE_H

#include "cmd/trouped/lines.h"

/* The line's value is "Name: value". Returns NULL, or what is wrong without any of the text. */
const char *td_secret_value_check(const struct td_line *line);

#endif
