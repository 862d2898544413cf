/* describe.c - the second phase of a sweep's plan: decides for each record whether it is removed or
 * stripped of its reply, and which of its timers stay. */
#include <stdio.h>

#include "actors/call/call.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/owners.h"
#include "actors/sweep/plan.h"
#include "actors/system/journal_type.h"
#include "persistence/index/timer_rows.h"
#include "persistence/sweep/patch.h"

#define PENDING_MAX 32768u /* most pending timers in one range, so that it fits into a record */

struct describing {
	struct ac_plan *plan;
	struct ps_sweep_range range;
	bool changes; /* the range changes something that earlier sweeps have not */
};

/* ---- timers ---- */

struct timer_search {
	struct rt_bytes name;
	uint64_t ticket;
	bool found;
};

static bool describe_visit_timer(void *arg, const struct ps_timer_row *row)
{
	struct timer_search *search = arg;
	search->found =
		row->ticket == search->ticket && rt_bytes_equal(row->timer.name, search->name);
	return false;
}

/* Checks whether a timer is still pending. The stored timers may be newer than the records that the
 * sweep covers, which is harmless because an ended timer never comes back. A deleted entity's
 * timers end with its history, but its effects belong to the shard and stay. */
static rt_err describe_find_timer(
	struct ac_plan *plan, struct rt_bytes owner, struct timer_search *search)
{
	const struct ps_timer_walk walk = {
		plan->store, plan->shard, describe_visit_timer, search, &plan->info};
	return ac_plan_ends_history(plan, owner) ? RT_OK
						 : ps_timers_named(&walk, owner, search->name);
}

static rt_err describe_timers(
	struct describing *describing, uint64_t offset, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer timer;
	for (uint32_t i = 0; ps_timers_next(&rest, &packed, &timer); i++) {
		struct timer_search search = {timer.name, ps_ticket(offset, i), false};
		if (timer.due_ms == 0) {
			continue;
		}
		RT_TRY(describe_find_timer(
			describing->plan, timer.pid.size > 0 ? timer.pid : record->pid, &search));
		if (search.found) {
			ps_sweep_range_keep_timer(&describing->range, search.ticket);
		} else if (!rt_bytes_is(timer.queue, AC_REMOVAL_LOG_QUEUE)) {
			describing->plan->counts.timers++;
		}
	}
	return RT_OK;
}

/* ---- records ---- */

/* Returns true if a timer sent the record's command. Such a record is never looked up by command id
 * to detect a retry. */
static bool describe_is_fired(const struct ac_plan *plan, const struct ps_record *record)
{
	char prefix[32];
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer timer;
	if (!ps_timers_next(&rest, &packed, &timer) || timer.due_ms != 0) {
		return false;
	}
	snprintf(prefix, sizeof(prefix), "timer:%u:", plan->shard);
	return rt_bytes_has_prefix(record->command_id, prefix);
}

/* Returns true if the record is obsolete. A record without events is needed only for its pending
 * timers, and to recognize a retry. */
static bool describe_is_waste(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	const bool lasts =
		ps_id_is_lasting(record->command_id) &&
		(record->time_ms + AC_TOMBSTONE_MS > plan->now_ms ||
			rt_bytes_has_prefix(record->pid, AC_JOURNAL_TYPE "|" AC_INLET_ARRIVALS) ||
			ac_plan_awaits_inlet(plan, record));
	return record->event_count == 0 && !lasts &&
	       (record->command_id.size == 0 || offset + PS_DEDUPE_WINDOW <= plan->upto ||
		       describe_is_fired(plan, record) ||
		       ac_plan_is_old_step(plan, offset, record));
}

static void describe_count_entity(struct ac_plan *plan, struct ac_plan_entity *entity,
	uint64_t offset, const struct ps_record *record)
{
	if (offset == entity->ends) {
		/* The tombstone's record has other events too. Even a projection that was rebuilt
		 * since the deletion may have read them, so report that this type loses data. */
		if (record->event_count > 1) {
			ac_removals_note_type(plan, entity->pid, false);
		}
		plan->frees_ids = true;
		/* With `troupe sweep --free ENTITY`, only the named entity's tombstone is
		 * counted. */
		plan->counts.tombstones +=
			!plan->request->frees || rt_bytes_is(entity->pid, plan->request->entity);
	} else if (entity->seq != 0) {
		*(entity->ends != 0 ? &plan->counts.deleted : &plan->counts.expired) += 1;
		entity->seq = 0; /* Count each entity only once. */
		if (entity->ends != 0) {
			ac_removals_note_type(plan, entity->pid, false);
		}
	}
}

/* Collects the people whose personal data a deleted entity holds. When the scan reaches the
 * entity's tombstone, stores them in the log of removals (removal_log.h). Once the entity's events
 * are removed, a later erasure could not otherwise tell whose data the tombstone holds. Call this
 * before describe_count_entity. */
static void describe_owners(struct ac_plan *plan, struct ac_plan_entity *entity, uint64_t offset,
	const struct ps_record *record)
{
	if (offset < entity->ends && offset < entity->cut) {
		if (entity->seq != 0) {
			rt_bytes_free(entity->owners);
			entity->owners = record->owners.size > 0 ? rt_bytes_dup(record->owners)
								 : (struct rt_bytes){0};
		}
		ac_subjects_note_owners(&plan->subjects, record, &entity->owners);
	} else if (offset == entity->ends && offset == entity->cut && entity->seq == 0 &&
		   entity->owners.size > 0 &&
		   (record->event_count > 1 || record->metadata.size + record->answer.size > 0 ||
			   ac_owners_get(entity->owners, "", &(uint64_t){0}))) {
		ac_removals_add_owners(plan, offset, entity->owners);
	}
}

/* Strips the reply or refusal from a record of an entity whose events were erased or redacted,
 * because the node cannot tell whether that text repeats a replaced value. */
static void describe_strip(
	struct describing *describing, uint64_t offset, const struct ps_record *record)
{
	struct ac_plan *plan = describing->plan;
	const struct ac_plan_touched *entity = ps_pid_table_find(&plan->touched, record->pid);
	const bool is_due = record->stripped == PS_STRIPPED_NOT && entity != NULL &&
			    (offset < entity->patched || entity->is_ours);
	const char *process = is_due ? ac_plan_find_sender(plan, offset, record) : NULL;
	if (process != NULL) {
		ac_plan_spare(plan, record->pid,
			"a reply stays, because process manager %s may still need it; see `troupe "
			"process list`",
			process);
	} else if (is_due || record->stripped != PS_STRIPPED_NOT) {
		ps_sweep_range_strip(&describing->range, offset);
		plan->counts.stripped += is_due && record->answer.size + record->refusal.size > 0;
	}
}

static rt_err describe_command(
	struct describing *describing, uint64_t offset, size_t size, const struct ps_record *record)
{
	struct ac_plan *plan = describing->plan;
	struct ac_plan_entity *entity = ps_pid_table_find(&plan->entities, record->pid);
	const bool is_cut = entity != NULL && offset < entity->cut;
	if (is_cut || describe_is_waste(plan, offset, record)) {
		ps_sweep_range_remove(&describing->range, offset, offset);
	} else {
		describe_strip(describing, offset, record);
	}
	if (entity != NULL && entity->ends != 0 && record->event_count > 0 && plan->logs) {
		describe_owners(plan, entity, offset, record);
	}
	if (is_cut && record->event_count > 0) {
		describe_count_entity(plan, entity, offset, record);
		ac_removals_add_events(plan, offset, record, entity->ends != 0);
		plan->counts.events += record->event_count - (offset == entity->ends);
	}
	RT_TRY(describe_timers(describing, offset, record));
	const enum ps_sweep_effect effect =
		ps_sweep_range_effect(&describing->range, offset, record);
	describing->changes = describing->changes || effect != PS_SWEEP_KEEPS;
	/* If the sweep changes or removes this record of a deleted entity, keep the tombstone until
	 * the next sweep. This sweep may end the entity's timers; without the tombstone, a timer
	 * that fires meanwhile would create the entity again. */
	if (is_cut && effect != PS_SWEEP_KEEPS && offset < entity->ends) {
		entity->cut = entity->cut > entity->ends ? entity->ends : entity->cut;
	}
	plan->counts.records += effect == PS_SWEEP_REMOVES;
	plan->counts.bytes += effect == PS_SWEEP_REMOVES ? size : 0;
	return describing->range.pending.count < PENDING_MAX ? RT_OK : RT_E_FULL;
}

/* Removes a patch record if it is obsolete. The patch stays as long as any record that it changed,
 * because lagging replicas and restores need it. Like a tombstone, it also stays until the
 * projections have read it. */
static rt_err describe_patch(
	struct describing *describing, uint64_t offset, const struct ps_record *record)
{
	struct ac_plan *plan = describing->plan;
	struct ps_record changed = {0};
	struct rt_bytes bytes;
	if (record->time_ms + AC_TOMBSTONE_MS > plan->now_ms ||
		ac_plan_is_unread_notice(plan, offset, record->pid, false)) {
		return RT_OK;
	}
	Troupe__Patch *patch = ps_patch_unpack(record);
	const uint64_t last = patch != NULL && patch->n_records > 0
				      ? patch->records[patch->n_records - 1]->offset
				      : offset;
	troupe__patch__free_unpacked(patch, NULL);
	RT_TRY(ps_store_get(plan->store, plan->shard, last, &bytes, &plan->info));
	if (ps_record_decode(bytes, &changed) == RT_OK && changed.event_count == 0 &&
		ac_removals_add_patch(plan, offset, record)) {
		ps_sweep_range_remove(&describing->range, offset, offset);
		describing->changes = true;
	}
	rt_bytes_free(bytes);
	return RT_OK;
}

static rt_err describe_take(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record)
{
	struct describing *describing = arg;
	struct ac_plan *plan = describing->plan;
	if (record->kind == PS_KIND_COMMAND) {
		return describe_command(describing, offset, bytes.size, record);
	}
	if (record->kind == PS_KIND_PATCH) {
		return describe_patch(describing, offset, record);
	}
	if (record->kind == PS_KIND_REMOVED) {
		ps_sweep_range_remove(&describing->range, plan->next, offset);
	} else if (ps_record_is_sweep(record)) {
		const enum ac_replaced_verdict verdict =
			ac_replaced_judge(&plan->replaced, offset, describing->range.from);
		if (verdict != AC_REPLACED_NOT) {
			ps_sweep_range_remove(&describing->range, offset, offset);
		}
		describing->changes = describing->changes || verdict == AC_REPLACED_ALREADY;
	}
	return RT_OK;
}

rt_err ac_plan_describe(struct ac_plan *plan)
{
	struct describing describing = {.plan = plan, .range.from = plan->next};
	const rt_err err = ac_plan_read(plan, plan->upto, describe_take, &describing);
	describing.range.upto = plan->next - 1;
	if (err == RT_OK && describing.changes) {
		plan->packed = ps_sweep_range_pack(&describing.range);
	}
	ac_replaced_end_range(&plan->replaced, &describing.range, describing.changes);
	ps_sweep_range_done(&describing.range);
	if (err != RT_OK || plan->next <= plan->upto) {
		return err != RT_OK ? err : RT_E_AGAIN;
	}
	ac_removals_conclude(plan);
	return RT_OK;
}
