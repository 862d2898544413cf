/*
 * sustained_rules.h - alerts for conditions that matter only if they persist, such as shards
 * without a leader.
 *
 * Time is counted in checks, one a second, so a machine that was suspended finds nothing overdue
 * when it resumes.
 *
 * Threads:  one.
 */
#ifndef CMD_TROUPED_ALERTS_SUSTAINED_RULES_H
#define CMD_TROUPED_ALERTS_SUSTAINED_RULES_H

#include "cmd/trouped/alerts/alert_list.h"

#define TD_SUSTAINED_VIEWS 256u
#define TD_SUSTAINED_ERROR 512u

/* The state of one view's rules. The four counters are consecutive checks in which the view was
 * stalled, had an unknown lag, was paused, and held rows from a log that has since diverged, as
 * after a restore. `offsets` is its progress at the last check. */
struct td_view_streaks {
	uint32_t still, blind, paused, foreign;
	unsigned long long offsets;
	bool sighted; /* the view's lag has been known at least once */
};

/* Timer and effect statistics over all shard threads, from the last status that included them. */
struct td_timer_totals {
	unsigned long long failing, late_ms, parked, unsent;
	char error[TD_SUSTAINED_ERROR];
};

/* The counters of consecutive checks for each rule, and the values at the last check. A zeroed
 * struct is the initial state. */
struct td_sustained_rules {
	bool led; /* all shards have had a leader at some time since the node started */
	uint32_t leaderless, slow, idle, silent, busy, calm, large, failing, late;
	uint32_t effects_wait, short_of_replicas, zone_bound;
	struct td_timer_totals timers;
	unsigned long long syncs, sync_ns, sync_ms, turned_away, busy_rate;
	struct td_view_streaks views[TD_SUSTAINED_VIEWS];
};

/* Runs one check, and adds the alerts whose conditions have lasted long enough. `status` lacks
 * "threads" if the shard threads did not respond in time. `busy` is the total of calls rejected as
 * BUSY (td_alerts_options). */
void td_sustained_rules_check(struct td_sustained_rules *rules, const json_t *status, uint64_t busy,
	const struct td_alert_subject *subject, struct td_alert_list *out);

/* Counts in *count the consecutive checks in which a condition holds. Returns true once that count
 * has reached `checks`. */
static inline bool td_sustained_for(uint32_t *count, bool holds, uint32_t checks)
{
	*count = !holds ? 0 : *count < UINT32_MAX ? *count + 1 : *count;
	return *count >= checks;
}

#endif
