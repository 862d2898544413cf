/* edits.c - the operators' commands Clear (timers), Retry and Drop (effects) for one shard. */
#include "actors/timers/timers_core.h"
#include "runtime/base/assert.h"

#define EDITS_MAX 1000u

static bool edits_visit_one(void *arg, const struct ps_timer_row *row)
{
	(void)ac_scan_keep(arg, row);
	return false;
}

/* Reads the timer row with this name. If there is none, the scan gets the row with the next name,
 * if any, so the caller must compare the names. */
static rt_err edits_read_named(
	struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes name)
{
	walk->visit = edits_visit_one;
	return ps_timers_named(walk, pid, name);
}

const struct ac_timer *ac_edits_current(
	const struct ac_scan *scan, struct rt_bytes pid, struct rt_bytes name)
{
	const struct ac_timer *timer = ac_timer_cache_find(&scan->timers->cache, pid, name);
	if (timer != NULL) {
		return timer->due.ms != 0 ? timer : NULL;
	}
	return scan->rows != NULL && rt_bytes_equal(scan->rows->name, name) ? scan->rows : NULL;
}

void ac_edits_answer(struct ac_scan *scan, uint64_t changed, Troupe__Timers__Item *item)
{
	Troupe__Timers__Listing listing = TROUPE__TIMERS__LISTING__INIT;
	listing.items = &item;
	listing.n_items = item != NULL;
	listing.more = scan->more;
	listing.now_ms = scan->now_ms;
	listing.changed = changed;
	ac_timers_answer(scan->call, &listing, 1);
	ac_timers_answer_later(scan->timers, scan->call);
}

/* ---- editing one timer ---- */
static rt_err edits_read_timer(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	uint8_t pid[PS_PID_MAX];
	return edits_read_named(walk, ac_ask_pid(scan->ask, pid), rt_bytes_str(scan->ask->name));
}

/* Clears the timer. For a Retry call, sets the timer again instead, with its `error` removed: a
 * restore from backup sets that field to keep a timer from firing. */
static void edits_change_timer(struct ac_scan *scan)
{
	uint8_t pid[PS_PID_MAX];
	struct ps_timer next = {
		.pid = ac_ask_pid(scan->ask, pid), .name = rt_bytes_str(scan->ask->name)};
	const struct ac_timer *timer = ac_edits_current(scan, next.pid, next.name);
	if (timer != NULL && scan->call->operation == AC_OP_TIMERS_RETRY) {
		next = ac_timer_decode(timer);
		next.error.size = 0;
		next.is_new = false;
	}
	if (timer == NULL) {
		ac_call_fail(scan->call, TROUPE__CODE__CODE_NOT_FOUND, "%s has no timer \"%s\"",
			scan->ask->entity, scan->ask->name);
	} else if (ac_timers_may_write(scan->timers, scan->call)) {
		ac_timers_write(scan->timers, &next, 1);
		ac_edits_answer(scan, 1, NULL);
		return;
	}
	ac_timers_answer_later(scan->timers, scan->call);
}

/* ---- clearing many timers ---- */
struct clearing {
	struct ac_scan *scan;
	bool by_due; /* true if the rows are visited in order of due time */
	/* true if the request selects failing timers, and some due timer has not failed yet, but
	 * still may */
	bool untried;
};

/* Collects the timers to clear. Internal timers, whose names begin with '$', deliver the outcomes
 * of effects; they are cleared only if the request names them or selects failing timers. */
static bool edits_visit_selected(void *arg, const struct ps_timer_row *row)
{
	struct clearing *clearing = arg;
	struct ac_scan *scan = clearing->scan;
	const enum ac_selected selected = ac_selection_judge(scan, row);
	const bool spared = row->timer.name.data[0] == '$' && scan->ask->name[0] == '\0' &&
			    scan->failures == NULL;
	clearing->untried = clearing->untried || selected == AC_SELECTED_UNTRIED;
	if (selected == AC_SELECTED_YES && !spared && row->timer.queue.size == 0) {
		return ac_scan_keep(scan, row);
	}
	return selected != AC_SELECTED_TOO_LATE || !clearing->by_due;
}

static rt_err edits_read_selected(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	uint8_t pid[PS_PID_MAX];
	struct clearing clearing = {.scan = scan, .by_due = scan->ask->entity[0] == '\0'};
	struct ps_timer_walk own = *walk;
	own.visit = edits_visit_selected;
	own.arg = &clearing;
	scan->most = EDITS_MAX;
	rt_err err = clearing.by_due
			     ? ps_timers_due(&own, (struct rt_bytes){0}, (struct ps_due){0})
			     : ps_timers_named(&own, ac_ask_pid(scan->ask, pid), rt_bytes_str(""));
	scan->more = scan->more || clearing.untried;
	return err;
}

static void edits_clear_selected(struct ac_scan *scan)
{
	struct ac_timers *timers = scan->timers;
	if (!ac_timers_may_write(timers, scan->call)) {
		ac_answer(ac_timers_host(timers), scan->call);
		return;
	}
	struct ps_timer *ends = RT_MUST(calloc(scan->count + 1, sizeof(*ends)));
	uint32_t count = 0;
	for (const struct ac_timer *row = scan->rows; row != NULL; row = row->next) {
		/* Skip a timer that has fired or was set again since its row was written. */
		const struct ac_timer *newer =
			ac_timer_cache_find(&timers->cache, row->pid, row->name);
		if (newer == NULL || newer->due.ticket == row->due.ticket) {
			ends[count++] = (struct ps_timer){.pid = row->pid, .name = row->name};
		}
	}
	if (count > 0) {
		ac_timers_write(timers, ends, count);
	}
	free(ends);
	ac_edits_answer(scan, count, NULL);
}

/* ---- retrying and dropping effects ---- */
static bool edits_visit_parked(void *arg, const struct ps_timer_row *row)
{
	struct ac_scan *scan = arg;
	if (scan->ask->until_ms != 0 && row->timer.due_ms > scan->ask->until_ms) {
		return false;
	}
	rt_arena_reset(&scan->arena);
	return !ac_ask_covers(scan->ask, &row->timer, &scan->arena) || ac_scan_keep(scan, row);
}

static rt_err edits_read_effects(struct ac_scan *scan, struct ps_timer_walk *walk)
{
	if (scan->ask->key[0] != '\0') {
		return edits_read_named(
			walk, rt_bytes_str(AC_EFFECTS_PID), rt_bytes_str(scan->ask->key));
	}
	scan->most = EDITS_MAX;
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

/* Retries or drops the effect. Returns true if a record was written. */
static bool edits_change(struct ac_scan *scan, const struct ac_timer *timer)
{
	struct ps_timer effect = ac_timer_decode(timer);
	const struct ps_timer none = {.pid = effect.pid, .name = effect.name};
	bool parked = ac_queue_kind_of(effect.queue) == AC_OF_INACTIVE;
	if (scan->call->operation == AC_OP_TIMERS_RETRY) {
		return parked && edits_retry(scan->timers, &effect);
	}
	if (parked) {
		ac_timers_write(scan->timers, &none, 1);
	} else {
		ac_leases_conclude(scan->timers, &effect, &none,
			&(struct ac_outcome){.tries = effect.tries,
				.error = rt_bytes_str("dropped by an operator")});
	}
	return true;
}

static void edits_change_effects(struct ac_scan *scan)
{
	struct ac_timers *timers = scan->timers;
	const struct rt_bytes pid = rt_bytes_str(AC_EFFECTS_PID);
	uint64_t changed = 0;
	if (!ac_timers_may_write(timers, scan->call)) {
		ac_answer(ac_timers_host(timers), scan->call);
		return;
	}
	if (scan->ask->key[0] != '\0') {
		const struct ac_timer *timer =
			ac_edits_current(scan, pid, rt_bytes_str(scan->ask->key));
		changed = timer != NULL && edits_change(scan, timer);
	}
	for (const struct ac_timer *row = scan->rows; row != NULL && scan->ask->key[0] == '\0';
		row = row->next) {
		const struct ac_timer *newer = ac_timer_cache_find(&timers->cache, pid, row->name);
		if (newer == NULL || newer->due.ticket == row->due.ticket) {
			changed += edits_change(scan, row);
		}
	}
	timers->recounts = timers->recounts || changed > 0;
	ac_edits_answer(scan, changed, NULL);
}

void ac_edits_begin(struct ac_scan *scan)
{
	bool clears = scan->call->operation == AC_OP_TIMERS_CLEAR;
	if (clears && scan->ask->all) {
		ac_selection_begin(scan);
		scan->read = edits_read_selected;
		scan->done = edits_clear_selected;
		return;
	}
	const bool of_timer = clears || ac_ask_releases(scan->call->operation, scan->ask);
	scan->read = of_timer ? edits_read_timer : edits_read_effects;
	scan->done = of_timer ? edits_change_timer : edits_change_effects;
}
