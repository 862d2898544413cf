/* holders.c - finds the records that process managers and other consumers still need. */
#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/sweep/plan.h"
#include "actors/system/journal_type.h"
#include "actors/system/progress.h"
#include "persistence/key.h"
#include "proto/shard_offsets.h"
#include "runtime/base/search.h"

static bool process_follows(const Troupe__Sweeps__Process *process, struct rt_bytes type)
{
	return process->n_types == 0 || rt_search_strings(process->types, process->n_types, type);
}

static bool process_has_passed(
	const Troupe__Sweeps__Process *process, uint32_t shard, uint64_t offset)
{
	return offset <= (shard < process->n_offsets ? process->offsets[shard] : 0);
}

static bool process_gets_event(
	const Troupe__Sweeps__Process *process, const struct ps_record *record)
{
	struct rt_bytes rest = record->events;
	struct ps_event event;
	while ((process->outlet || !ac_copy_is_by(record->by)) &&
		ps_record_next_event(&rest, &event)) {
		if (!ac_event_is_deleted(event.manifest) &&
			(process->tag[0] == '\0' ||
				ps_event_has_tag(&event, rt_bytes_str(process->tag)))) {
			return true;
		}
	}
	return false;
}

/* Returns true if the process manager has stored the outcome of the command at `offset`, which it
 * sent for the event at `trigger`. The checkpoint cannot tell, because it also passes runs that
 * have not ended. `answered` has an offset per shard: when it was read, the runs of all events up
 * to there had stored all their commands' outcomes. A run may have sent a command since, so the
 * result is false for records that were committed later. */
static bool process_has_outcome(const struct ac_plan *plan, const Troupe__Sweeps__Process *process,
	uint64_t offset, struct pr_shard_offset trigger)
{
	const Troupe__Sweeps__Start *request = plan->request;
	return process->n_answered == 0 ||
	       (trigger.shard < process->n_answered &&
		       trigger.offset <= process->answered[trigger.shard] &&
		       plan->shard < request->n_committed &&
		       offset <= request->committed[plan->shard]);
}

static bool process_has_sent(const Troupe__Sweeps__Process *process, const struct ps_record *record)
{
	return !process->outlet && record->depends_on.size > 0 && record->command_id.size >= 4 &&
	       ps_get_u32(record->command_id.data) == ac_process_key(process->name);
}

/* Returns true if the process manager sent the record's command and may resend it, so that the
 * record is needed to answer the retry. It may resend until its checkpoint has passed the
 * triggering event and it has stored the command's outcome. Its command ids are recognized by their
 * prefix, the ac_process_key of its name. */
static bool process_may_repeat(const struct ac_plan *plan, const Troupe__Sweeps__Process *process,
	uint64_t offset, const struct ps_record *record)
{
	struct pr_shard_offsets causes;
	if (!process_has_sent(process, record) ||
		pr_shard_offsets_parse(record->depends_on, UINT32_MAX, &causes) != NULL) {
		return false;
	}
	for (size_t i = 0; i < causes.count; i++) {
		if (!process_has_passed(process, causes.at[i].shard, causes.at[i].offset) ||
			!process_has_outcome(plan, process, offset, causes.at[i])) {
			return true;
		}
	}
	return false;
}

static bool process_awaits(const Troupe__Sweeps__Process *process, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	struct rt_bytes type, id;
	if (process_has_passed(process, shard, offset)) {
		return false;
	}
	ac_pid_split(record->pid, &type, &id);
	return process_follows(process, type) && process_gets_event(process, record);
}

bool ac_plan_is_unread_notice(
	const struct ac_plan *plan, uint64_t offset, struct rt_bytes pid, bool by_anybody)
{
	struct rt_bytes type, id;
	bool is = false;
	ac_pid_split(pid, &type, &id);
	for (size_t i = 0; !is && i < plan->request->n_processes; i++) {
		const Troupe__Sweeps__Process *process = plan->request->processes[i];
		is = process->outlet && (by_anybody || !process->passed_over) &&
		     process_follows(process, type) &&
		     !process_has_passed(process, plan->shard, offset);
	}
	return is;
}

const char *ac_plan_find_reader(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	for (size_t i = 0; i < plan->request->n_processes; i++) {
		const Troupe__Sweeps__Process *process = plan->request->processes[i];
		if (!process->outlet && process_awaits(process, plan->shard, offset, record)) {
			return process->name;
		}
	}
	return NULL;
}

const char *ac_plan_find_sender(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	for (size_t i = 0; i < plan->request->n_processes; i++) {
		if (process_may_repeat(plan, plan->request->processes[i], offset, record)) {
			return plan->request->processes[i]->name;
		}
	}
	return NULL;
}

bool ac_plan_is_old_step(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	bool is_known = false;
	if (!plan->logs || !rt_bytes_has_prefix(record->pid, AC_JOURNAL_TYPE "|")) {
		return false;
	}
	for (size_t i = 0; !is_known && i < plan->request->n_processes; i++) {
		is_known = process_has_sent(plan->request->processes[i], record);
	}
	return is_known && ac_plan_find_sender(plan, offset, record) == NULL;
}

bool ac_plan_awaits_inlet(const struct ac_plan *plan, const struct ps_record *record)
{
	const size_t prefix = strlen(AC_INLET_BY);
	if (!rt_bytes_has_prefix(record->by, AC_INLET_BY)) {
		return false;
	}
	const struct rt_bytes name =
		rt_bytes_of(record->by.data + prefix, record->by.size - prefix);
	for (size_t i = 0; i < plan->request->n_late_inlets; i++) {
		const Troupe__Sweeps__LateInlet *late = plan->request->late_inlets[i];
		if (record->time_ms >= late->since_ms &&
			(late->name[0] == '\0' || rt_bytes_is(name, late->name))) {
			return true;
		}
	}
	return false;
}

void ac_plan_note_stops(struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	for (size_t i = 0; i < plan->request->n_processes; i++) {
		const Troupe__Sweeps__Process *process = plan->request->processes[i];
		struct ac_plan_stop *stop = &plan->stops[i];
		if (stop->event == 0 && process_awaits(process, plan->shard, offset, record)) {
			stop->event = offset;
		}
		if (stop->command == 0 && process_may_repeat(plan, process, offset, record)) {
			stop->command = offset;
		}
	}
}

const Troupe__Sweeps__Process *ac_plan_find_holder(
	const struct ac_plan *plan, struct rt_bytes type, bool passed_over)
{
	for (size_t i = 0; i < plan->request->n_processes; i++) {
		const Troupe__Sweeps__Process *process = plan->request->processes[i];
		if (!process->passed_over == !passed_over &&
			(plan->stops[i].command != 0 ||
				(plan->stops[i].event != 0 && process_follows(process, type)))) {
			return process;
		}
	}
	return NULL;
}

void ac_plan_spare_for(
	struct ac_plan *plan, struct rt_bytes pid, const Troupe__Sweeps__Process *holder)
{
	const char *kind = holder->outlet ? "outlet" : "process manager";
	const char *command = holder->outlet ? "outlet" : "process";
	if (holder->subscription != 0) {
		kind = holder->database[0] != '\0' ? "projection" : "subscription";
		command = "projection";
	}
	ac_plan_spare(plan, pid, "%s %s has not handled all earlier events; see `troupe %s list`",
		kind, holder->name, command);
}

/* Notes, for the sweep's report, a subscription that loses unread events of this type. Projections
 * are not named there: a projection that misses events stops, and reports that itself. */
void ac_plan_note_missed(struct ac_plan *plan, struct rt_bytes type)
{
	for (size_t i = 0; i < plan->request->n_processes; i++) {
		const Troupe__Sweeps__Process *process = plan->request->processes[i];
		if (process->passed_over && process->database[0] == '\0' &&
			plan->stops[i].event != 0 && process_follows(process, type)) {
			plan->missed_by = process->name;
		}
	}
}
