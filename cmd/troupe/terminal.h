/*
 * terminal.h - keeps users' text from controlling the terminal on which troupe prints it.
 *
 * Errors, ids, labels and payloads come from anybody who may send a command. So stdout and stderr
 * are replaced by streams that escape as tr_escape_add does, even if they are not terminals: a pipe
 * or a file is often shown on a terminal later. Escaping does not change the value of JSON.
 *
 * A stream cannot tell troupe's own newlines from those in users' text, and passes them all. Text
 * that must stay on one line goes through tr_terminal_error or tr_escape_add first.
 *
 * Threads: call tr_terminal_filter before starting threads. Any thread may call the other
 *          functions.
 */
#ifndef CMD_TROUPE_TERMINAL_H
#define CMD_TROUPE_TERMINAL_H

#include <stdio.h>

#include "runtime/base/annot.h"
#include "runtime/base/bytes.h"

/* Replaces stdout and stderr with escaping streams. fileno does not work on them afterwards. */
void tr_terminal_filter(void);
/* Opens a stream that escapes its input and writes it to `to`. Closing the stream leaves `to`
 * open. */
FILE *tr_terminal_open(FILE *to);

/* Returns the width of the terminal on standard output. Returns 0 if standard output is not a
 * terminal, or tr_terminal_filter was not called. */
size_t tr_terminal_columns(void);
/* Returns the size of the longest beginning of a UTF-8 text that fits `columns`, and stores its
 * width in *out_width unless that is NULL. In a pipe, every character has the width 1. */
size_t tr_terminal_fit(struct rt_bytes text, size_t columns, size_t *out_width);

enum tr_style {
	TR_PLAIN,
	TR_BOLD,
	TR_DIM,
	TR_RED,
	TR_GREEN,
	TR_YELLOW
};
/* Returns the text to print in order to switch standard output to the style. It is one byte that
 * UTF-8 never contains, which this module's output filter replaces with the escape sequence.
 * Returns "" in a pipe, with NO_COLOR, and with TERM=dumb. */
const char *tr_terminal_style(enum tr_style style);
/* Returns true if standard output is a terminal that understands escape sequences. */
bool tr_terminal_is_smart(void);

/* Writes troupe's own escape sequences to stdout or stderr, bypassing the filter. Returns false if
 * the write fails. */
bool tr_terminal_control(FILE *stream, struct rt_bytes sequences);
/* Replaces the current line of stderr, which must be a terminal, and leaves the cursor at its
 * end. */
void tr_terminal_progress(const char *format, ...) RT_PRINTF(1, 2);
void tr_terminal_clear_progress(void);

/* Prints "troupe: " and an error or a notice on stderr. Newlines in the arguments are escaped, so
 * it is always one line. */
void tr_terminal_error(const char *format, ...) RT_PRINTF(1, 2);
/* Prints an error as tr_terminal_error does, and evaluates to `result`, so that a caller can write
 * `return TR_FAIL(TR_USAGE, "...")`. It is a macro so that `result` may have any type. */
#define TR_FAIL(result, ...) (tr_terminal_error(__VA_ARGS__), (result))

#endif
