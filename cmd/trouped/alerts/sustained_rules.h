/*
 * sustained_rules.h - the troubles of a node that are none unless they last.
 *
 * Time is counted in looks, one a second, so a machine that was suspended finds nothing overdue.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPED_ALERTS_SUSTAINED_RULES_H
#define CMD_TROUPED_ALERTS_SUSTAINED_RULES_H

#include "cmd/trouped/alerts/alert_list.h"

#define TD_SUSTAINED_VIEWS 256u
#define TD_SUSTAINED_ERROR 512u

/* All are looks in a row, but what the last one saw. */
struct td_view_streaks {
	uint32_t still, blind, paused, foreign;
	unsigned long long offsets;
	bool sighted; /* its lag has been known */
};

/* Of all workers, when they have last answered. */
struct td_timer_totals {
	unsigned long long failing, late_ms, parked, unsent;
	char error[TD_SUSTAINED_ERROR];
};

/* All zero: nothing was seen yet. */
struct td_sustained_rules {
	bool led; /* every shard has had a leader since the start */
	uint32_t leaderless, slow, idle, silent, busy, calm, large, failing, late;
	uint32_t effects_wait;
	struct td_timer_totals timers;
	unsigned long long syncs, sync_ns, sync_ms, turned_away, busy_rate;
	struct td_view_streaks views[TD_SUSTAINED_VIEWS];
};

/* status: without "workers" if they did not answer in time. busy: td_alerts_options. */
void td_sustained_rules_check(struct td_sustained_rules *rules, const json_t *status, uint64_t busy,
	const struct td_alert_subject *subject, struct td_alert_list *out);

/* Counts a look; true: it has held in so many in a row. */
static inline bool td_sustained_for(uint32_t *count, bool holds, uint32_t checks)
{
	*count = !holds ? 0 : *count < UINT32_MAX ? *count + 1 : *count;
	return *count >= checks;
}

#endif
