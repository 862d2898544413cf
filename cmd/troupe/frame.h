/*
 * frame.h - one picture over the last on a terminal, without a flicker.
 *
 * A frame begins at the top left, overwrites line by line and clears only what is left over, so no
 * moment shows an empty screen. Lines beyond the terminal would scroll it, so the rest is counted.
 */
#ifndef CMD_TROUPE_FRAME_H
#define CMD_TROUPE_FRAME_H

#include "proto/json.h"

/* picture may be empty; trouble is shown below it. */
void tr_frame_add(const struct pr_buffer *content, const struct pr_buffer *error, size_t rows,
	struct pr_buffer *out);

#endif
