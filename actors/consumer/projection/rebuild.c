/*
 * rebuild.c - rebuilds a view beside the live one, and swaps it in.
 *
 * The builder replays the feed at full speed and *seals* its generation, which makes it crash-safe
 * and readable. Near the feed's end it *holds* (pauses) the live runner, catches up with the live
 * view's offsets, and swaps the generations. The live runner then reopens the view on the new
 * generation and continues.
 *
 * A failure before the swap leaves the live view as it was.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/runner.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

/* Runs on the thread of the live view's runner. Pauses that runner, and stores its offsets as the
 * position that the new generation's builder, `arg`, must reach. */
static rt_err rebuild_hold(struct ac_projection_runner *live, void *arg, struct rt_errinfo *info)
{
	const struct ac_projection_runner *builder = arg;
	if (live->state == AC_PROJECTION_DAMAGED) {
		/* The damaged view's offsets are unknown, so the rebuild must reach the feed's end
		 * instead. */
		memset(builder->takeover.marks, 0, live->shard_count * sizeof(uint32_t));
		return ac_projection_source_end(
			live->control, live->shard_count, builder->takeover.target, info);
	}
	RT_TRY(ac_projection_runner_exclude(live, info));
	if (!live->outdated) {
		/* Clear the setting "rebuild", or swapping back to this generation would rebuild
		 * again. */
		RT_TRY(ps_view_setting_put(live->view, "rebuild", "", info));
	}
	RT_TRY(ps_view_offsets(live->view, builder->takeover.target, info));
	RT_TRY(ps_view_marks(live->view, builder->takeover.marks, info));
	if (!live->outdated) {
		ac_projection_runner_drop_page(live);
		ac_projection_runner_set_state(live, AC_PROJECTION_HELD, "");
	}
	return RT_OK;
}

/* Resumes the live runner, which reopens the view on whichever generation is live. */
static void rebuild_let_go(struct ac_projection_runner *live)
{
	/* Clear the setting that excludes other instances before reopening the view, because they
	 * read that setting from the old generation. */
	ac_projection_runner_include(live);
	ac_projection_runner_reopen(live);
	live->outdated = false;
	ac_projection_runner_set_state(live, AC_PROJECTION_STARTING, "");
}

/* Makes the new generation live, while the runner that built it (`arg`) waits. Runs on the live
 * runner's thread, like all code that writes the view's settings, so that no setting is lost
 * between the generations. */
static rt_err rebuild_take_place(
	struct ac_projection_runner *live, void *arg, struct rt_errinfo *info)
{
	struct ac_projection_runner *builder = arg;
	bool takes_over = builder->takeover.takes_over;
	const bool is_apart =
		builder->takeover.gone || takes_over || live->state == AC_PROJECTION_DAMAGED;
	if (takes_over) {
		RT_TRY(ac_projection_runner_may_take_over(live, info));
	} else if (builder->slot_state.slot != live->slot_state.slot) {
		return rt_errinfo_set(info, RT_E_FENCED, "another cluster has taken the view over");
	}
	RT_TRY(ac_projection_runner_claim_built(live, builder->view, info));
	RT_TRY(is_apart ? ps_view_replace(builder->view, info) : ps_view_swap(builder->view, info));
	if (takes_over && live->view != NULL && !live->outdated) {
		rt_err err = ps_view_leave(live->view, NULL);
		RT_MAYBE(err != RT_OK); /* On failure, the lease on the old slot just expires. */
	}
	const uint64_t generation = ps_view_generation(builder->view);
	/* The live runner opens this generation next, and only one runner may write to it. */
	ps_view_close(builder->view);
	builder->view = builder->apply.view = NULL;
	rebuild_let_go(live);
	uv_mutex_lock(&live->lock);
	live->status.is_damaged = false;
	live->status.generation = generation;
	uv_mutex_unlock(&live->lock);
	return RT_OK;
}

/* Resumes the live runner after a build that ended without a swap. A damaged view stays closed. */
static rt_err rebuild_release(struct ac_projection_runner *live, void *arg, struct rt_errinfo *info)
{
	(void)arg, (void)info;
	if (live->state != AC_PROJECTION_DAMAGED) {
		rebuild_let_go(live);
	}
	return RT_OK;
}

void ac_projection_runner_build_end(struct ac_projection_runner *runner)
{
	if (runner->takeover.live_held) {
		runner->takeover.live_held = false;
		rt_err err =
			ac_projection_runner_run_task(runner->live, rebuild_release, NULL, NULL);
		RT_MAYBE(err != RT_OK); /* This fails if the live runner is closing. */
	}
}

static void rebuild_give_up(struct ac_projection_runner *runner, const char *why)
{
	rt_log(RT_LOG_ERROR, "projection", "%s: rebuild failed: %s", runner->projection->name, why);
	ac_projection_runner_reopen(runner);
	ac_projection_runner_build_end(runner);
	ac_projection_runner_set_state(runner, AC_PROJECTION_ENDED, why);
}

/* For the runner that builds a new generation of the view: makes the runner of the live generation
 * stop writing. Returns false if that runner has not stopped yet. */
static bool hold_live(struct ac_projection_runner *runner)
{
	if (runner->takeover.target == NULL) {
		runner->takeover.target = RT_MUST(calloc(runner->shard_count, sizeof(uint64_t)));
		runner->takeover.marks = RT_MUST(calloc(runner->shard_count, sizeof(uint32_t)));
	}
	rt_err err = ac_projection_runner_run_task(runner->live, rebuild_hold, runner, NULL);
	if (err == RT_E_CLOSED) {
		ac_projection_runner_set_state(
			runner, AC_PROJECTION_ENDED, "the projection is closing");
	}
	runner->takeover.live_held = err == RT_OK;
	runner->takeover.known = false;
	return runner->takeover.live_held;
}

/* Checks that the live view's offsets, which the runner that builds the new generation must reach,
 * are in the feed's history. If they are not, that builder need not reach them, but its own offsets
 * must be in that history, because the store may have been replaced during the build. Returns false
 * until the feed has confirmed one of the two positions. */
static bool check_target(struct ac_projection_runner *runner)
{
	struct ac_projection_takeover *takeover = &runner->takeover;
	struct ac_projection_feed_request ask = {.position = takeover->target,
		.marks = takeover->marks,
		.shard_count = runner->shard_count};
	struct rt_errinfo info = {0};
	if (takeover->known) {
		return true;
	}
	rt_err err = ac_projection_source_has(runner->feed.source, &ask, &takeover->known, &info);
	takeover->gone = err == RT_OK && !takeover->known;
	if (takeover->gone) {
		ask.position = runner->apply.tracker.applied;
		ask.marks = runner->apply.tracker.marks;
		err = ac_projection_source_has(runner->feed.source, &ask, &takeover->known, &info);
	}
	if (err != RT_OK) {
		ac_projection_runner_feed_failed(runner, info.text);
	} else if (!takeover->known) {
		ac_projection_runner_gone(runner);
	}
	return takeover->known;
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
	struct rt_errinfo info = {0};
	if (!ac_projection_runner_commit(runner)) {
		return;
	}
	uint64_t generation = ps_view_generation(runner->view);
	rt_err err = ac_projection_runner_run_task(runner->live, rebuild_take_place, runner, &info);
	if (err == RT_E_TIMEOUT && runner->view != NULL) {
		/* The swap timed out before it began; the builder's next step retries it. */
		return;
	}
	if (err != RT_OK) {
		rebuild_give_up(runner, info.text);
		return;
	}
	runner->takeover.live_held = false;
	rt_log(RT_LOG_INFO, "projection", "%s: generation %llu is live, with %llu events",
		runner->projection->name, (unsigned long long)generation,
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
		/* Making the new tables crash-safe took time, so apply the events that arrived
		 * meanwhile before pausing the runner of the live view. */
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

/* The builder is freed only after its thread has reported its end. Until then it may have paused
 * the live runner, and must be able to resume it. */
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

/* ---- exclusive write access ---- */
rt_err ac_projection_runner_exclude(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	if (runner->view == NULL) {
		return rt_errinfo_set(
			info, RT_E_UNAVAILABLE, "the view is not open: %s", runner->status.error);
	}
	if (runner->outdated) {
		/* The view is of another version, so no instance of this version writes it. */
		return RT_OK;
	}
	if (runner->status.instances > 1 || runner->share.leaving) {
		char text[160];
		snprintf(text, sizeof(text), "%llu %s",
			(unsigned long long)rt_clock_wall_ms() + 60000u, runner->options->instance);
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
		rt_log(RT_LOG_WARN, "projection",
			"%s: cannot tell other instances to resume, so they wait up to a minute: "
			"%s",
			runner->projection->name, info.text);
	}
}
