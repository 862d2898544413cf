/*
 * escape.h - escapes untrusted text, so that it cannot control a terminal.
 */
#ifndef CMD_TROUPE_ACCESS_ESCAPE_H
#define CMD_TROUPE_ACCESS_ESCAPE_H

#include "proto/json.h"

/* Appends the text, with control characters, line breaks and bidirectional text controls written as
 * \uXXXX, and invalid UTF-8 as \ufffd. A line of JSON keeps its value. */
void tr_escape_add(struct pr_buffer *out, struct rt_bytes text);

#endif
