/*
 * shell.h - quotes the arguments of the commands that messages recommend.
 *
 * Threads: any.
 */
#ifndef RUNTIME_BASE_SHELL_H
#define RUNTIME_BASE_SHELL_H

/* Enough for a path, or for an entity's name in which every byte must be escaped. */
#define RT_SHELL_WORD_BYTES 4400u

struct rt_shell_word {
	char text[RT_SHELL_WORD_BYTES];
};

/* Writes `text` as one shell argument, in quotes if it needs them, and with control characters
 * escaped. Truncates a text that does not fit. Returns out->text. */
const char *rt_shell_quote(const char *text, struct rt_shell_word *out);

/* Like rt_shell_quote. The result is valid until the end of the enclosing block. */
#define RT_SHELL_QUOTE(text) rt_shell_quote(text, &(struct rt_shell_word){""})

#endif
