/* option_help.c - formats and wraps the line of one option in a --help text. */
#include "cmd/option_help.h"

#include <string.h>

#define COLUMNS 100

/* Returns the length of the next word. "(default: VALUE" counts as one word, so that it is never
 * wrapped and grep finds the label and the value on one line. */
static int option_help_word(const char *text)
{
	const size_t label = strncmp(text, "(default: ", 10) == 0 ? 10 : 0;
	return (int)(label + strcspn(text + label, " "));
}

void cmd_option_help(FILE *to, int column, const char *name, const char *value, const char *help)
{
	int at = fprintf(to, "  --%s %s", name, value != NULL ? value : "");
	at += at < column - 1 ? fprintf(to, "%*s", column - 1 - at, "") : 0;
	while (*help != '\0') {
		const int size = option_help_word(help);
		if (at + 1 + size > COLUMNS) {
			at = fprintf(to, "\n%*s", column - 1, "") - 1;
		}
		at += fprintf(to, " %.*s", size, help);
		help += size;
		help += strspn(help, " ");
	}
	fputc('\n', to);
}
