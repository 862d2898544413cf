/* survey.c - the first phase of planning a sweep: finds how far into the log the sweep reaches,
 * which records process managers still need, how much of each entity's history may be removed, and
 * which entities an erasure concerns. */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/owners.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/features.h"
#include "actors/sweep/pending.h"
#include "actors/sweep/plan.h"
#include "persistence/sweep/patch.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/shell.h"
#include "runtime/base/text.h"

static uint64_t survey_ago_ms(const struct ac_plan *plan, uint64_t ms)
{
	return plan->now_ms > ms ? plan->now_ms - ms : 0;
}

/* ---- entities ---- */

static bool survey_is_only(const struct ac_plan *plan, struct rt_bytes pid)
{
	return rt_bytes_is(pid, plan->request->entity);
}

/* Returns true if the sweep covers the entity: the request names it, or its hash is in the subset
 * that plan->mask selects to save memory (survey_halve). */
static bool survey_includes(const struct ac_plan *plan, struct rt_bytes pid)
{
	return plan->mask == 0 || survey_is_only(plan, pid) ||
	       ((rt_hash_mix(rt_hash(pid.data, pid.size) + 1) ^ plan->request->id) & plan->mask) ==
		       0;
}

/* Drops half of the entities from the plan, by one more bit of their hashes, to save memory. The
 * sweep's id selects the half. Daily sweeps have consecutive ids, so every entity is swept
 * eventually. */
static void survey_halve(struct ac_plan *plan)
{
	struct ps_pid_table all = plan->entities;
	const struct ac_plan_entity *entity;
	plan->mask = 2 * plan->mask + 1;
	plan->is_partial = plan->is_partial || !ac_sweep_rewrites(plan->request);
	plan->entities = (struct ps_pid_table){.entry_size = all.entry_size};
	for (size_t cursor = 0; (entity = ps_pid_table_next(&all, &cursor)) != NULL;) {
		if (survey_includes(plan, entity->pid)) {
			struct ac_plan_entity *kept =
				ps_pid_table_put(&plan->entities, entity->pid);
			const struct rt_bytes pid = kept->pid;
			*kept = *entity;
			kept->pid = pid;
		} else {
			rt_bytes_free(entity->owners);
		}
	}
	ps_pid_table_clear(&all);
}

static const Troupe__Sweeps__Rule *survey_rule_of(const struct ac_plan *plan, struct rt_bytes type)
{
	for (size_t i = 0; i < plan->request->n_rules; i++) {
		if (rt_bytes_is(type, plan->request->rules[i]->type)) {
			return plan->request->rules[i];
		}
	}
	return NULL;
}

/* Returns true if the tombstone may be removed, which frees the entity's id. It stays if a schedule
 * would recreate the entity. If a retention rule deleted the entity as idle, the id is meant to be
 * reused, so the tombstone waits only until the consumers have read it. */
static bool survey_frees_id(
	const struct ac_plan *plan, uint64_t offset, const struct ps_record *tombstone)
{
	const Troupe__Sweeps__Start *request = plan->request;
	const uint64_t hash = request->n_scheduled > 0 ? ac_id_hash(tombstone->pid) : 0;
	const bool is_old = tombstone->time_ms <= survey_ago_ms(plan, AC_TOMBSTONE_MS);
	if (ac_plan_is_unread_notice(plan, offset, tombstone->pid, false)) {
		return false;
	}
	if (rt_bytes_is(tombstone->by, AC_RETRACT_BY)) {
		return true; /* An import waits to write the entity again. */
	}
	if (rt_bytes_is(tombstone->by, AC_RETENTION_BY) &&
		(is_old || (plan->logs && !ac_plan_is_unread_notice(
						  plan, offset, tombstone->pid, true)))) {
		return true;
	}
	return (is_old || (plan->logs && request->frees && survey_is_only(plan, tombstone->pid))) &&
	       !request->keeps_tombstones &&
	       (request->n_scheduled == 0 ||
		       bsearch(&hash, request->scheduled, request->n_scheduled, sizeof(hash),
			       rt_compare_u64) == NULL);
}

/* Returns the offset below which the entity's records may be removed, if this record is its
 * tombstone, or comes from a carry command and the older events have expired. Otherwise returns
 * 0. */
static uint64_t survey_cut_at(const struct ac_plan *plan, const struct ac_plan_entity *entity,
	uint64_t offset, const struct ps_record *record)
{
	if (offset != plan->upto) {
		return 0; /* The record is too recent. */
	}
	if (plan->request->retracted && !rt_bytes_is(record->by, AC_RETRACT_BY)) {
		return 0;
	}
	if (record->boundary == PS_BOUNDARY_ENDS) {
		return offset + survey_frees_id(plan, offset, record);
	}
	const bool expires = record->boundary == PS_BOUNDARY_BEGINS && entity->seq != 0 &&
			     !entity->may_be_repeated && entity->rule->keep_ms != 0 &&
			     entity->last_ms <= survey_ago_ms(plan, entity->rule->keep_ms);
	return expires ? offset : 0;
}

/* Counts an entity whose records stay because a saga's run needs them. The sweep of an erasure or
 * redaction does not count such entities, so that an unrelated deleted entity cannot make it
 * fail. */
static void survey_count_awaited(
	struct ac_plan *plan, struct rt_bytes pid, const struct ac_pin *pin)
{
	struct rt_bytes type, id;
	if (ac_sweep_rewrites(plan->request) ||
		(plan->request->entity[0] != '\0' && !survey_is_only(plan, pid)) ||
		plan->counts.awaited++ > 0) {
		return;
	}
	ac_pid_split(pid, &type, &id);
	snprintf(plan->awaited_why, sizeof(plan->awaited_why),
		"%.*s/%.*s: its events stay until a run has ended; `troupe process cancel %s "
		"%" PRIu32 ":%" PRIu64 "` would end it now",
		RT_BYTES_ARG(type), RT_BYTES_ARG(id), RT_SHELL_QUOTE(pin->process), pin->shard,
		pin->offset);
}

/* Makes the entity's records below the offset `cut` removable, unless a consumer or a saga's run
 * still needs one of them. */
static rt_err survey_try_cut(struct ac_plan *plan, struct ac_plan_entity *entity, uint64_t cut,
	const struct ps_record *record)
{
	const bool is_carry = record->boundary == PS_BOUNDARY_BEGINS;
	struct rt_bytes type, id;
	struct ac_pin pin;
	ac_pid_split(record->pid, &type, &id);
	const Troupe__Sweeps__Process *holder = ac_plan_find_holder(plan, type, false);
	if (holder != NULL) {
		if (!ac_sweep_rewrites(plan->request)) {
			/* Report the entity as skipped, except in an erasure, which patches the
			 * records that cannot be removed. */
			ac_plan_spare_for(plan, record->pid, holder);
		}
		return RT_OK;
	}
	RT_TRY(ac_sagas_find_run(plan, record->pid, cut, &pin));
	if (pin.offset == 0) {
		RT_TRY(ac_sagas_find_watch(
			plan, record->pid, is_carry ? record->first_seq : UINT64_MAX, &pin));
	}
	if (pin.offset == 0) {
		ac_plan_note_missed(plan, type);
		entity->cut = cut;
		entity->cut_seq = is_carry ? record->first_seq : 0;
	} else if (!entity->is_awaited) {
		entity->is_awaited = true;
		survey_count_awaited(plan, record->pid, &pin);
	}
	return RT_OK;
}

/* Tracks the entity's owners: the people whose personal data it holds (actors/call/owners.h).
 * Returns false for a carry (a record that restates the state) that does not name all owners by
 * itself, because an owner changed since the last scan of the log, or a field was declared personal
 * later. An erasure could then miss an owner once the older events are gone, so the carry command
 * must be sent again. */
static bool survey_note_owners(
	struct ac_plan *plan, struct ac_plan_entity *entity, const struct ps_record *record)
{
	if (!plan->logs || entity->rule == NULL || entity->rule->keep_ms == 0) {
		return true;
	}
	if (entity->seq == 0 || entity->ends != 0) {
		rt_bytes_free(entity->owners);
		entity->owners = record->owners.size > 0 ? rt_bytes_dup(record->owners)
							 : (struct rt_bytes){0};
	}
	ac_subjects_note_owners(&plan->subjects, record, &entity->owners);
	if (record->boundary != PS_BOUNDARY_BEGINS || entity->owners.size == 0) {
		return true;
	}
	struct rt_bytes alone = rt_bytes_dup(record->owners);
	ac_subjects_note_owners(&plan->subjects, record, &alone);
	const bool tells = ac_owners_include(alone, entity->owners);
	rt_bytes_free(alone);
	return tells;
}

/* Keeps a retention rule from the events by which an inlet recognizes a repeated message. */
static void survey_note_repeats(
	struct ac_plan *plan, struct ac_plan_entity *entity, const struct ps_record *record)
{
	const Troupe__Sweeps__Rule *rule = entity->rule;
	if (entity->may_be_repeated || rule == NULL || !ps_id_is_lasting(record->command_id)) {
		return;
	}
	const bool is_recent =
		record->time_ms > survey_ago_ms(plan, AC_INLET_RETRY_DAYS * (uint64_t)AC_DAY_MS);
	entity->may_be_repeated = is_recent || ac_plan_awaits_inlet(plan, record);
	if (entity->may_be_repeated && !is_recent && !ac_sweep_rewrites(plan->request) &&
		plan->request->entity[0] == '\0' && !plan->request->retracted &&
		record->time_ms <=
			survey_ago_ms(plan, rule->keep_ms != 0 ? rule->keep_ms : rule->idle_ms)) {
		ac_plan_spare(plan, record->pid,
			"its events stay until %.*s has caught up; see `troupe inlet list`",
			RT_BYTES_ARG(record->by));
	}
}

static rt_err survey_note_events(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record, struct rt_bytes type)
{
	const Troupe__Sweeps__Rule *rule = survey_rule_of(plan, type);
	const bool is_owner = record->boundary == PS_BOUNDARY_ENDS && offset == plan->upto &&
			      !rt_bytes_is(record->by, AC_RETRACT_BY) &&
			      ac_removals_note_owner(plan, offset, record->pid);
	if ((rule == NULL && record->boundary != PS_BOUNDARY_ENDS) || plan->request->n_owners > 0 ||
		!survey_includes(plan, record->pid)) {
		return RT_OK;
	}
	struct ac_plan_entity *entity = ps_pid_table_put(&plan->entities, record->pid);
	entity->rule = rule;
	const bool is_whole = survey_note_owners(plan, entity, record);
	const uint64_t cut = is_owner   ? offset
			     : is_whole ? survey_cut_at(plan, entity, offset, record)
					: 0;
	if (cut != 0) {
		RT_TRY(survey_try_cut(plan, entity, cut, record));
	}
	entity->seq = record->first_seq + record->event_count - 1;
	entity->ends = record->boundary == PS_BOUNDARY_ENDS ? offset : 0;
	if (record->boundary == PS_BOUNDARY_BEGINS) {
		entity->last_ms = entity->last_ms != 0 ? entity->last_ms : record->time_ms;
		entity->first_ms = is_whole                ? 0
				   : entity->first_ms != 0 ? entity->first_ms
							   : entity->last_ms;
	} else {
		entity->last_ms = ac_copy_written_ms(record);
		survey_note_repeats(plan, entity, record);
		entity->first_ms = entity->first_ms != 0 ? entity->first_ms : entity->last_ms;
		if (rule != NULL && rule->keep_ms != 0 &&
			entity->last_ms <= survey_ago_ms(plan, rule->keep_ms)) {
			plan->counts.old_events += record->event_count;
		}
	}
	if (plan->entities.bytes > (plan->bytes_max != 0 ? plan->bytes_max : AC_PLAN_BYTES)) {
		survey_halve(plan);
	}
	return RT_OK;
}

/* ---- erasures and redactions ---- */

static bool survey_is_redacted(const struct ac_plan *plan, struct rt_bytes pid)
{
	const Troupe__Sweeps__Redaction *redaction = plan->request->redaction;
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	return redaction != NULL && rt_bytes_is(id, redaction->id) &&
	       rt_bytes_is(type, redaction->type);
}

static rt_err survey_note_named(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	struct ac_plan_touched *entity = ps_pid_table_find(&plan->touched, record->pid);
	if ((entity == NULL || entity->named == 0) && !survey_is_redacted(plan, record->pid) &&
		(plan->request->redaction != NULL ||
			!ac_subjects_are_named(&plan->subjects, record))) {
		return RT_OK;
	}
	entity = entity != NULL ? entity : ps_pid_table_put(&plan->touched, record->pid);
	plan->counts.found += entity->named == 0 && !entity->is_ours;
	if (entity->named == 0) {
		struct ac_pin pin;
		RT_TRY(ac_sagas_find_run(plan, record->pid, UINT64_MAX, &pin));
		entity->pin = pin.offset != 0
				      ? memcpy(RT_MUST(malloc(sizeof(pin))), &pin, sizeof(pin))
				      : NULL;
	}
	entity->named = offset;
	entity->was_changed = entity->was_changed || record->patches > 0;
	plan->counts.found_deleted += record->boundary == PS_BOUNDARY_ENDS;
	return plan->counts.found * sizeof(*entity) <= AC_PLAN_BYTES / 4
		       ? RT_OK
		       : rt_errinfo_set(&plan->info, RT_E_TOOLARGE,
				 "the subjects have too many entities for one erasure; name fewer "
				 "of them");
}

static void survey_note_copy(struct ac_plan *plan, const struct ps_record *record)
{
	const struct rt_bytes kind =
		plan->request->n_subjects > 0 && plan->copy_count < AC_COPIES_MAX
			? ac_subjects_find_original(&plan->subjects, record)
			: (struct rt_bytes){0};
	struct rt_bytes type, id;
	if (kind.size == 0) {
		return;
	}
	ac_pid_split(record->pid, &type, &id);
	char *name = rt_text_format("%.*s/%.*s", RT_BYTES_ARG(kind), RT_BYTES_ARG(id));
	for (size_t i = 0; i < plan->copy_count; i++) {
		if (strcmp(plan->copies[i], name) == 0) {
			/* This copied entity is already listed. It can come up repeatedly, because
			 * the record of each carry command (actors/entity/carry.h) names its
			 * original again. */
			free(name);
			return;
		}
	}
	plan->copies[plan->copy_count++] = name;
}

static rt_err survey_note_tombstone(struct ac_plan *plan, const Troupe__Removals__Owned *owned)
{
	struct ps_record record;
	struct rt_bytes bytes;
	RT_TRY(ps_store_get(plan->store, plan->shard, owned->offset, &bytes, &plan->info));
	rt_err err = ps_record_decode(bytes, &record);
	record.owners = rt_bytes_of(owned->owners.data, owned->owners.len);
	if (err == RT_OK && record.event_count > 0) {
		survey_note_copy(plan, &record);
	}
	if (err == RT_OK && record.event_count > 0 &&
		ac_subjects_are_named(&plan->subjects, &record)) {
		struct ac_plan_touched *entity = ps_pid_table_put(&plan->touched, record.pid);
		rt_bytes_free(entity->owners);
		entity->owners = rt_bytes_dup(record.owners);
		err = entity->named == 0 ? survey_note_named(plan, owned->offset, &record) : RT_OK;
	}
	rt_bytes_free(bytes);
	return err;
}

/* Checks whether the tombstones listed in the record's removal log entries (removal_log.h) hold
 * data to be erased. Such an entry may be all that still says whose data a tombstone holds. */
static rt_err survey_note_entries(struct ac_plan *plan, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	rt_err err = RT_OK;
	while (err == RT_OK && ps_timers_next(&rest, &packed, &row)) {
		Troupe__Removals__Entry *entry = ac_removal_entry_of(&row);
		for (size_t i = 0; err == RT_OK && entry != NULL && i < entry->n_owned; i++) {
			err = survey_note_tombstone(plan, entry->owned[i]);
		}
		troupe__removals__entry__free_unpacked(entry, NULL);
	}
	return err;
}

/* Adds a patched entity to plan->touched, so that the sweep strips the stored command replies from
 * its records. Skips an old, applied patch of another erasure or redaction, because an earlier
 * sweep has stripped those replies. */
static rt_err survey_note_patch(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	Troupe__Patch *patch = ps_patch_unpack(record);
	const bool is_pending = offset > ps_sweep_status_of(plan->store, plan->shard).applied;
	bool is_ours = survey_is_redacted(plan, record->pid);
	if (patch == NULL) {
		return rt_errinfo_set(&plan->info, RT_E_CORRUPT, "a patch is malformed");
	}
	for (size_t i = 0; i < patch->n_subjects; i++) {
		is_ours |= ac_subjects_have_hash(&plan->subjects,
			rt_bytes_of(patch->subjects[i].data, patch->subjects[i].len));
	}
	if (is_ours && patch->erasure == plan->request->id && offset <= plan->first_committed) {
		/* An earlier leader has begun this erasure, and its report is lost. */
		ac_plan_count_patch(
			plan, ps_pid_table_put(&plan->touched, record->pid), patch->events);
	}
	troupe__patch__free_unpacked(patch, NULL);
	if (is_pending) {
		ac_removals_note_type(plan, record->pid, true);
	}
	if (is_ours || is_pending || record->time_ms > survey_ago_ms(plan, AC_TOMBSTONE_MS)) {
		struct ac_plan_touched *entity = ps_pid_table_put(&plan->touched, record->pid);
		plan->counts.found += is_ours && entity->named == 0 && !entity->is_ours;
		plan->patched = is_ours ? offset : plan->patched;
		entity->patched = offset;
		entity->patched_ms = record->time_ms;
		entity->is_ours = entity->is_ours || is_ours;
		entity->told = is_ours ? offset : entity->told;
	}
	return RT_OK;
}

static void survey_note_old_rows(
	struct ac_plan *plan, uint64_t offset, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	plan->has_old_rows = plan->has_old_rows || ac_plan_is_old_step(plan, offset, record);
	while (ps_timers_next(&rest, &packed, &row)) {
		/* A command without events names its sender only in the timers that it sets. */
		if (ac_subjects_find_sender(&plan->subjects, row.metadata, NULL) != NULL) {
			struct ac_plan_touched *entity =
				ps_pid_table_put(&plan->touched, record->pid);
			entity->has_senders_timer = plan->has_old_rows = true;
		}
		plan->has_old_rows = plan->has_old_rows || ac_pending_may_be_copy(plan, &row);
	}
}

/* ---- the log ---- */

static rt_err survey_take_record(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record)
{
	struct ac_plan *plan = arg;
	struct rt_bytes type, id;
	(void)bytes;
	if (plan->request->now ||
		(record->kind == PS_KIND_COMMAND &&
			ac_copy_written_ms(record) <= survey_ago_ms(plan, AC_DAY_MS))) {
		plan->upto = offset;
	}
	if (record->kind == PS_KIND_COMMAND) {
		ac_pid_split(record->pid, &type, &id);
		ac_plan_note_stops(plan, offset, record);
		if (plan->request->n_subjects > 0) {
			survey_note_old_rows(plan, offset, record);
		}
		if (ac_sweep_is_for_sagas(plan->request)) {
			ac_sagas_take(plan, record);
		} else if (rt_bytes_is(record->pid, AC_REMOVAL_LOG_PID) &&
			   plan->request->n_subjects + plan->request->n_owners > 0) {
			return survey_note_entries(plan, record);
		} else if (record->event_count > 0) {
			RT_TRY(survey_note_events(plan, offset, record, type));
			survey_note_copy(plan, record);
			return ac_sweep_rewrites(plan->request)
				       ? survey_note_named(plan, offset, record)
				       : RT_OK;
		}
	}
	return record->kind == PS_KIND_PATCH ? survey_note_patch(plan, offset, record) : RT_OK;
}

rt_err ac_plan_survey(struct ac_plan *plan)
{
	const uint64_t first = ps_store_first_offset(plan->store, plan->shard);
	if (plan->next == 0) {
		troupe__sweeps__counts__init(&plan->counts);
		plan->entities.entry_size = sizeof(struct ac_plan_entity);
		plan->touched.entry_size = sizeof(struct ac_plan_touched);
		plan->logs = ac_feature_is_on(plan->registry, AC_FEATURE_REMOVALS);
		ac_subjects_init(&plan->subjects, plan->registry, plan->request);
		plan->stops = RT_MUST(calloc(plan->request->n_processes + 1, sizeof(*plan->stops)));
		plan->next = first;
		RT_TRY(ac_replaced_load(
			&plan->replaced, plan->store, plan->shard, plan->committed, &plan->info));
		RT_TRY(ac_sagas_load(plan));
		RT_TRY(ac_removals_load(plan));
	}
	if (ac_sweep_is_for_sagas(plan->request) && !plan->sagas.has_rows) {
		return ac_pending_survey(plan);
	}
	RT_TRY(ac_plan_read(plan, plan->committed, survey_take_record, plan));
	if (plan->next <= plan->committed) {
		return RT_E_AGAIN;
	}
	plan->next = first;
	return plan->request->n_subjects > 0 || plan->request->redaction != NULL ||
			       ac_sweep_is_for_sagas(plan->request)
		       ? ac_pending_survey(plan)
		       : RT_OK;
}
