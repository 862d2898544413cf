/* stats.c - keeps the counters of each destination of effects under a lock, and prints them as
 * JSON. */
#include "cmd/trouped/effects/stats.h"

#include <string.h>

#include "proto/status_fields.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define ROWS_SHOWN 100u

static const char *const verdicts[TD_VERDICTS] = {"done", "again", "failed", "untried"};

void td_effect_stats_init(struct td_effect_stats *stats)
{
	*stats = (struct td_effect_stats){0};
	int failed = uv_mutex_init(&stats->lock);
	RT_ASSERT(failed == 0);
}

void td_effect_stats_done(struct td_effect_stats *stats)
{
	uv_mutex_destroy(&stats->lock);
}

void td_effect_stats_add(
	struct td_effect_stats *stats, struct td_stats_row *row, const char *destination)
{
	uv_mutex_lock(&stats->lock);
	*row = (struct td_stats_row){.destination = destination};
	LIST_INSERT_HEAD(&stats->rows, row, list);
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_remove(struct td_effect_stats *stats, struct td_stats_row *row)
{
	uv_mutex_lock(&stats->lock);
	LIST_REMOVE(row, list);
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_set(
	struct td_effect_stats *stats, struct td_stats_row *row, struct td_stats_gauges now)
{
	uv_mutex_lock(&stats->lock);
	row->now = now;
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_count(struct td_effect_stats *stats, struct td_stats_row *row,
	const struct td_attempt_result *result)
{
	uv_mutex_lock(&stats->lock);
	stats->verdicts[result->verdict]++;
	row->verdicts[result->verdict]++;
	if (result->error[0] != '\0') {
		memcpy(row->error, result->error, sizeof(row->error));
		row->error_ms = rt_clock_wall_ms();
	}
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_note_leaders(struct td_effect_stats *stats, const char *text)
{
	uv_mutex_lock(&stats->lock);
	snprintf(stats->leaders.text, sizeof(stats->leaders.text), "%s", text);
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_note_secrets(struct td_effect_stats *stats, const struct td_secrets_file *file)
{
	uv_mutex_lock(&stats->lock);
	stats->secrets = file->wrong;
	stats->secrets_warning = file->warning;
	uv_mutex_unlock(&stats->lock);
}

void td_effect_stats_note_memory(struct td_effect_stats *stats, bool full)
{
	uv_mutex_lock(&stats->lock);
	stats->memory_full = full;
	uv_mutex_unlock(&stats->lock);
}

static void effect_stats_print_row(const struct td_stats_row *row, struct pr_buffer *out)
{
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(destination), row->destination);
	pr_json_uint(out, PR_FIELD(underWay), row->now.in_flight);
	pr_json_uint(out, PR_FIELD(held), row->now.held);
	pr_json_text(out, PR_FIELD(breaker), row->now.open ? "open" : "closed");
	pr_json_uint(out, PR_FIELD(waitingForCapacity), row->now.blocked);
	for (uint32_t i = 0; i < TD_VERDICTS; i++) {
		pr_json_uint(out, verdicts[i], row->verdicts[i]);
	}
	pr_json_text(out, PR_FIELD(lastError), row->error);
	pr_json_uint(out, PR_FIELD(lastErrorMs), row->error_ms);
	pr_buffer_str(out, "}");
}

/* Prints the destinations with an open breaker first, then those with tasks, then the rest. */
static void effect_stats_print_rows(const struct td_effect_stats *stats, struct pr_buffer *out)
{
	uint32_t shown = 0;
	for (int rank = 0; rank < 3; rank++) {
		for (const struct td_stats_row *row = LIST_FIRST(&stats->rows);
			row != NULL && shown < ROWS_SHOWN; row = LIST_NEXT(row, list)) {
			if ((row->now.open ? 0 : row->now.held > 0 ? 1 : 2) == rank) {
				pr_buffer_str(out, shown++ > 0 ? "," : "");
				effect_stats_print_row(row, out);
			}
		}
	}
}

void td_effect_stats_print(struct td_effect_stats *stats, struct pr_buffer *fields)
{
	uint32_t in_flight = 0, held = 0, open = 0, blocked = 0;
	uv_mutex_lock(&stats->lock);
	uint64_t bytes = 0;
	const struct td_stats_row *row;
	LIST_FOREACH (row, &stats->rows, list) {
		in_flight += row->now.in_flight;
		held += row->now.held;
		open += row->now.open;
		blocked += row->now.blocked;
		bytes += row->now.bytes;
	}
	pr_json_raw(fields, PR_FIELD(effects), "{");
	pr_json_uint(fields, PR_FIELD(underWay), in_flight);
	pr_json_uint(fields, PR_FIELD(held), held);
	pr_json_uint(fields, PR_FIELD(breakersOpen), open);
	pr_json_uint(fields, PR_FIELD(heldBytes), bytes);
	pr_json_bool(fields, PR_FIELD(memoryFull), stats->memory_full);
	pr_json_uint(fields, PR_FIELD(waitingForCapacity), blocked);
	pr_json_raw(fields, PR_FIELD(tries), "[");
	for (uint32_t i = 0; i < TD_VERDICTS; i++) {
		pr_buffer_str(fields, i > 0 ? ",{" : "{");
		pr_json_text(fields, PR_FIELD(verdict), verdicts[i]);
		pr_json_uint(fields, PR_FIELD(count), stats->verdicts[i]);
		pr_buffer_str(fields, "}");
	}
	pr_buffer_str(fields, "]");
	pr_json_text(fields, PR_FIELD(error), stats->leaders.text);
	pr_json_text(fields, PR_FIELD(secretsError), stats->secrets.text);
	pr_json_text(fields, PR_FIELD(secretsWarning), stats->secrets_warning.text);
	pr_json_raw(fields, PR_FIELD(destinations), "[");
	effect_stats_print_rows(stats, fields);
	pr_buffer_str(fields, "]},");
	uv_mutex_unlock(&stats->lock);
}
