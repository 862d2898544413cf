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

#define TD_SPELL_VIEWS 256u
#define TD_SPELL_ERROR 512u

/* All are looks in a row, but what the last one saw. */
struct td_view_spell {
	uint32_t still, blind, paused, foreign;
	unsigned long long offsets;
	bool sighted; /* its lag has been known */
};

/* Of all workers, when they have last answered. */
struct td_timer_signs {
	unsigned long long failing, late_ms, parked, unsent;
	char error[TD_SPELL_ERROR];
};

/* All zero: nothing was seen yet. */
struct td_spells {
	bool led; /* every shard has had a leader since the start */
	uint32_t leaderless, slow, idle, silent, busy, calm, large, failing, late;
	uint32_t effects_wait;
	struct td_timer_signs timers;
	unsigned long long syncs, sync_ns, sync_ms, turned_away, busy_rate;
	struct td_view_spell views[TD_SPELL_VIEWS];
};

/* status: without "workers" if they did not answer in time. busy: td_troubles_options. */
void td_spells_look(struct td_spells *spells, const json_t *status, uint64_t busy,
	const struct td_subject *subject, struct td_findings *out);

/* Counts a look; true: it has held in so many in a row. */
static inline bool td_spell_lasts(uint32_t *count, bool holds, uint32_t looks)
{
	*count = !holds ? 0 : *count < UINT32_MAX ? *count + 1 : *count;
	return *count >= looks;
}

#endif
