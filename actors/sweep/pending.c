/* pending.c - walks the rows of timers, effects and schedules for an erasure or a redaction. */
#include "actors/sweep/pending.h"

#include <stdio.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/timer_calls.h"
#include "actors/module/plans.h"
#include "actors/sweep/plan.h"
#include "persistence/index/timer_rows.h"
#include "persistence/together.h"

struct pending_walk {
	struct ac_plan *plan;
	rt_err err;
};

struct rt_bytes ac_pending_entity_of(const struct ps_timer *row)
{
	if (rt_bytes_is(row->pid, AC_EFFECTS_PID) || rt_bytes_is(row->pid, AC_SCHEDULES_PID)) {
		return row->to;
	}
	return row->queue.size == 0 ? row->pid : (struct rt_bytes){0};
}

static struct ac_personal pending_marks_of(struct ac_marks *marks, const struct ps_timer *row)
{
	const struct rt_bytes pid = ac_pending_entity_of(row);
	struct rt_bytes type, id;
	if (pid.size == 0) {
		return (struct ac_personal){0};
	}
	ac_pid_split(pid, &type, &id);
	return ac_marks_of(marks, type).personal;
}

bool ac_pending_has_values(struct ac_marks *marks, const struct ps_timer *row)
{
	const struct ac_personal personal = pending_marks_of(marks, row);
	bool has = rt_bytes_is(row->pid, AC_EFFECTS_PID) ||
		   (row->payload.size > 0 && !rt_bytes_is(row->payload, "{}"));
	for (size_t i = 0; !has && row->metadata.size > 0 && i < personal.count; i++) {
		has = ac_mark_is_of_metadata(personal.marks[i]);
	}
	return has;
}

static bool pending_has_mark(struct ac_plan *plan, const struct ps_timer *row, bool needs_by)
{
	const struct ac_personal personal = pending_marks_of(&plan->subjects.marks, row);
	bool has = false;
	for (size_t i = 0; !has && i < personal.count; i++) {
		has = (!needs_by || personal.marks[i]->by[0] != '\0') &&
		      ac_subjects_have_kind(&plan->subjects, personal.marks[i]);
	}
	return has;
}

bool ac_pending_may_be_copy(struct ac_plan *plan, const struct ps_timer *row)
{
	return row->due_ms != 0 &&
	       (rt_bytes_is(row->queue, PS_TOGETHER_QUEUE) ||
		       (row->to.size > 0 && pending_has_mark(plan, row, false)));
}

/* Sets *out to true if the entity itself wrote the timer row, and did so after the entity's newest
 * patch. */
static rt_err pending_is_newer(struct ac_plan *plan, const struct ps_timer_row *row,
	const struct ac_plan_touched *entity, bool *out)
{
	const uint64_t offset = ps_ticket_offset(row->ticket);
	struct ps_record record;
	struct rt_bytes bytes;
	*out = false;
	if (!entity->is_ours || offset <= entity->patched) {
		return RT_OK;
	}
	RT_TRY(ps_store_get(plan->store, plan->shard, offset, &bytes, &plan->info));
	*out = ps_record_peek(bytes, &record) == RT_OK && rt_bytes_equal(record.pid, entity->pid);
	rt_bytes_free(bytes);
	return RT_OK;
}

/* Sets *out to true if the events of the entity that requested the effect have been removed, so
 * that it is unknown whose personal data the effect holds. A new entity may have reused the id
 * since. */
static rt_err pending_is_orphan(struct ac_plan *plan, const struct ps_timer *effect, bool *out)
{
	struct ps_offsets first = {.max = 1};
	struct ps_record record;
	struct rt_bytes bytes = {0};
	rt_err err = ps_store_index(plan->store,
		&(struct ps_id){.shard = plan->shard, .pid = effect->to}, 1, &first, &plan->info);
	if (err == RT_OK && first.count > 0) {
		err = ps_store_get(plan->store, plan->shard, first.at[0], &bytes, &plan->info);
	}
	*out = ps_record_decode(bytes, &record) != RT_OK ||
	       (record.first_seq > 1 ? record.boundary == PS_BOUNDARY_ENDS
				     : ac_copy_written_ms(&record) > effect->since_ms + AC_DAY_MS);
	rt_bytes_free(bytes);
	free(first.at);
	return err;
}

static rt_err pending_judge(struct ac_plan *plan, const struct ps_timer_row *row, bool *out)
{
	const struct rt_bytes pid = ac_pending_entity_of(&row->timer);
	const struct ac_plan_touched *entity = ps_pid_table_find(&plan->touched, pid);
	if (ac_sweep_is_for_sagas(plan->request)) {
		*out = ac_sagas_have_changed(plan, pid);
		return RT_OK;
	}
	if (entity != NULL && (entity->named != 0 || entity->is_ours)) {
		bool is_newer;
		RT_TRY(pending_is_newer(plan, row, entity, &is_newer));
		*out = !is_newer;
		return RT_OK;
	}
	*out = ac_subjects_are_named(&plan->subjects, &(struct ps_record){.pid = pid});
	return !*out && pending_has_mark(plan, &row->timer, true)
		       ? pending_is_orphan(plan, &row->timer, out)
		       : RT_OK;
}

static bool pending_visit(void *arg, const struct ps_timer_row *row)
{
	struct pending_walk *walk = arg;
	struct ac_plan *plan = walk->plan;
	const struct rt_bytes pid = ac_pending_entity_of(&row->timer);
	struct rt_bytes type, id;
	bool holds = false;
	if (rt_bytes_is(row->timer.queue, AC_REPLACING_QUEUE)) {
		/* The import's input may have the values, although the entity has no events now. */
		ac_plan_spare(plan, row->timer.what, AC_BEING_REPLACED);
	} else if (pid.size > 0 &&
		   ac_subjects_find_sender(&plan->subjects, row->timer.metadata, NULL) != NULL) {
		holds = true;
	} else if (pid.size > 0 && ac_pending_has_values(&plan->subjects.marks, &row->timer)) {
		walk->err = pending_judge(plan, row, &holds);
	}
	if (holds && plan->counts.pending++ == 0) {
		ac_pid_split(pid, &type, &id);
		snprintf(plan->pending_why, sizeof(plan->pending_why), "%.*s of %.*s/%.*s",
			RT_BYTES_ARG(row->timer.name), RT_BYTES_ARG(type), RT_BYTES_ARG(id));
	}
	return walk->err == RT_OK;
}

static rt_err pending_walk_rows(struct ac_plan *plan, struct rt_bytes pid)
{
	struct pending_walk own = {plan, RT_OK};
	const struct ps_timer_walk walk = {
		plan->store, plan->shard, pending_visit, &own, &plan->info};
	RT_TRY(ps_timers_named(&walk, pid, (struct rt_bytes){0}));
	return own.err;
}

/* Checks the pending timers, effects and schedules for the sweep. A schedule may address an entity
 * of any shard, so schedules are checked only in an erasure's second sweep, the one for sagas'
 * runs. A deleted entity's timers are skipped, because they end with its history. */
rt_err ac_pending_survey(struct ac_plan *plan)
{
	const struct ac_plan_touched *entity;
	plan->counts.pending = 0;
	if (ac_sweep_is_for_sagas(plan->request)) {
		return pending_walk_rows(plan, rt_bytes_str(AC_SCHEDULES_PID));
	}
	for (size_t cursor = 0; (entity = ps_pid_table_next(&plan->touched, &cursor)) != NULL;) {
		if ((entity->named != 0 || entity->is_ours || entity->has_senders_timer) &&
			!ac_plan_ends_history(plan, entity->pid)) {
			RT_TRY(pending_walk_rows(plan, entity->pid));
		}
	}
	if (plan->request->n_subjects > 0) {
		RT_TRY(pending_walk_rows(plan, rt_bytes_str(AC_REPLACING_PID)));
	}
	return pending_walk_rows(plan, rt_bytes_str(AC_EFFECTS_PID));
}
