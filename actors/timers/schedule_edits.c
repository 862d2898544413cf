/* The commands Add, Pause, Resume, Run and Remove. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "actors/contract/declared.h"
#include "actors/contract/progress.h"
#include "actors/entity/reply.h"
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/instant.h"
#include "runtime/calendar/rule.h"

/* What the reader's thread has worked out. */
struct redraft {
	struct ps_timer schedule; /* as it is to be, but for a pause */
	Troupe__Timers__Item *item;
	uint64_t ticket; /* of the row that it was made of; 0: there is none */
	uint8_t to[PS_PID_MAX];
};

static bool schedule_is_paused(const struct ps_timer *schedule)
{
	return ac_queue_kind_of(schedule->queue) == AC_OF_RESTING;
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

/* Compares valid JSON without the blanks between its tokens. An empty payload is {}. */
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
	       schedule_payloads_equal(added->payload, old->payload) && added->skips == old->skips;
}

/* An Add replaces the definition of a schedule, and keeps its progress: the pause, the last run, and a
 * run that is due. That run keeps its time, and with it its command id. */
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

static rt_err redraft_add(struct ac_look *look, struct redraft *redraft, const struct rt_rule *rule)
{
	const Troupe__Timers__Ask *ask = look->ask;
	const char *text = rt_rule_text(rule);
	struct ps_timer *schedule = &redraft->schedule;
	schedule->queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
	schedule->due_ms = rt_rule_next(rule, look->now_ms);
	schedule->what = rt_bytes_str(RT_MUST(rt_arena_copy(&look->arena, text, strlen(text))));
	schedule->to = ac_ask_pid(ask, redraft->to);
	schedule->command = rt_bytes_str(ask->command);
	schedule->json = true;
	schedule->by = look->call->in.by;
	schedule->skips = strcmp(ask->missed, "skip") == 0;
	if (schedule->due_ms == 0) {
		return rt_errinfo_set(&look->info, RT_E_INVAL, "field rule: has no next time");
	}
	struct ps_timer shown = *schedule;
	if (redraft->ticket != 0) {
		const struct ps_timer old = ac_timer_open(look->rows);
		shown = schedule_is_unchanged(schedule, &old)
				? old
				: schedule_merge(*schedule, &old, look->now_ms);
	}
	redraft->item = ac_listing_item(look, &shown);
	redraft->item->n_warnings =
		0; /* The rule as it was typed tells more than the stored one. */
	for (uint32_t i = 0; rt_rule_warning(rule, i) != NULL; i++) {
		ac_listing_warn(look, redraft->item, rt_rule_warning(rule, i));
	}
	return RT_OK;
}

static rt_err redraft_read_rule(struct ac_look *look, struct redraft *redraft)
{
	struct rt_rule *rule = NULL;
	if (rt_rule_parse(look->ask->rule, &rule, &look->info) != RT_OK) {
		return rt_errinfo_wrap(&look->info, RT_E_INVAL, "field rule");
	}
	rt_err err = redraft_add(look, redraft, rule);
	rt_rule_free(rule);
	return err;
}

static rt_err redraft_resume(struct ac_look *look, struct ps_timer *schedule)
{
	struct rt_rule *rule = NULL;
	RT_TRY(ac_schedule_rule(schedule, &rule, &look->info));
	schedule->queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
	schedule->due_ms = rt_rule_next(rule, look->now_ms);
	schedule->carried = false;
	rt_rule_free(rule);
	return schedule->due_ms != 0
		       ? RT_OK
		       : rt_errinfo_set(&look->info, RT_E_INVAL, "its rule has no next time");
}

/* A schedule and its runs, whose names follow its own. */
static bool redraft_visit(void *arg, const struct ps_timer_row *row)
{
	struct ac_look *look = arg;
	struct rt_bytes name = row->timer.name;
	size_t size = strlen(look->ask->name);
	return name.size >= size && memcmp(name.data, look->ask->name, size) == 0 &&
	       (name.size == size || name.data[size] == AC_RUN_MARK) && ac_look_keep(look, row);
}

static rt_err redraft_read(struct ac_look *look, struct ps_timer_walk *walk)
{
	struct redraft *redraft = look->result;
	struct ps_timer *schedule = &redraft->schedule;
	enum ac_ask_verb verb = ac_ask_verb_of(&look->call->in);
	walk->visit = redraft_visit;
	RT_TRY(ps_timers_named(walk, schedule->pid, schedule->name));
	look->more = false;
	if (look->rows != NULL && rt_bytes_equal(look->rows->name, schedule->name)) {
		redraft->ticket = look->rows->due.ticket;
	}
	if (verb == AC_ASK_ADD) {
		return redraft_read_rule(look, redraft);
	}
	if (redraft->ticket == 0) {
		return RT_OK;
	}
	*schedule = ac_timer_open(look->rows);
	if (verb == AC_ASK_RESUME && schedule_is_paused(schedule)) {
		RT_TRY(redraft_resume(look, schedule));
	}
	redraft->item = ac_listing_item(look, schedule);
	return RT_OK;
}

static void redraft_write(struct ac_look *look, struct redraft *redraft)
{
	const struct rt_bytes id = look->call->in.command_id;
	struct ps_timer schedule = redraft->schedule;
	char run[PS_TIMER_NAME_MAX + 1];
	switch (ac_ask_verb_of(&look->call->in)) {
	case AC_ASK_PAUSE:
		schedule.queue = rt_bytes_str(AC_QUEUE_PAUSED);
		ac_listing_pause(look, redraft->item);
		break;
	case AC_ASK_RUN: /* A repeat has the same name, and so has its command the same id. */
		snprintf(run, sizeof(run), "%s%c%016" PRIx64, look->ask->name, AC_RUN_MARK,
			rt_hash(id.data, id.size));
		schedule.name = rt_bytes_str(run);
		schedule.queue = rt_bytes_str(AC_QUEUE_SCHEDULES);
		schedule.due_ms = ac_timers_due_now(look->timers);
		schedule.what.size = 0;
		break;
	case AC_ASK_REMOVE:
		for (const struct ac_timer *row = look->rows->next; row != NULL; row = row->next) {
			ac_timers_write(look->timers,
				&(struct ps_timer){.pid = row->pid, .name = row->name}, 1);
		}
		schedule = (struct ps_timer){.pid = schedule.pid, .name = schedule.name};
		redraft->item = NULL;
		break;
	default:
		break;
	}
	ac_timers_write(look->timers, &schedule, 1);
	ac_edits_answer(look, 1, redraft->item);
}

/* Says what an Add that replaces `old` does to a pause, or to a run that is due. */
static void redraft_warn(
	struct ac_look *look, struct redraft *redraft, const struct ps_timer *old, uint64_t now_ms)
{
	char due[RT_INSTANT_CHARS], text[AC_SAID_MAX];
	const struct ps_timer *added = &redraft->schedule;
	if (schedule_is_paused(old)) {
		ac_listing_warn(
			look, redraft->item, "the schedule stays paused until it is resumed");
	} else if (schedule_is_due(old, now_ms) && !schedule_is_unchanged(added, old)) {
		rt_instant_print(old->due_ms, due);
		snprintf(text, sizeof(text), "the run that was due at %.19sZ %s%s", due,
			added->skips ? "is skipped unless it is still on time"
				     : "is still sent, as the schedule is now",
			rt_bytes_equal(added->to, old->to)
				? ""
				: "; an attempt in flight may reach the former entity too");
		ac_listing_warn(look, redraft->item, text);
	}
}

/* The merge is made anew, since the schedule may have fired after its row was read. */
static void redraft_replace(
	struct ac_look *look, struct redraft *redraft, const struct ac_timer *now)
{
	const struct ps_timer old = ac_timer_open(now);
	const uint64_t now_ms = ac_host_wall_ms(ac_timers_host(look->timers));
	redraft_warn(look, redraft, &old, now_ms);
	if (schedule_is_unchanged(&redraft->schedule, &old)) {
		ac_edits_answer(look, 0, redraft->item);
	} else if (ac_timers_may_write(look->timers, look->call)) {
		redraft->schedule = schedule_merge(redraft->schedule, &old, now_ms);
		redraft_write(look, redraft);
	} else {
		ac_timers_answer_later(look->timers, look->call);
	}
}

static void redraft_done(struct ac_look *look)
{
	struct redraft *redraft = look->result;
	const struct ps_timer *schedule = &redraft->schedule;
	const struct ac_timer *now = ac_edits_current(look, schedule->pid, schedule->name);
	enum ac_ask_verb verb = ac_ask_verb_of(&look->call->in);
	if (verb == AC_ASK_ADD && now != NULL) {
		redraft_replace(look, redraft, now);
		return;
	}
	if (verb != AC_ASK_ADD && now == NULL) {
		ac_call_fail(look->call, TROUPE__CODE__CODE_NOT_FOUND,
			"there is no schedule \"%s\"", look->ask->name);
	} else if (verb != AC_ASK_ADD && now->due.ticket != redraft->ticket) {
		/* It has fired, or was changed, since its row was written. */
		ac_timers_call(look->timers, look->call);
		return;
	} else if (ac_timers_may_write(look->timers, look->call)) {
		redraft_write(look, redraft);
		return;
	}
	ac_timers_answer_later(look->timers, look->call);
}

/* The schedule keeps JSON, which outlives changes of the message. */
static bool redraft_check_command(struct ac_look *look, struct rt_bytes *out_payload)
{
	struct ac_codec *codec = &ac_timers_host(look->timers)->codec;
	const Troupe__Timers__Ask *ask = look->ask;
	struct rt_bytes name = rt_bytes_of(ask->entity, strcspn(ask->entity, "/"));
	const struct ac_type *type = ac_registry_known(codec->registry, name);
	if (type == NULL || rt_bytes_equal(name, rt_bytes_str("cluster")) ||
		ac_type_aggregate(type) == &ac_progress_aggregate) {
		ac_call_fail(look->call, TROUPE__CODE__CODE_NOT_FOUND,
			"field entity: no application has the type \"%.*s\"", (int)name.size,
			ask->entity);
		return false;
	}
	int index = ac_type_command(type, rt_bytes_str(ask->command));
	if (index < 0) {
		ac_call_fail(look->call, TROUPE__CODE__CODE_NOT_FOUND,
			"%.*s has no command \"%.*s\"", (int)name.size, ask->entity,
			(int)ac_timers_cut(rt_bytes_str(ask->command), PR_NAME_MAX).size,
			ask->command);
		return false;
	}
	*out_payload = rt_bytes_str(ask->payload);
	if (out_payload->size > AC_TIMER_BYTES) {
		ac_call_fail(look->call, TROUPE__CODE__CODE_TOO_LARGE,
			"field payload: has %zu bytes, at most %u", out_payload->size,
			AC_TIMER_BYTES);
		return false;
	}
	struct ac_call probe = {.in = {.json = true, .payload = *out_payload}};
	struct rt_bytes checked;
	bool good = ac_payload_check(
		codec, &probe, ac_type_aggregate(type)->commands[index].message, &checked);
	rt_arena_reset(&codec->arena);
	if (!good) {
		ac_call_fail(look->call, probe.out.code, "payload: %.*s", (int)probe.out.error.size,
			(const char *)probe.out.error.data);
	}
	ac_call_clear(&probe);
	return good;
}

bool ac_schedule_edits_begin(struct ac_look *look)
{
	struct redraft *redraft = RT_MUST(rt_arena_alloc(&look->arena, sizeof(*redraft)));
	*redraft = (struct redraft){.schedule = {.pid = rt_bytes_str(AC_SCHEDULES_PID),
					    .name = rt_bytes_str(look->ask->name)}};
	look->result = redraft;
	look->offset = look->timers->shard->timers_offset;
	look->read = redraft_read;
	look->done = redraft_done;
	return ac_ask_verb_of(&look->call->in) != AC_ASK_ADD ||
	       redraft_check_command(look, &redraft->schedule.payload);
}
