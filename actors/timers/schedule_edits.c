/* schedule_edits.c - the operators' commands Add, Pause, Resume, Run and Remove for schedules. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/declared.h"
#include "actors/entity/reply.h"
#include "actors/system/progress.h"
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/instant.h"
#include "runtime/calendar/rule.h"

/* An edit of a schedule, as prepared by the reader thread. */
struct edit {
	/* The schedule after the edit, except that a Pause has not been applied to it yet. */
	struct ps_timer schedule;
	Troupe__Timers__Item *item;
	uint64_t ticket; /* ps_ticket of the stored row, to detect a later change; 0 if none */
	uint8_t to[PS_PID_MAX];
};

static bool schedule_is_paused(const struct ps_timer *schedule)
{
	return ac_queue_kind_of(schedule->queue) == AC_OF_INACTIVE;
}

static bool schedule_is_due(const struct ps_timer *schedule, uint64_t now_ms)
{
	return !schedule_is_paused(schedule) && schedule->due_ms <= now_ms;
}

static size_t schedule_skip_blanks(struct rt_bytes json, size_t at)
{
	while (at < json.size && isspace(json.data[at])) {
		at++;
	}
	return at;
}

/* Compares valid JSON, ignoring whitespace between tokens. An empty payload is {}. */
static bool schedule_payloads_equal(struct rt_bytes one, struct rt_bytes other)
{
	bool quoted = false, escaped = false;
	one = one.size > 0 ? one : rt_bytes_str("{}");
	other = other.size > 0 ? other : rt_bytes_str("{}");
	for (size_t i = 0, k = 0;; i++, k++) {
		if (!quoted) {
			i = schedule_skip_blanks(one, i);
			k = schedule_skip_blanks(other, k);
		}
		if (i == one.size || k == other.size || one.data[i] != other.data[k]) {
			return i == one.size && k == other.size;
		}
		quoted = quoted != (one.data[i] == '"' && !escaped);
		escaped = !escaped && one.data[i] == '\\';
	}
}

static bool schedule_is_unchanged(const struct ps_timer *added, const struct ps_timer *old)
{
	return rt_bytes_equal(added->what, old->what) && rt_bytes_equal(added->to, old->to) &&
	       rt_bytes_equal(added->command, old->command) &&
	       schedule_payloads_equal(added->payload, old->payload) &&
	       added->skips == old->skips && rt_bytes_equal(added->metadata, old->metadata);
}

/* Merges an added schedule with the old one of the same name. An Add replaces the definition, but
 * keeps the paused state, the last run, and a run that is due. The due run keeps its time, and
 * therefore its command id. */
static struct ps_timer schedule_merge(
	struct ps_timer added, const struct ps_timer *old, uint64_t now_ms)
{
	added.since_ms = old->since_ms;
	if (schedule_is_paused(old)) {
		added.queue = rt_bytes_str(AC_QUEUE_PAUSED);
	} else if (schedule_is_due(old, now_ms) || rt_bytes_equal(added.what, old->what)) {
		added.due_ms = old->due_ms;
		added.carried = old->carried || !rt_bytes_equal(added.what, old->what);
	}
	return added;
}

static rt_err edit_add(struct ac_scan *scan, struct edit *edit, const struct rt_rule *rule)
{
	const Troupe__Timers__Ask *ask = scan->ask;
	const char *text = rt_rule_text(rule);
	struct ps_timer *schedule = &edit->schedule;
	schedule->queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
	schedule->due_ms = rt_rule_next(rule, scan->now_ms);
	schedule->what = rt_bytes_str(RT_MUST(rt_arena_copy(&scan->arena, text, strlen(text))));
	schedule->to = ac_ask_pid(ask, edit->to);
	schedule->command = rt_bytes_str(ask->command);
	schedule->json = true;
	schedule->by = scan->call->in.by;
	schedule->metadata = scan->call->in.metadata;
	schedule->skips = strcmp(ask->missed, "skip") == 0;
	if (schedule->due_ms == 0) {
		return rt_errinfo_set(&scan->info, RT_E_INVAL, "field rule: never fires again");
	}
	struct ps_timer shown = *schedule;
	if (edit->ticket != 0) {
		const struct ps_timer old = ac_timer_decode(scan->rows);
		shown = schedule_is_unchanged(schedule, &old)
				? old
				: schedule_merge(*schedule, &old, scan->now_ms);
	}
	edit->item = ac_listing_item(scan, &shown);
	/* Replace the item's warnings by those for the calendar rule as the user typed it, which
	 * are more helpful than those for its stored form. */
	edit->item->n_warnings = 0;
	for (uint32_t i = 0; rt_rule_warning(rule, i) != NULL; i++) {
		ac_listing_warn(scan, edit->item, rt_rule_warning(rule, i));
	}
	return RT_OK;
}

static rt_err edit_read_rule(struct ac_scan *scan, struct edit *edit)
{
	struct rt_rule *rule = NULL;
	if (rt_rule_parse(scan->ask->rule, &rule, &scan->info) != RT_OK) {
		return rt_errinfo_wrap(&scan->info, RT_E_INVAL, "field rule");
	}
	rt_err err = edit_add(scan, edit, rule);
	rt_rule_free(rule);
	return err;
}

static rt_err edit_resume(struct ac_scan *scan, struct ps_timer *schedule)
{
	struct rt_rule *rule = NULL;
	RT_TRY(ac_schedule_rule(schedule, &rule, &scan->info));
	schedule->queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
	schedule->due_ms = rt_rule_next(rule, scan->now_ms);
	schedule->carried = false;
	rt_rule_free(rule);
	return schedule->due_ms != 0 ? RT_OK
				     : rt_errinfo_set(&scan->info, RT_E_INVAL,
					       "the schedule's rule never fires again");
}

/* Collects the stored row of a schedule, and the rows of the extra firings that an operator has
 * requested. Their names are the schedule's name, AC_RUN_MARK and a suffix, so they sort right
 * after it. */
static bool edit_visit(void *arg, const struct ps_timer_row *row)
{
	struct ac_scan *scan = arg;
	struct rt_bytes name = row->timer.name;
	size_t size = strlen(scan->ask->name);
	return name.size >= size && memcmp(name.data, scan->ask->name, size) == 0 &&
	       (name.size == size || name.data[size] == AC_RUN_MARK) && ac_scan_keep(scan, row);
}

static rt_err edit_read(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	struct edit *edit = scan->result;
	struct ps_timer *schedule = &edit->schedule;
	enum ac_operation_id verb = scan->call->operation;
	walk->visit = edit_visit;
	RT_TRY(ps_timers_named(walk, schedule->pid, schedule->name));
	scan->more = false;
	if (scan->rows != NULL && rt_bytes_equal(scan->rows->name, schedule->name)) {
		edit->ticket = scan->rows->due.ticket;
	}
	if (verb == AC_OP_TIMERS_ADD) {
		return edit_read_rule(scan, edit);
	}
	if (edit->ticket == 0) {
		return RT_OK;
	}
	*schedule = ac_timer_decode(scan->rows);
	if (verb == AC_OP_TIMERS_RESUME && schedule_is_paused(schedule)) {
		RT_TRY(edit_resume(scan, schedule));
	}
	edit->item = ac_listing_item(scan, schedule);
	return RT_OK;
}

static void edit_write(struct ac_scan *scan, struct edit *edit)
{
	const struct rt_bytes id = scan->call->in.command_id;
	struct ps_timer schedule = edit->schedule;
	char run[PS_TIMER_NAME_MAX + 1];
	switch (scan->call->operation) {
	case AC_OP_TIMERS_PAUSE:
		schedule.queue = rt_bytes_str(AC_QUEUE_PAUSED);
		ac_listing_pause(scan, edit->item);
		break;
	/* A Run request fires the schedule once, through a row named after the request's id. A
	 * retried request gives the same name, and so the same command id. */
	case AC_OP_TIMERS_RUN:
		snprintf(run, sizeof(run), "%s%c%016" PRIx64, scan->ask->name, AC_RUN_MARK,
			rt_hash(id.data, id.size));
		schedule.name = rt_bytes_str(run);
		schedule.queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
		schedule.due_ms = ac_timers_due_now(scan->timers);
		schedule.what.size = 0;
		break;
	case AC_OP_TIMERS_REMOVE:
		for (const struct ac_timer *row = scan->rows->next; row != NULL; row = row->next) {
			ac_timers_write(scan->timers,
				&(struct ps_timer){.pid = row->pid, .name = row->name}, 1);
		}
		schedule = (struct ps_timer){.pid = schedule.pid, .name = schedule.name};
		edit->item = NULL;
		break;
	default:
		break;
	}
	ac_timers_write(scan->timers, &schedule, 1);
	ac_edits_answer(scan, 1, edit->item);
}

/* Adds a warning to the response if the replaced schedule, `old`, is paused and so stays paused, or
 * has a firing due that the change affects. */
static void edit_warn(
	struct ac_scan *scan, struct edit *edit, const struct ps_timer *old, uint64_t now_ms)
{
	char due[RT_INSTANT_CHARS], text[AC_TIMER_ERROR_MAX];
	const struct ps_timer *added = &edit->schedule;
	if (schedule_is_paused(old)) {
		ac_listing_warn(scan, edit->item, "the schedule stays paused until it is resumed");
	} else if (schedule_is_due(old, now_ms) && !schedule_is_unchanged(added, old)) {
		rt_instant_print(old->due_ms, due);
		snprintf(text, sizeof(text), "the run that was due at %.19sZ %s%s", due,
			added->skips ? "is skipped unless it is still on time"
				     : "is still sent, as the schedule is now",
			rt_bytes_equal(added->to, old->to)
				? ""
				: "; an attempt in flight may reach the former entity too");
		ac_listing_warn(scan, edit->item, text);
	}
}

/* Replaces an existing schedule. Merges the edit again, this time with the current row `now`,
 * because the schedule may have fired since the reader thread read the row. */
static void edit_replace(struct ac_scan *scan, struct edit *edit, const struct ac_timer *now)
{
	const struct ps_timer old = ac_timer_decode(now);
	const uint64_t now_ms = ac_host_wall_ms(ac_timers_host(scan->timers));
	edit_warn(scan, edit, &old, now_ms);
	if (schedule_is_unchanged(&edit->schedule, &old)) {
		ac_edits_answer(scan, 0, edit->item);
	} else if (ac_timers_may_write(scan->timers, scan->call)) {
		edit->schedule = schedule_merge(edit->schedule, &old, now_ms);
		edit_write(scan, edit);
	} else {
		ac_timers_answer_later(scan->timers, scan->call);
	}
}

static void edit_done(struct ac_scan *scan)
{
	struct edit *edit = scan->result;
	const struct ps_timer *schedule = &edit->schedule;
	const struct ac_timer *now = ac_edits_current(scan, schedule->pid, schedule->name);
	enum ac_operation_id verb = scan->call->operation;
	if (verb == AC_OP_TIMERS_ADD && now != NULL) {
		edit_replace(scan, edit, now);
		return;
	}
	if (verb != AC_OP_TIMERS_ADD && now == NULL) {
		ac_call_fail(scan->call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no schedule \"%s\"", scan->ask->name);
	} else if (verb != AC_OP_TIMERS_ADD && now->due.ticket != edit->ticket) {
		/* The schedule has fired or changed since the stored version that this call read,
		 * so start over. */
		ac_timers_call(scan->timers, scan->call);
		return;
	} else if (ac_timers_may_write(scan->timers, scan->call)) {
		edit_write(scan, edit);
		return;
	}
	ac_timers_answer_later(scan->timers, scan->call);
}

/* Validates the entity type, command and payload of an Add. Returns false, with the call failed, if
 * any is invalid. The payload is stored as JSON, which survives changes to the message type. */
static bool edit_check_command(struct ac_scan *scan, struct rt_bytes *out_payload)
{
	struct ac_codec *codec = &ac_timers_host(scan->timers)->codec;
	const Troupe__Timers__Ask *ask = scan->ask;
	struct rt_bytes name = rt_bytes_of(ask->entity, strcspn(ask->entity, "/"));
	const struct ac_type *type = ac_registry_known(codec->registry, name);
	if (type == NULL || rt_bytes_is(name, "cluster") ||
		ac_type_aggregate(type) == &ac_progress_aggregate) {
		ac_call_fail(scan->call, TROUPE__CODE__CODE_NOT_FOUND,
			"field entity: no application has the type \"%.*s\"", (int)name.size,
			ask->entity);
		return false;
	}
	int index = ac_type_command(type, rt_bytes_str(ask->command));
	if (index < 0) {
		ac_call_fail(scan->call, TROUPE__CODE__CODE_NOT_FOUND,
			"%.*s has no command \"%.*s\"", (int)name.size, ask->entity,
			(int)ac_timers_truncate(rt_bytes_str(ask->command), PR_NAME_MAX).size,
			ask->command);
		return false;
	}
	*out_payload = rt_bytes_str(ask->payload);
	if (out_payload->size > AC_TIMER_BYTES) {
		ac_call_fail(scan->call, TROUPE__CODE__CODE_TOO_LARGE,
			"field payload: has %zu bytes, but the limit is %u", out_payload->size,
			AC_TIMER_BYTES);
		return false;
	}
	struct ac_call probe = {.in = {.json = true, .payload = *out_payload}};
	struct rt_bytes checked;
	bool good = ac_payload_check(
		codec, &probe, ac_type_aggregate(type)->commands[index].message, &checked);
	rt_arena_reset(&codec->arena);
	if (!good) {
		ac_call_fail(
			scan->call, probe.out.code, "payload: %.*s", RT_BYTES_ARG(probe.out.error));
	}
	ac_call_clear(&probe);
	return good;
}

bool ac_schedule_edits_begin(struct ac_scan *scan)
{
	struct edit *edit = RT_MUST(rt_arena_alloc(&scan->arena, sizeof(*edit)));
	*edit = (struct edit){.schedule = {.pid = rt_bytes_str(AC_SCHEDULES_PID),
				      .name = rt_bytes_str(scan->ask->name)}};
	scan->result = edit;
	scan->offset = scan->timers->shard->timers_offset;
	scan->read = edit_read;
	scan->done = edit_done;
	return scan->call->operation != AC_OP_TIMERS_ADD ||
	       edit_check_command(scan, &edit->schedule.payload);
}
