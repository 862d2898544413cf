/* runner_history.c - detects that a view was built from another history than the store's. A store
 * that was restored from a backup, recovered or recreated has different events at the same offsets.
 * The feed recognizes this by the marks in a position, and the view is then rebuilt. */
#include <string.h>

#include "actors/consumer/projection/runner.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define WATCH_MS   2000u
#define REBUILD_MS 10000u /* delay before a failed build is retried */

static const char gone_text[] = AC_PROJECTION_GONE_TEXT;

/* Publishes status.gone, which means that the view does not match the store's history, and wakes
 * the callers that wait for the view. */
static void runner_history_tell(struct ac_projection_runner *runner, bool gone)
{
	uv_mutex_lock(&runner->lock);
	runner->status.gone = gone;
	if (gone) {
		runner->status.caught_up = false;
		runner->feed.head_known = false;
	}
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_confirm(struct ac_projection_runner *runner)
{
	if (!runner->status.confirmed) { /* Needs no lock: only this thread writes the flag. */
		uv_mutex_lock(&runner->lock);
		runner->status.confirmed = true;
		uv_cond_broadcast(&runner->changed);
		uv_mutex_unlock(&runner->lock);
		if (runner->options->moved != NULL) {
			runner->options->moved(runner->options->arg);
		}
	}
}

/* Empties the view that a rebuild is filling, and starts the rebuild over, because the events
 * applied so far came from an earlier history, such as one that a restore has discarded. */
static void runner_history_begin_anew(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	ac_projection_runner_drop_page(runner);
	memset(runner->offsets, 0, runner->shard_count * sizeof(*runner->offsets));
	runner->takeover.known = false;
	runner->restart = true;
	if (ps_view_reset(runner->view, runner->offsets, true, &info) != RT_OK) {
		ac_projection_runner_database_failed(runner, info.text);
	}
}

void ac_projection_runner_gone(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (runner->live != NULL) {
		runner_history_begin_anew(runner);
		return;
	}
	ac_projection_runner_drop_page(runner);
	if (!ac_projection_runner_reclaim(runner)) {
		return;
	}
	/* Store in the database that the view is from another history. The other processes that
	 * write the view may not notice that in their own shards. */
	if (ps_view_setting_put(runner->view, "gone", "1", &info) != RT_OK) {
		ac_projection_runner_database_failed(runner, info.text);
		return;
	}
	ac_projection_runner_set_gone(runner, true);
}

void ac_projection_runner_set_gone(struct ac_projection_runner *runner, bool gone)
{
	enum ac_projection_state state = runner->state;
	if (gone && !runner->status.gone) {
		/* Set status.gone before the state, so that no status reports a lag for a view
		 * whose state says that it comes from another history. */
		runner_history_tell(runner, true);
	}
	if (gone && state != AC_PROJECTION_GONE && state != AC_PROJECTION_HELD) {
		rt_log(RT_LOG_WARN, "projection", "%s: %s", runner->projection->name, gone_text);
		ac_projection_runner_drop_page(runner);
		ac_projection_apply_clear_failures(&runner->apply);
		ac_projection_runner_set_state(runner, AC_PROJECTION_GONE, gone_text);
	} else if (!gone && state == AC_PROJECTION_GONE) {
		/* Another instance has rebuilt the view. If this process is rebuilding it too, its
		 * builder notices that, and ends by itself. */
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	}
	if (!gone && runner->status.gone) {
		runner_history_tell(runner, false);
	}
}

/* ---- while the runner applies nothing ---- */
static void runner_history_ask(struct ac_projection_runner *runner)
{
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	const struct ac_projection_feed_request wanted = {
		.position = runner->outdated ? runner->offsets : tracker->applied,
		.marks = runner->outdated ? runner->marks : tracker->marks,
		.shard_count = runner->shard_count,
		.shards = runner->outdated ? NULL : tracker->mine,
		.limit = 1};
	uv_mutex_lock(&runner->lock);
	ac_projection_source_request(runner->feed.source, AC_PROJECTION_PEEK, &wanted);
	uv_mutex_unlock(&runner->lock);
}

static void runner_history_hear(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	int code = ac_projection_source_take_code(runner->feed.source, AC_PROJECTION_PEEK);
	uv_mutex_unlock(&runner->lock);
	if (code == TROUPE_GONE) {
		ac_projection_runner_gone(runner);
	} else {
		/* The feed has confirmed the view's position, or is unreachable. In both cases
		 * treat the view as valid. */
		ac_projection_runner_confirm(runner);
	}
}

void ac_projection_runner_watch(struct ac_projection_runner *runner, uint64_t until_ns)
{
	enum ac_projection_state state = runner->state;
	/* Compare an idle view's position with the feed's history, unless a newer version of the
	 * projection wrote the view: programs of that version check it. */
	bool wants = state == AC_PROJECTION_PAUSED || state == AC_PROJECTION_OUTDATED ||
		     (state == AC_PROJECTION_STOPPED && !runner->outdated);
	uint64_t now = rt_clock_now_ns();
	uv_mutex_lock(&runner->lock);
	runner->nudged = false;
	bool answered = ac_projection_source_answered(runner->feed.source, AC_PROJECTION_PEEK);
	bool busy = ac_projection_source_busy(runner->feed.source, AC_PROJECTION_PEEK);
	uv_mutex_unlock(&runner->lock);
	if (wants && answered) {
		runner_history_hear(runner);
		return;
	}
	if (wants && !busy && now >= runner->watch_ns) {
		runner->watch_ns = now + WATCH_MS * RT_NS_PER_MS;
		runner_history_ask(runner);
	}
	ac_projection_runner_wait(runner, until_ns, wants);
}

void ac_projection_runner_auto_rebuild(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	uint64_t now = rt_clock_now_ns();
	bool gone = runner->state == AC_PROJECTION_GONE && now >= runner->rebuild.after_ns;
	bool outdated = runner->state == AC_PROJECTION_OUTDATED && !runner->rebuild.swapped_back;
	if (runner->rebuild.builder != NULL || (!gone && !outdated)) {
		return;
	}
	if (outdated) {
		/* Rebuild an outdated view automatically only once. */
		runner->rebuild.swapped_back = true;
	}
	runner->rebuild.after_ns = now + REBUILD_MS * RT_NS_PER_MS;
	if (ac_projection_runner_build(runner, runner->slot_state.slot, &info) != RT_OK) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_STOPPED, info.text);
	}
}
