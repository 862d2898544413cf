/*
 * stats.h - the statistics of the effects thread, which become the status field "effects".
 *
 * Threads:  the effects thread writes; any thread may print.
 */
#ifndef CMD_TROUPED_EFFECTS_STATS_H
#define CMD_TROUPED_EFFECTS_STATS_H

#include "cmd/trouped/effects/http_attempt.h"
#include "proto/json.h"

#define TD_VERDICTS 4u

struct td_stats_gauges {
	uint32_t in_flight, held;
	uint32_t blocked; /* tasks that wait for one of the node's connections or lookup threads */
	uint64_t bytes;
	bool open;
};

/* The statistics of one destination. */
struct td_stats_row {
	LIST_ENTRY(td_stats_row) list;
	const char *destination;
	struct td_stats_gauges now;
	uint64_t verdicts[TD_VERDICTS];
	char error[TD_ATTEMPT_ERROR_BYTES]; /* the last error */
	uint64_t error_ms;                  /* Unix time of the last error */
};

struct td_effect_stats {
	uv_mutex_t lock;
	LIST_HEAD(, td_stats_row) rows;
	uint64_t verdicts[TD_VERDICTS];
	/* The current error from calling the leaders, and from loading the secrets; empty if there
	 * is none. */
	struct rt_errinfo leaders, secrets;
	struct rt_errinfo secrets_warning;
	bool memory_full;
};

void td_effect_stats_init(struct td_effect_stats *stats);
void td_effect_stats_done(struct td_effect_stats *stats);

/* Adds a destination's row. The caller owns the row's memory, and the name is borrowed. */
void td_effect_stats_add(
	struct td_effect_stats *stats, struct td_stats_row *row, const char *destination);
void td_effect_stats_remove(struct td_effect_stats *stats, struct td_stats_row *row);
void td_effect_stats_set(
	struct td_effect_stats *stats, struct td_stats_row *row, struct td_stats_gauges now);
void td_effect_stats_count(struct td_effect_stats *stats, struct td_stats_row *row,
	const struct td_attempt_result *result);
void td_effect_stats_note_leaders(struct td_effect_stats *stats, const char *text);
void td_effect_stats_note_secrets(
	struct td_effect_stats *stats, const struct td_secrets_file *file);
void td_effect_stats_note_memory(struct td_effect_stats *stats, bool full);

/* Appends the status field "effects":{...}, followed by a comma. */
void td_effect_stats_print(struct td_effect_stats *stats, struct pr_buffer *fields);

#endif
