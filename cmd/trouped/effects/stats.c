#include "cmd/trouped/effects/stats.h"

#include <inttypes.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define ROWS_SHOWN 100u

static const char *const verdicts[TD_VERDICTS] = {"done", "again", "failed", "untried"};

void td_board_init(struct td_board *board)
{
	*board = (struct td_board){0};
	int failed = uv_mutex_init(&board->lock);
	RT_ASSERT(failed == 0);
}

void td_board_done(struct td_board *board)
{
	uv_mutex_destroy(&board->lock);
}

void td_board_add(struct td_board *board, struct td_row *row, const char *destination)
{
	uv_mutex_lock(&board->lock);
	*row = (struct td_row){
		.next = board->rows, .link = &board->rows, .destination = destination};
	if (row->next != NULL) {
		row->next->link = &row->next;
	}
	board->rows = row;
	uv_mutex_unlock(&board->lock);
}

void td_board_remove(struct td_board *board, struct td_row *row)
{
	uv_mutex_lock(&board->lock);
	*row->link = row->next;
	if (row->next != NULL) {
		row->next->link = row->link;
	}
	uv_mutex_unlock(&board->lock);
}

void td_board_set(struct td_board *board, struct td_row *row, struct td_row_now now)
{
	uv_mutex_lock(&board->lock);
	row->now = now;
	uv_mutex_unlock(&board->lock);
}

void td_board_count(struct td_board *board, struct td_row *row, const struct td_tried *tried)
{
	uv_mutex_lock(&board->lock);
	board->verdicts[tried->verdict]++;
	row->verdicts[tried->verdict]++;
	if (tried->error[0] != '\0') {
		memcpy(row->error, tried->error, sizeof(row->error));
		row->error_ms = rt_clock_wall_ms();
	}
	uv_mutex_unlock(&board->lock);
}

void td_board_note_leaders(struct td_board *board, const char *text)
{
	uv_mutex_lock(&board->lock);
	snprintf(board->leaders.text, sizeof(board->leaders.text), "%s", text);
	uv_mutex_unlock(&board->lock);
}

void td_board_note_secrets(struct td_board *board, const struct td_secrets_file *file)
{
	uv_mutex_lock(&board->lock);
	board->secrets = file->wrong;
	board->secrets_warning = file->warning;
	uv_mutex_unlock(&board->lock);
}

void td_board_note_memory(struct td_board *board, bool full)
{
	uv_mutex_lock(&board->lock);
	board->memory_full = full;
	uv_mutex_unlock(&board->lock);
}

static void board_print_row(const struct td_row *row, struct pr_text *out)
{
	pr_text_str(out, "{\"destination\":");
	pr_text_json_string(out, rt_bytes_str(row->destination));
	pr_text_printf(out, ",\"underWay\":%u,\"held\":%u,\"breaker\":\"%s\"", row->now.under_way,
		row->now.held, row->now.open ? "open" : "closed");
	pr_text_printf(out, ",\"waitingForCapacity\":%u", row->now.blocked);
	for (uint32_t i = 0; i < TD_VERDICTS; i++) {
		pr_text_printf(out, ",\"%s\":%" PRIu64, verdicts[i], row->verdicts[i]);
	}
	pr_text_str(out, ",\"lastError\":");
	pr_text_json_string(out, rt_bytes_str(row->error));
	pr_text_printf(out, ",\"lastErrorMs\":%" PRIu64 "}", row->error_ms);
}

/* Those with an open breaker first, then those with work. */
static void board_print_rows(const struct td_board *board, struct pr_text *out)
{
	uint32_t shown = 0;
	for (int rank = 0; rank < 3; rank++) {
		for (const struct td_row *row = board->rows; row != NULL && shown < ROWS_SHOWN;
			row = row->next) {
			if ((row->now.open ? 0 : row->now.held > 0 ? 1 : 2) == rank) {
				pr_text_str(out, shown++ > 0 ? "," : "");
				board_print_row(row, out);
			}
		}
	}
}

void td_board_print(struct td_board *board, struct pr_text *fields)
{
	uint32_t under_way = 0, held = 0, open = 0, blocked = 0;
	uv_mutex_lock(&board->lock);
	uint64_t bytes = 0;
	for (const struct td_row *row = board->rows; row != NULL; row = row->next) {
		under_way += row->now.under_way;
		held += row->now.held;
		open += row->now.open;
		blocked += row->now.blocked;
		bytes += row->now.bytes;
	}
	pr_text_printf(fields, "\"effects\":{\"underWay\":%u,\"held\":%u,\"breakersOpen\":%u,",
		under_way, held, open);
	pr_text_printf(fields,
		"\"heldBytes\":%" PRIu64 ",\"memoryFull\":%s,\"waitingForCapacity\":%u,"
		"\"tries\":[",
		bytes, board->memory_full ? "true" : "false", blocked);
	for (uint32_t i = 0; i < TD_VERDICTS; i++) {
		pr_text_printf(fields, "%s{\"verdict\":\"%s\",\"count\":%" PRIu64 "}",
			i > 0 ? "," : "", verdicts[i], board->verdicts[i]);
	}
	pr_text_str(fields, "],\"error\":");
	pr_text_json_string(fields, rt_bytes_str(board->leaders.text));
	pr_text_str(fields, ",\"secretsError\":");
	pr_text_json_string(fields, rt_bytes_str(board->secrets.text));
	pr_text_str(fields, ",\"secretsWarning\":");
	pr_text_json_string(fields, rt_bytes_str(board->secrets_warning.text));
	pr_text_str(fields, ",\"destinations\":[");
	board_print_rows(board, fields);
	pr_text_str(fields, "]},");
	uv_mutex_unlock(&board->lock);
}
