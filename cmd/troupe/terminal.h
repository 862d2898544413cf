/*
 * terminal.h - keeps users' text from controlling the terminal on which troupe prints it.
 *
 * Errors, ids, labels and payloads come from anybody who may send a command. So stdout and stderr
 * are replaced by streams that escape as tr_escape_add does, whether or not they lead to a terminal:
 * a pipe or a file is often shown on one later. JSON keeps its value.
 *
 * A stream cannot tell our line feeds from those in users' text, and lets all of them pass. Text
 * that must stay on its line goes through tr_terminal_error or tr_escape_add first.
 *
 * Threads: tr_terminal_filter is called before there are any; the other functions by any thread.
 */
#ifndef CMD_TROUPE_TERMINAL_H
#define CMD_TROUPE_TERMINAL_H

#include <stdio.h>

#include "runtime/base/annot.h"
#include "runtime/base/bytes.h"

/* Replaces stdout and stderr. fileno does not work on them afterwards. */
void tr_terminal_filter(void);
/* A stream that escapes what it passes on to `to`. Closing it leaves `to` open. */
FILE *tr_terminal_open(FILE *to);

/* Writes our own escape sequences to stdout or stderr, past the filter. False: it failed. */
bool tr_terminal_control(FILE *stream, struct rt_bytes sequences);
/* Replaces the current line of stderr, which is a terminal, and leaves the cursor at its end. */
void tr_terminal_progress(const char *format, ...) RT_PRINTF(1, 2);
void tr_terminal_clear_progress(void);

/* Prints "troupe: " and the message on stderr, as one line whatever the arguments hold. */
void tr_terminal_error(const char *format, ...) RT_PRINTF(1, 2);

#endif
