/*
 * runner_damage.c - takes a damaged SQLite view out of service, and rebuilds it.
 *
 * Queries, the runner's own statements and its scrub report damage. The live runner then closes the
 * view and never reads it again, so its builder needs nothing from the damaged file. That file is
 * kept as the old generation.
 */
#include <stdio.h>

#include "actors/consumer/feed/event.h"
#include "actors/consumer/projection/runner.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define REBUILDS_A_DAY 3u
#define DAY_MS         86400000u
#define RETRY_MS       10000u /* delay before a failed build is retried */
#define FEED_RETRY_MS  500u
#define SCRUB_EVERY_MS 2000u
#define SCRUB_PAGES    64u
#define PAGE_BYTES     4096u
#define SCRUB_REST_MS  3600000u /* pause after a bad checksum in an unused page */

void ac_projection_runner_note_damage(struct ac_projection_runner *runner, const char *what)
{
	struct ac_projection_status *status = &runner->status;
	if (status->is_damaged) {
		return;
	}
	status->is_damaged = true;
	status->caught_up = false;
	status->damages++;
	status->damaged_ns = rt_clock_now_ns();
	snprintf(status->damage, sizeof(status->damage), "%s", what);
	ac_projection_runner_nudge(runner);
	uv_cond_broadcast(&runner->changed);
}

bool ac_projection_runner_damaged(struct ac_projection_runner *runner, rt_err err, const char *what)
{
	if (err != RT_E_CORRUPT || !ps_view_is_on_disk(runner->options->view_url)) {
		return false;
	}
	uv_mutex_lock(&runner->lock);
	ac_projection_runner_note_damage(runner, what);
	uv_mutex_unlock(&runner->lock);
	return true;
}

bool ac_projection_runner_is_tainted(struct ac_projection_runner *runner)
{
	const uint64_t created_ms = ps_view_created_ms(runner->view);
	if (created_ms >= runner->options->outvoted_ms) {
		return false;
	}
	runner->feed.since_ms = created_ms + 1;
	runner->slot_state.must_build = true;
	return ac_projection_runner_damaged(
		runner, RT_E_CORRUPT, "it may reflect a record that this node had stored wrongly");
}

/* Verifies the checksums of the next SCRUB_PAGES pages of the view's file. The view remembers where
 * the scrub stopped and wraps around at the end, so enough steps cover all pages from any starting
 * point. */
static rt_err damage_scrub_step(
	struct ac_projection_runner *runner, void *arg, struct rt_errinfo *info)
{
	const uint64_t step = *(const uint32_t *)arg;
	if (runner->view == NULL) {
		return rt_errinfo_set(
			info, RT_E_AGAIN, "the view %s is not open", runner->projection->name);
	}
	if (step == 0) {
		ac_projection_runner_measure(runner);
	}
	if (!ps_view_scrub(runner->view, SCRUB_PAGES)) {
		/* A checksum failed, so ps_view_scrub has checked the whole file. */
		*info = *ps_view_damage(runner->view);
		return ac_projection_runner_damaged(runner, info->code, info->text) ? RT_E_CORRUPT
										    : RT_E_NOTFOUND;
	}
	return step * SCRUB_PAGES * PAGE_BYTES < runner->status.sizes.live ? RT_OK : RT_E_NOTFOUND;
}

rt_err ac_projection_runner_scrub(
	struct ac_projection_runner *runner, uint32_t step, struct rt_errinfo *info)
{
	if (!ps_view_is_on_disk(runner->options->view_url)) {
		return RT_E_NOTFOUND;
	}
	*info = (struct rt_errinfo){0};
	return ac_projection_runner_run_task(runner, damage_scrub_step, &step, info);
}

static void damage_scrub(struct ac_projection_runner *runner)
{
	const uint64_t now = rt_clock_now_ns();
	if (runner->live != NULL || runner->apply.open || now < runner->repair.scrub_ns) {
		return;
	}
	const bool is_clean = ps_view_scrub(runner->view, SCRUB_PAGES);
	runner->repair.scrub_ns = now + (is_clean ? SCRUB_EVERY_MS : SCRUB_REST_MS) * RT_NS_PER_MS;
}

void ac_projection_runner_watch_damage(struct ac_projection_runner *runner)
{
	const struct ac_projection_status *status = &runner->status;
	if (runner->view != NULL) {
		damage_scrub(runner);
		const struct rt_errinfo *found = ps_view_damage(runner->view);
		(void)ac_projection_runner_damaged(runner, found->code, found->text);
	}
	uv_mutex_lock(&runner->lock);
	const bool is_damaged = status->is_damaged; /* Once set, status->damage is stable. */
	uv_mutex_unlock(&runner->lock);
	if (!is_damaged || runner->state == AC_PROJECTION_DAMAGED) {
		return;
	}
	rt_log(RT_LOG_ERROR, "projection", "%s: the %s is damaged: %s", runner->projection->name,
		runner->live != NULL ? "rebuilt view" : "view", status->damage);
	ac_projection_runner_reopen(runner);
	if (runner->live != NULL) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_ENDED, status->damage);
		return;
	}
	ac_projection_runner_recovered(runner, true);
	ac_projection_runner_fell_behind(runner);
	ac_projection_apply_clear_failures(&runner->apply);
	runner->rebuild.after_ns = runner->repair.scrub_ns = 0;
	ac_projection_runner_set_state(runner, AC_PROJECTION_DAMAGED, "");
}

/* Asks the feed whether a sweep has removed events since the view was created; any sweep counts if
 * that time is unknown. Returns TROUPE_GONE if so, TROUPE_OK if not, or the feed's error. */
static int damage_ask_for_removals(struct ac_projection_runner *runner)
{
	const char *const *types = runner->projection->types;
	int code = TROUPE_OK;
	for (uint32_t shard = 0; shard < runner->shard_count && code == TROUPE_OK; shard++) {
		const struct ac_projection_feed_request ask = {.shard_count = runner->shard_count,
			.only = &(struct pr_shard_offset){.shard = shard},
			.types = ac_projection_types_at(types, AC_PROJECTION_TYPES_MAX) != NULL
					 ? NULL
					 : types,
			.notices = ac_projection_types_have(types, TROUPE_DELETED),
			.since_ms = runner->feed.since_ms != 0 ? runner->feed.since_ms : 1,
			.limit = 1};
		struct troupe_answer answer;
		code = ac_projection_source_read(runner->control, &ask, &answer);
		troupe_answer_free(&answer);
	}
	return code;
}

/* Starts a rebuild of the damaged view if one is due. Returns "", or the reason why only an
 * operator may start the rebuild. */
static const char *damage_rebuild(struct ac_projection_runner *runner)
{
	struct ac_projection_repair *repair = &runner->repair;
	const uint64_t now = rt_clock_now_ns();
	if (runner->rebuild.after_ns == UINT64_MAX) {
		return repair->obstacle != NULL ? repair->obstacle : "its rebuild was aborted";
	}
	repair->obstacle = NULL;
	if (now < runner->rebuild.after_ns) {
		return "";
	}
	if (now >= repair->day_ends_ns) {
		repair->day_ends_ns = now + DAY_MS * RT_NS_PER_MS;
		repair->rebuilds = 0;
	}
	if (repair->rebuilds == REBUILDS_A_DAY) {
		return "it has needed three rebuilds within a day, so check the disk and the "
		       "memory";
	}
	const int code = damage_ask_for_removals(runner);
	if (code == TROUPE_GONE) {
		runner->rebuild.after_ns = UINT64_MAX;
		return repair->obstacle =
			       "events have been removed, so a rebuilt view may lack their rows "
			       "and "
			       "totals. To keep those, stop the node and replace the view's "
			       "directory by a stopped peer's, or by a recent copy";
	}
	runner->rebuild.after_ns =
		now + (code == TROUPE_OK ? RETRY_MS : FEED_RETRY_MS) * RT_NS_PER_MS;
	if (code == TROUPE_OK &&
		ac_projection_runner_build(runner, runner->slot_state.slot, NULL) == RT_OK) {
		repair->rebuilds++;
	}
	return "";
}

void ac_projection_runner_repair(struct ac_projection_runner *runner)
{
	ac_projection_runner_set_state(runner, AC_PROJECTION_DAMAGED,
		runner->rebuild.builder == NULL ? damage_rebuild(runner) : "");
	ac_projection_runner_wait(runner, rt_clock_now_ns() + FEED_RETRY_MS * RT_NS_PER_MS, false);
}
