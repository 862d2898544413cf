/*
 * option_help.h - prints one option of a --help text.
 */
#ifndef CMD_OPTION_HELP_H
#define CMD_OPTION_HELP_H

#include <stdio.h>

/* The note that trouped and troupe print below their options if any option takes a duration. */
#define CMD_DURATION_HELP                                                                  \
	"A DURATION has a unit: 500ms, 5s, 1m30s, 12h, 90d. A bare number, where that is " \
	"allowed, is\nseconds, or milliseconds for an option whose name ends in -ms.\n"

/* Prints one option of a --help text: `--name value`, then `help`, which starts at `column` and is
 * wrapped at 100 columns. `value` is NULL for an option that takes none. */
void cmd_option_help(FILE *to, int column, const char *name, const char *value, const char *help);

#endif
