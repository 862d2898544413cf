/*
 * frame.h - redraws a terminal screen without flicker, for --watch.
 *
 * A frame starts at the top left, overwrites the previous frame line by line, and clears only what
 * is left over, so the screen is never empty. Lines that do not fit would scroll the terminal, so
 * they are replaced by their count.
 */
#ifndef CMD_TROUPE_FRAME_H
#define CMD_TROUPE_FRAME_H

#include "proto/json.h"

/* Appends the text and escape sequences of one frame, for a terminal with `rows` lines of at least
 * two `columns`. Longer lines are wrapped. `content` may be empty; `error` is shown below it. Both
 * must have passed the filter of terminal.h. */
void tr_frame_add(const struct pr_buffer *content, const struct pr_buffer *error, size_t rows,
	size_t columns, struct pr_buffer *out);

#endif
