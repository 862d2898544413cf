/*
 * stats.h - what the thread of the effects shows to others: `effects` of a node's STATUS.
 *
 * Threads: that thread writes; any may print.
 */
#ifndef CMD_TROUPED_EFFECTS_STATS_H
#define CMD_TROUPED_EFFECTS_STATS_H

#include "cmd/trouped/effects/attempt.h"
#include "proto/json.h"

#define TD_VERDICTS 4u

struct td_row_now {
	uint32_t under_way, held;
	uint32_t blocked; /* tasks that wait for the node's capacity */
	uint64_t bytes;
	bool open;
};

/* Of one destination. */
struct td_row {
	struct td_row *next, **link;
	const char *destination;
	struct td_row_now now;
	uint64_t verdicts[TD_VERDICTS];
	char error[TD_TRIED_ERROR]; /* the last */
	uint64_t error_ms;          /* Unix */
};

struct td_board {
	uv_mutex_t lock;
	struct td_row *rows;
	uint64_t verdicts[TD_VERDICTS];
	struct rt_errinfo leaders, secrets; /* what is wrong with them; empty: nothing */
	struct rt_errinfo secrets_warning;
	bool memory_full;
};

void td_board_init(struct td_board *board);
void td_board_done(struct td_board *board);

/* The row is the caller's memory, and the name is borrowed. */
void td_board_add(struct td_board *board, struct td_row *row, const char *destination);
void td_board_remove(struct td_board *board, struct td_row *row);
void td_board_set(struct td_board *board, struct td_row *row, struct td_row_now now);
void td_board_count(struct td_board *board, struct td_row *row, const struct td_tried *tried);
void td_board_note_leaders(struct td_board *board, const char *text);
void td_board_note_secrets(struct td_board *board, const struct td_secrets_file *file);
void td_board_note_memory(struct td_board *board, bool full);

/* Appends the field, with a comma behind it. */
void td_board_print(struct td_board *board, struct pr_text *fields);

#endif
