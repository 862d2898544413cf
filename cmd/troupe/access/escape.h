/*
 * escape.h - text of others, made harmless for a terminal.
 */
#ifndef CMD_TROUPE_ACCESS_ESCAPE_H
#define CMD_TROUPE_ACCESS_ESCAPE_H

#include "proto/json.h"

/* Control characters, line ends and marks that turn the direction of writing become \uXXXX, and
 * what is not UTF-8 \ufffd. A line of JSON keeps its meaning. */
void tr_escape_add(struct pr_buffer *out, struct rt_bytes text);

#endif
