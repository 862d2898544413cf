/*
 * rebuild.c - rebuilds a view beside the live one, and swaps it in.
 *
 * The builder replays the feed at full speed and seals its generation. Near the feed's end it holds
 * the live runner, catches up with the live view's offsets, and swaps the generations. The live
 * runner then reopens the view on the new generation and continues.
 *
 * A failure before the swap leaves the live view as it was.
 */
#include <stdio.h>
#include <stdlib.h>

#include "actors/projection/runner.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

/* From the builder's thread to the live runner's. */
struct handover {
	struct ac_projection_task task; /* first */
	struct ac_projection_runner *builder;
};

static rt_err rebuild_hold(struct ac_projection_runner *live, struct ac_projection_task *task)
{
	const struct ac_projection_runner *builder = ((struct handover *)task)->builder;
	RT_TRY(ac_projection_runner_exclude(live, &task->info));
	if (!live->outdated) {
		/* Else the rebuild would begin again if this generation were swapped back. */
		RT_TRY(ps_view_setting_put(live->view, "rebuild", "", &task->info));
	}
	RT_TRY(ps_view_offsets(live->view, builder->takeover.target, &task->info));
	RT_TRY(ps_view_marks(live->view, builder->takeover.marks, &task->info));
	if (!live->outdated) {
		ac_projection_runner_drop_page(live);
		ac_projection_runner_set_state(live, AC_PROJECTION_HELD, "");
	}
	return RT_OK;
}

/* The live runner goes on, on the generation that is live now. */
static rt_err rebuild_let_go(struct ac_projection_runner *live, struct ac_projection_task *task)
{
	(void)task;
	ac_projection_runner_include(live); /* Other instances read that from the old generation. */
	ac_projection_runner_reopen(live);
	live->outdated = false;
	ac_projection_runner_set_state(live, AC_PROJECTION_STARTING, "");
	return RT_OK;
}

/* Runs on the live runner's thread, as everything that writes settings does, so that none is lost
 * between the generations. The builder waits meanwhile. */
static rt_err rebuild_take_place(struct ac_projection_runner *live, struct ac_projection_task *task)
{
	struct ac_projection_runner *builder = ((struct handover *)task)->builder;
	bool takes_over = builder->options.takes_over;
	if (takes_over) {
		RT_TRY(ac_projection_runner_may_take_over(live, &task->info));
	} else if (builder->options.slot != live->slot_state.slot) {
		return rt_errinfo_set(&task->info, RT_E_FENCED, "another cluster has the view now");
	}
	RT_TRY(ac_projection_runner_claim_built(live, builder->view, &task->info));
	RT_TRY(builder->takeover.gone || takes_over ? ps_view_replace(builder->view, &task->info)
						    : ps_view_swap(builder->view, &task->info));
	if (takes_over && live->view != NULL && !live->outdated) {
		rt_err err = ps_view_leave(live->view, NULL);
		RT_MAYBE(err != RT_OK); /* Then its share of the other slot expires. */
	}
	ps_view_close(builder->view); /* Only one runner writes a generation. */
	builder->view = builder->apply.view = NULL;
	return rebuild_let_go(live, task);
}

void ac_projection_runner_build_end(struct ac_projection_runner *runner)
{
	struct ac_projection_task task = {.run = rebuild_let_go};
	if (runner->takeover.live_held) {
		runner->takeover.live_held = false;
		rt_err err = ac_projection_runner_run_task(runner->live, &task);
		RT_MAYBE(err != RT_OK); /* The live runner is closing. */
	}
}

static void rebuild_give_up(struct ac_projection_runner *runner, const char *why)
{
	rt_log(RT_LOG_ERROR, "projection", "%s: rebuild ended: %s",
		runner->options.projection->name, why);
	ac_projection_runner_reopen(runner);
	ac_projection_runner_build_end(runner);
	ac_projection_runner_set_state(runner, AC_PROJECTION_ENDED, why);
}

/* Makes the live runner stop writing. False: it has not yet. */
static bool hold_live(struct ac_projection_runner *runner)
{
	struct handover handover = {.task.run = rebuild_hold, .builder = runner};
	if (runner->takeover.target == NULL) {
		runner->takeover.target = RT_MUST(calloc(runner->shard_count, sizeof(uint64_t)));
		runner->takeover.marks = RT_MUST(calloc(runner->shard_count, sizeof(uint32_t)));
	}
	rt_err err = ac_projection_runner_run_task(runner->live, &handover.task);
	if (err == RT_E_CLOSED) {
		ac_projection_runner_set_state(
			runner, AC_PROJECTION_ENDED, "the projection is closing");
	}
	runner->takeover.live_held = err == RT_OK;
	runner->takeover.known = false;
	return runner->takeover.live_held;
}

/* Asks the feed whether its log has these offsets. A code of the client. */
static int ask_for(
	struct ac_projection_runner *runner, const uint64_t *offsets, const uint32_t *marks)
{
	const struct ac_projection_feed_request ask = {.position = offsets,
		.marks = marks,
		.shard_count = runner->shard_count,
		.limit = 1};
	struct troupe_answer answer;
	int code = ac_projection_source_read(runner->feed.source, &ask, &answer);
	if (code != TROUPE_OK && code != TROUPE_GONE) {
		ac_projection_runner_feed_failed(runner, answer.error);
	}
	troupe_answer_free(&answer);
	return code;
}

/* If the log does not have the live view's offsets, the builder need not reach them. But then its
 * own offsets must be of the log: the store may have begun anew during the build. False: not known
 * yet. */
static bool check_target(struct ac_projection_runner *runner)
{
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	if (runner->takeover.known) {
		return true;
	}
	int code = ask_for(runner, runner->takeover.target, runner->takeover.marks);
	runner->takeover.gone = code == TROUPE_GONE;
	if (runner->takeover.gone) {
		code = ask_for(runner, tracker->applied, tracker->marks);
		if (code == TROUPE_GONE) {
			ac_projection_runner_gone(runner);
			return false;
		}
	}
	runner->takeover.known = code == TROUPE_OK;
	return runner->takeover.known;
}

static bool reached_target(const struct ac_projection_runner *runner)
{
	for (uint32_t i = 0; i < runner->shard_count && !runner->takeover.gone; i++) {
		if (runner->apply.tracker.applied[i] < runner->takeover.target[i]) {
			return false;
		}
	}
	return true;
}

static void rebuild_take_over(struct ac_projection_runner *runner)
{
	struct handover handover = {.task.run = rebuild_take_place, .builder = runner};
	if (!ac_projection_runner_commit(runner)) {
		return;
	}
	uint64_t generation = ps_view_generation(runner->view);
	rt_err err = ac_projection_runner_run_task(runner->live, &handover.task);
	if (err == RT_E_TIMEOUT && runner->view != NULL) {
		return; /* it did not run: the next step tries again */
	}
	if (err != RT_OK) {
		rebuild_give_up(runner, handover.task.info.text);
		return;
	}
	runner->takeover.live_held = false;
	rt_log(RT_LOG_INFO, "projection", "%s: generation %llu is live, with %llu events",
		runner->options.projection->name, (unsigned long long)generation,
		(unsigned long long)runner->apply.applied);
	ac_projection_runner_reopen(runner);
	ac_projection_runner_set_state(runner, AC_PROJECTION_ENDED, "");
}

void ac_projection_runner_build_step(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (!runner->takeover.sealed) {
		if (!ac_projection_runner_commit(runner)) {
			return;
		}
		rt_err err = ps_view_seal(runner->view, &info);
		if (err != RT_OK) {
			rebuild_give_up(runner, info.text);
			return;
		}
		/* Sealing took a while: it catches up once more before the live runner is held. */
		runner->takeover.sealed = true;
		return;
	}
	if (!runner->takeover.live_held && !hold_live(runner)) {
		return;
	}
	if (check_target(runner) && reached_target(runner)) {
		rebuild_take_over(runner);
	}
}

rt_err ac_projection_runner_build(
	struct ac_projection_runner *runner, uint32_t slot, struct rt_errinfo *info)
{
	struct ac_projection_runner *builder = NULL;
	ac_projection_runner_reap(runner);
	if (runner->rebuild.builder != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS, "projection %s: is being rebuilt already",
			runner->options.projection->name);
	}
	struct ac_projection_options options = runner->options;
	options.shard_count = runner->shard_count;
	options.slot = slot;
	options.takes_over = slot != runner->slot_state.slot;
	options.instead_of =
		runner->view != NULL && !options.takes_over ? ps_view_generation(runner->view) : 0;
	RT_TRY(ac_projection_runner_open(&options, runner, &builder, info));
	uv_mutex_lock(&runner->lock);
	runner->rebuild.builder = builder;
	runner->status.rebuild[0] = '\0';
	uv_mutex_unlock(&runner->lock);
	return RT_OK;
}

void ac_projection_runner_build_over(struct ac_projection_runner *runner)
{
	struct ac_projection_runner *live = runner->live;
	uv_mutex_lock(&live->lock);
	live->rebuild.ended = true;
	uv_cond_signal(&live->wakeup);
	uv_mutex_unlock(&live->lock);
}

/* Frees the builder only when its thread has said that it is over: until then it may hold the live
 * runner, and has to tell it to go on. */
void ac_projection_runner_reap(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	struct ac_projection_runner *builder =
		runner->rebuild.ended ? runner->rebuild.builder : NULL;
	if (builder != NULL) {
		const char *error = builder->status.error;
		snprintf(runner->status.rebuild, sizeof(runner->status.rebuild), "%s%.200s",
			error[0] != '\0' ? "failed: " : "done", error);
		runner->rebuild.builder = NULL;
		runner->rebuild.ended = false;
	}
	uv_mutex_unlock(&runner->lock);
	ac_projection_runner_close(builder);
}

/* ---- the only instance that writes ---- */
rt_err ac_projection_runner_exclude(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	if (runner->view == NULL) {
		return rt_errinfo_set(
			info, RT_E_UNAVAILABLE, "the view is not open: %s", runner->status.error);
	}
	if (runner->outdated) {
		return RT_OK; /* No instance of this version writes the view. */
	}
	if (runner->status.instances > 1 || runner->share.leaving) {
		char text[160];
		snprintf(text, sizeof(text), "%llu %s",
			(unsigned long long)rt_clock_wall_ms() + 60000u, runner->options.instance);
		RT_TRY(ps_view_setting_put(runner->view, "hold", text, info));
		runner->share.excludes = true;
	}
	RT_TRY(ac_projection_runner_restart(runner, info));
	if (runner->status.mine < runner->shard_count) {
		return rt_errinfo_set(
			info, RT_E_AGAIN, "other instances have not given up their shards yet");
	}
	return RT_OK;
}

void ac_projection_runner_include(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	bool tell = runner->share.excludes && runner->view != NULL && !runner->outdated;
	runner->share.excludes = false;
	if (tell && ps_view_setting_put(runner->view, "hold", "", &info) != RT_OK) {
		rt_log(RT_LOG_WARN, "projection", "%s: others wait a minute: %s",
			runner->options.projection->name, info.text);
	}
}
