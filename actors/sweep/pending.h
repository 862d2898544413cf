/*
 * pending.h - finds the timers, effects and schedules that may hold values that an erasure or a
 * redaction replaces. The node cannot inspect their arguments, so it reports them until they end.
 *
 * Threads: whichever thread runs the plan's current step.
 */
#ifndef ACTORS_SWEEP_PENDING_H
#define ACTORS_SWEEP_PENDING_H

#include "actors/sweep/marks.h"
#include "persistence/timer.h"

struct ac_plan;

/* Returns the persistence id that a timer, an effect or a schedule is for, or empty bytes for any
 * other row. The row's `pid` must be set. */
struct rt_bytes ac_pending_entity_of(const struct ps_timer *row);
/* Returns true if the timer row may hold personal data: an effect's HTTP request, a command's
 * arguments, or metadata that is marked as personal. */
bool ac_pending_has_values(struct ac_marks *marks, const struct ps_timer *row);
/* Returns true if the row may hold a copy of personal data of the people being erased (the
 * subjects), outside their entities. That applies to a transaction's lock, and to an effect or
 * schedule for a type that has personal fields for that kind of subject. */
bool ac_pending_may_be_copy(struct ac_plan *plan, const struct ps_timer *row);
/* Counts in plan->counts.pending the timers, effects and schedules that may still hold the values
 * to be erased, and names the first in plan->pending_why. Call it after ac_plan_survey has read the
 * log. Blocks on the disk. */
rt_err ac_pending_survey(struct ac_plan *plan);

#endif
