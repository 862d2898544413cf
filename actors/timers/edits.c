/* The commands Clear, Retry and Drop of one shard. */
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"

#define EDITS_MAX 1000u

static bool edits_visit_one(void *arg, const struct ps_timer_row *row)
{
	(void)ac_look_keep(arg, row);
	return false;
}

/* The row of that name, if there is one; else maybe another. */
static rt_err edits_read_named(
	struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes name)
{
	walk->visit = edits_visit_one;
	return ps_timers_named(walk, pid, name);
}

const struct ac_timer *ac_edits_current(
	const struct ac_look *look, struct rt_bytes pid, struct rt_bytes name)
{
	const struct ac_timer *timer = ac_held_find(&look->timers->held, pid, name);
	if (timer != NULL) {
		return timer->due.ms != 0 ? timer : NULL;
	}
	return look->rows != NULL && rt_bytes_equal(look->rows->name, name) ? look->rows : NULL;
}

void ac_edits_answer(struct ac_look *look, uint64_t changed, Troupe__Timers__Item *item)
{
	Troupe__Timers__Listing listing = TROUPE__TIMERS__LISTING__INIT;
	listing.items = &item;
	listing.n_items = item != NULL;
	listing.more = look->more;
	listing.now_ms = look->now_ms;
	listing.changed = changed;
	ac_timers_answer(look->call, &listing, 1);
	ac_timers_answer_later(look->timers, look->call);
}

/* ---- a timer ---- */
static rt_err edits_read_timer(struct ac_look *look, struct ps_timer_walk *walk)
{
	uint8_t pid[PS_PID_MAX];
	return edits_read_named(walk, ac_ask_pid(look->ask, pid), rt_bytes_str(look->ask->name));
}

static void edits_clear(struct ac_look *look)
{
	uint8_t pid[PS_PID_MAX];
	const struct ps_timer none = {
		.pid = ac_ask_pid(look->ask, pid), .name = rt_bytes_str(look->ask->name)};
	if (ac_edits_current(look, none.pid, none.name) == NULL) {
		ac_call_fail(look->call, TROUPE__CODE__CODE_NOT_FOUND, "%s has no timer \"%s\"",
			look->ask->entity, look->ask->name);
	} else if (ac_timers_may_write(look->timers, look->call)) {
		ac_timers_write(look->timers, &none, 1);
		ac_edits_answer(look, 1, NULL);
		return;
	}
	ac_timers_answer_later(look->timers, look->call);
}

/* ---- many timers ---- */
struct clearing {
	struct ac_look *look;
	bool by_due;  /* the order of the rows */
	bool untried; /* some that are due may still turn out to fail */
};

/* The outcome of an effect is delivered by a timer with a name of the node's. Such a timer is cleared
 * only by its name, or because it is failing. */
static bool edits_visit_selected(void *arg, const struct ps_timer_row *row)
{
	struct clearing *clearing = arg;
	struct ac_look *look = clearing->look;
	const enum ac_selected selected = ac_selection_judge(look, row);
	const bool spared = row->timer.name.data[0] == '$' && look->ask->name[0] == '\0' &&
			    look->failures == NULL;
	clearing->untried = clearing->untried || selected == AC_SELECTED_UNTRIED;
	if (selected == AC_SELECTED_YES && !spared && row->timer.queue.size == 0) {
		return ac_look_keep(look, row);
	}
	return selected != AC_SELECTED_TOO_LATE || !clearing->by_due;
}

static rt_err edits_read_selected(struct ac_look *look, struct ps_timer_walk *walk)
{
	uint8_t pid[PS_PID_MAX];
	struct clearing clearing = {.look = look, .by_due = look->ask->entity[0] == '\0'};
	struct ps_timer_walk own = *walk;
	own.visit = edits_visit_selected;
	own.arg = &clearing;
	look->most = EDITS_MAX;
	rt_err err = clearing.by_due
			     ? ps_timers_due(&own, (struct rt_bytes){0}, (struct ps_due){0})
			     : ps_timers_named(&own, ac_ask_pid(look->ask, pid), rt_bytes_str(""));
	look->more = look->more || clearing.untried;
	return err;
}

static void edits_clear_selected(struct ac_look *look)
{
	struct ac_timers *timers = look->timers;
	if (!ac_timers_may_write(timers, look->call)) {
		ac_answer(ac_timers_host(timers), look->call);
		return;
	}
	struct ps_timer *ends = RT_MUST(calloc(look->count + 1, sizeof(*ends)));
	uint32_t count = 0;
	for (const struct ac_timer *row = look->rows; row != NULL; row = row->next) {
		/* One that has fired or was set anew since its row was written is left alone. */
		const struct ac_timer *newer = ac_held_find(&timers->held, row->pid, row->name);
		if (newer == NULL || newer->due.ticket == row->due.ticket) {
			ends[count++] = (struct ps_timer){.pid = row->pid, .name = row->name};
		}
	}
	if (count > 0) {
		ac_timers_write(timers, ends, count);
	}
	free(ends);
	ac_edits_answer(look, count, NULL);
}

/* ---- effects ---- */
static bool edits_visit_parked(void *arg, const struct ps_timer_row *row)
{
	struct ac_look *look = arg;
	if (look->ask->until_ms != 0 && row->timer.due_ms > look->ask->until_ms) {
		return false;
	}
	rt_arena_reset(&look->arena);
	return !ac_ask_covers(look->ask, &row->timer, &look->arena) || ac_look_keep(look, row);
}

static rt_err edits_read_effects(struct ac_look *look, struct ps_timer_walk *walk)
{
	if (look->ask->key[0] != '\0') {
		return edits_read_named(
			walk, rt_bytes_str(AC_EFFECTS_PID), rt_bytes_str(look->ask->key));
	}
	look->most = EDITS_MAX;
	walk->visit = edits_visit_parked;
	return ps_timers_due(walk, rt_bytes_str(AC_QUEUE_PARKED), (struct ps_due){0});
}

static bool edits_retry(struct ac_timers *timers, struct ps_timer *effect)
{
	struct ps_timer read = {0};
	if (ac_effect_read(effect->what, &ac_timers_host(timers)->codec.arena, &read,
		    &(struct rt_errinfo){0}) != RT_OK) {
		return false;
	}
	effect->queue = read.queue;
	effect->due_ms = ac_timers_due_now(timers);
	effect->since_ms = ac_host_time(ac_timers_host(timers))->latest_ms;
	effect->tries = 0;
	effect->error.size = 0;
	ac_timers_write(timers, effect, 1);
	return true;
}

/* True: it is written. */
static bool edits_change(struct ac_look *look, const struct ac_timer *timer)
{
	struct ps_timer effect = ac_timer_open(timer);
	const struct ps_timer none = {.pid = effect.pid, .name = effect.name};
	bool parked = ac_queue_kind_of(effect.queue) == AC_OF_RESTING;
	if (ac_ask_verb_of(&look->call->in) == AC_ASK_RETRY) {
		return parked && edits_retry(look->timers, &effect);
	}
	if (parked) {
		ac_timers_write(look->timers, &none, 1);
	} else {
		ac_desk_conclude(look->timers, &effect, &none,
			&(struct ac_outcome){.tries = effect.tries,
				.error = rt_bytes_str("dropped by an operator")});
	}
	return true;
}

static void edits_change_effects(struct ac_look *look)
{
	struct ac_timers *timers = look->timers;
	const struct rt_bytes pid = rt_bytes_str(AC_EFFECTS_PID);
	uint64_t changed = 0;
	if (!ac_timers_may_write(timers, look->call)) {
		ac_answer(ac_timers_host(timers), look->call);
		return;
	}
	if (look->ask->key[0] != '\0') {
		const struct ac_timer *timer =
			ac_edits_current(look, pid, rt_bytes_str(look->ask->key));
		changed = timer != NULL && edits_change(look, timer);
	}
	for (const struct ac_timer *row = look->rows; row != NULL && look->ask->key[0] == '\0';
		row = row->next) {
		const struct ac_timer *newer = ac_held_find(&timers->held, pid, row->name);
		if (newer == NULL || newer->due.ticket == row->due.ticket) {
			changed += edits_change(look, row);
		}
	}
	timers->recounts = timers->recounts || changed > 0;
	ac_edits_answer(look, changed, NULL);
}

void ac_edits_begin(struct ac_look *look)
{
	bool clears = ac_ask_verb_of(&look->call->in) == AC_ASK_CLEAR;
	if (clears && look->ask->all) {
		ac_selection_begin(look);
		look->read = edits_read_selected;
		look->done = edits_clear_selected;
		return;
	}
	look->read = clears ? edits_read_timer : edits_read_effects;
	look->done = clears ? edits_clear : edits_change_effects;
}
