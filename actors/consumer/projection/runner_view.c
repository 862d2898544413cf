/* runner_view.c - how the runner, the thread that runs a projection, uses its view. It opens the
 * view, reads the settings stored there for all instances (processes that write the view), and
 * leases this instance's share of the shards. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/runner.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define SHARE_TTL_MS    10000u
#define SHARE_EVERY_MS  2000u
/* renewal interval while other instances have yet to give up shards */
#define SHARE_UNEVEN_MS 250u
/* The view's setting "hold" keeps other instances out until a given time. A time this far ahead is
 * ignored. The limit is ten times the length of a hold, to allow for clock skew. */
#define HOLD_MAX_MS     600000u

/* The event counts and ages at which a transaction is committed although more feed pages are
 * waiting. A rebuild (BUILD_) batches more events than the live view, because no query waits for
 * its rows. */
#define LIVE_EVENTS  32768u
#define LIVE_AGE_MS  100u
#define BUILD_EVENTS 262144u
#define BUILD_AGE_MS 2000u
/* A transaction is also committed once its events have this many bytes. The memory budget is
 * divided for four views that write at once. */
#define BATCH_BYTES  (rt_budget(RT_BUDGET_BATCHES) / 4)

static void runner_view_allocate(struct ac_projection_runner *runner)
{
	uint32_t count = runner->shard_count;
	const struct ac_projections_options *options = runner->options;
	if (runner->apply.projection != NULL) {
		return;
	}
	ac_projection_apply_init(&runner->apply, runner->projection, options->registry, count);
	runner->apply.cluster = ac_projection_source_client(runner->feed.source);
	runner->feed.page.from = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->feed.page.upto = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->feed.page.marks = RT_MUST(calloc(count, sizeof(uint32_t)));
	runner->marks = RT_MUST(calloc(count, sizeof(uint32_t)));
	runner->feed.asked_from[AC_PROJECTION_POLL] = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->feed.asked_from[AC_PROJECTION_PEEK] = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->offsets = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->feed.head = RT_MUST(calloc(count, sizeof(uint64_t)));
	runner->share.mine = RT_MUST(calloc(count, sizeof(bool)));
	uint64_t *published = RT_MUST(calloc(count, sizeof(uint64_t)));
	bool *published_mine = RT_MUST(calloc(count, sizeof(bool)));
	uint32_t *terms = RT_MUST(calloc(count, sizeof(uint32_t)));
	ac_projection_owner_init(&runner->slot_state.self, count);
	runner->slot_state.self.home = options->home;
	uv_mutex_lock(&runner->lock);
	runner->published.terms = terms;
	ac_projection_owner_init(&runner->published.verified, count);
	runner->published.offsets = published;
	runner->published.mine = published_mine;
	runner->status.shard_count = count;
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
}

bool ac_projection_runner_is_full(void *arg)
{
	struct ac_projection_runner *runner = arg;
	const struct ac_projection_apply *apply = &runner->apply;
	if (atomic_load_explicit(&runner->attention, memory_order_relaxed)) {
		return true;
	}
	if (!apply->open) {
		return false;
	}
	uint64_t now = rt_clock_now_ns();
	bool build = runner->live != NULL;
	return apply->events >= (build ? BUILD_EVENTS : LIVE_EVENTS) ||
	       apply->bytes >= BATCH_BYTES ||
	       now - apply->opened_ns >= (build ? BUILD_AGE_MS : LIVE_AGE_MS) * RT_NS_PER_MS ||
	       now >= runner->share.renew_ns;
}

struct ps_view_options ac_projection_runner_view_options(const struct ac_projection_runner *runner)
{
	return (struct ps_view_options){.url = runner->options->view_url,
		.projection = runner->projection,
		.shard_count = runner->shard_count,
		.instance = runner->options->instance,
		.instead_of = runner->takeover.instead_of,
		.slot = runner->slot_state.slot,
		.repairs = runner->takeover.repairs};
}

/* Sets *out to true if the view's setting `name` exists and is not empty. */
static rt_err runner_view_flag(
	struct ac_projection_runner *runner, const char *name, bool *out, struct rt_errinfo *info)
{
	char *value = NULL;
	rt_err err = ps_view_setting_get(runner->view, name, &value, info);
	*out = value != NULL && value[0] != '\0';
	free(value);
	return err;
}

/* Resumes a rebuild that a restart interrupted. */
static void resume_build(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	bool wanted;
	if (runner->live == NULL && runner->rebuild.builder == NULL &&
		runner_view_flag(runner, "rebuild", &wanted, &info) == RT_OK && wanted &&
		ac_projection_runner_build(runner, runner->slot_state.slot, &info) != RT_OK) {
		rt_log(RT_LOG_WARN, "projection", "%s: cannot resume the interrupted rebuild: %s",
			runner->projection->name, info.text);
	}
}

/* Reads the position of an outdated view, so that the runner can check it against the feed. */
static void read_places(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (ps_view_offsets(runner->view, runner->offsets, &info) != RT_OK ||
		ps_view_marks(runner->view, runner->marks, &info) != RT_OK) {
		memset(runner->offsets, 0, runner->shard_count * sizeof(*runner->offsets));
	}
}

/* Validates the declared queries, so that a mistake is reported at startup and not at first use.
 * The view is filled even if a query is invalid. */
static void try_queries(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	char text[sizeof(runner->status.query)] = "";
	if (ps_view_try_queries(runner->view, &info) == RT_E_INVAL) {
		snprintf(text, sizeof(text), "%.250s", info.text);
		rt_log(RT_LOG_ERROR, "projection", "%s: %s", runner->projection->name, text);
	}
	uv_mutex_lock(&runner->lock);
	memcpy(runner->status.query, text, sizeof(text));
	uv_mutex_unlock(&runner->lock);
}

/* Finishes opening the view. Depending on the view's version, the runner then runs, waits for a
 * rebuild, or stops. */
static void runner_view_opened(struct ac_projection_runner *runner, enum ps_view_state state)
{
	char text[160];
	uint32_t version = runner->projection->version;
	runner->outdated = state != PS_VIEW_READY;
	runner->feed.since_ms = ps_view_created_ms(runner->view) + 1;
	runner->apply.view = runner->view;
	runner->apply.interrupt = ac_projection_runner_is_full;
	runner->apply.arg = runner;
	/* ac_projection_runner_restart normally loads has_skipped (a notice of removed data was
	 * parked), but never runs for a view of another version of the projection. */
	const bool has_skipped = runner->outdated &&
				 (ac_projection_apply_count_parked(&runner->apply, NULL) != RT_OK ||
					 runner->apply.has_skipped);
	uv_mutex_lock(&runner->lock);
	runner->status.has_skipped = runner->status.has_skipped || has_skipped;
	runner->status.generation = ps_view_generation(runner->view);
	runner->status.created_ms = ps_view_created_ms(runner->view);
	uv_mutex_unlock(&runner->lock);
	if (state == PS_VIEW_OLDER) {
		read_places(runner);
	}
	if (state == PS_VIEW_NEWER) {
		snprintf(text, sizeof(text),
			"the view was built by a newer version of the projection than this "
			"program's %u",
			version);
		ac_projection_runner_set_state(runner, AC_PROJECTION_STOPPED, text);
	} else if (state == PS_VIEW_OLDER) {
		snprintf(text, sizeof(text),
			"the view was built by an older version of the projection than %u%s",
			version,
			runner->rebuild.swapped_back
				? ", and was swapped back; rebuild it to continue"
				: "");
		ac_projection_runner_set_state(runner, AC_PROJECTION_OUTDATED, text);
	} else if (runner->state == AC_PROJECTION_STARTING ||
		   runner->state == AC_PROJECTION_OUTDATED) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	}
	if (runner->live == NULL) {
		/* If the view must be rebuilt, mark it as GONE first: setting status.placed below
		 * lets queries run. */
		if (state != PS_VIEW_NEWER && runner->slot_state.must_build) {
			ac_projection_runner_set_gone(runner, true);
		}
		uv_mutex_lock(&runner->lock);
		runner->status.placed = true;
		uv_cond_broadcast(&runner->changed);
		uv_mutex_unlock(&runner->lock);
	}
	if (state == PS_VIEW_READY && runner->live == NULL) {
		try_queries(runner);
		resume_build(runner);
	}
}

static bool runner_view_open(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (runner->live == NULL && !ac_projection_runner_choose_slot(runner)) {
		return false;
	}
	const struct ps_view_options options = ac_projection_runner_view_options(runner);
	enum ps_view_state state = PS_VIEW_READY;
	rt_err err = runner->live != NULL ? ps_view_build(&options, &runner->view, &info)
					  : ps_view_open(&options, &runner->view, &state, &info);
	if (err == RT_OK) {
		if (runner->live == NULL && (ac_projection_runner_is_tainted(runner) ||
						    !ac_projection_runner_claim(runner))) {
			return false;
		}
		runner_view_opened(runner, state);
		return true;
	}
	runner->view = NULL;
	const char *text = rt_errinfo_text(&info, err);
	if (ac_projection_runner_damaged(runner, err, text)) {
		return false;
	}
	if (err == RT_E_FENCED) { /* Another instance has already rebuilt the view. */
		ac_projection_runner_set_state(runner, AC_PROJECTION_ENDED, "");
	} else if (err == RT_E_IO || err == RT_E_UNAVAILABLE || err == RT_E_TIMEOUT ||
		   err == RT_E_AGAIN) {
		ac_projection_runner_database_failed(runner, text);
	} else {
		ac_projection_runner_set_state(runner,
			runner->live != NULL ? AC_PROJECTION_ENDED : AC_PROJECTION_STOPPED, text);
	}
	return false;
}

/* Reads and applies the view's settings that all instances share: "gone" (the view does not match
 * the store's history), "paused", and "hold" (only one instance may write for a while). */
static rt_err runner_view_read_settings(
	struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	bool gone, pause;
	char *held = NULL;
	RT_TRY(runner_view_flag(runner, "gone", &gone, info));
	RT_TRY(runner_view_flag(runner, "paused", &pause, info));
	RT_TRY(ps_view_setting_get(runner->view, "hold", &held, info));
	ac_projection_runner_set_gone(runner, gone);
	/* The setting "hold" is "TIME NAME": until that Unix time only instance NAME may write. */
	char *name = NULL;
	uint64_t until = held != NULL ? strtoull(held, &name, 10) : 0;
	uint64_t now = rt_clock_wall_ms();
	/* Ignore a TIME that is too far ahead, which means that a clock was set back. */
	bool out = until > now && until - now < HOLD_MAX_MS && name != NULL && *name == ' ' &&
		   strcmp(name + 1, runner->options->instance) != 0;
	if (runner->state == AC_PROJECTION_RUNNING && pause) {
		ac_projection_runner_set_state(runner, AC_PROJECTION_PAUSED, "");
	} else if (runner->state == AC_PROJECTION_PAUSED && !pause) {
		ac_projection_runner_fell_behind(runner);
		ac_projection_runner_set_state(runner, AC_PROJECTION_RUNNING, "");
	}
	runner->share.leaving = out;
	free(held);
	return RT_OK;
}

/* Schedules the next renewal of this instance's lease. Returns how many shards this instance
 * owns. */
static uint32_t runner_view_plan_renewal(struct ac_projection_runner *runner, uint32_t instances)
{
	uint32_t mine = 0;
	for (uint32_t i = 0; i < runner->shard_count; i++) {
		mine += runner->share.mine[i];
	}
	bool uneven = runner->share.leaving || mine < runner->shard_count / instances;
	runner->share.renew_ns =
		rt_clock_now_ns() + (uneven ? SHARE_UNEVEN_MS : SHARE_EVERY_MS) * RT_NS_PER_MS;
	return mine;
}

rt_err ac_projection_runner_restart(struct ac_projection_runner *runner, struct rt_errinfo *info)
{
	uint32_t instances = 1;
	ac_projection_runner_drop_page(runner);
	/* An empty transaction reconnects to the database if necessary. */
	RT_TRY(ps_view_begin(runner->view, info));
	ps_view_rollback(runner->view);
	if (runner->live == NULL) {
		RT_TRY(runner_view_read_settings(runner, info));
	}
	if (runner->share.leaving) {
		memset(runner->share.mine, 0, runner->shard_count * sizeof(*runner->share.mine));
		RT_TRY(ps_view_leave(runner->view, info));
	} else {
		RT_TRY(ps_view_share(
			runner->view, SHARE_TTL_MS, runner->share.mine, &instances, info));
	}
	RT_TRY(ps_view_offsets(runner->view, runner->offsets, info));
	RT_TRY(ps_view_marks(runner->view, runner->marks, info));
	RT_TRY(ac_projection_apply_count_parked(&runner->apply, info));
	ac_projection_tracker_restart(
		&runner->apply.tracker, runner->offsets, runner->marks, runner->share.mine);
	uint32_t mine = runner_view_plan_renewal(runner, instances);
	runner->stored_ns = rt_clock_now_ns();
	runner->restart = false;
	ac_projection_runner_recovered(runner, true);
	ac_projection_runner_publish(runner);
	/* Set these after publishing the offsets: the status computes a lag from the offsets as
	 * soon as `instances` is set. */
	uv_mutex_lock(&runner->lock);
	runner->status.mine = mine;
	runner->status.instances = instances;
	uv_mutex_unlock(&runner->lock);
	return RT_OK;
}

void ac_projection_runner_heartbeat(struct ac_projection_runner *runner)
{
	if (rt_clock_now_ns() < runner->share.renew_ns || runner->outdated) {
		return;
	}
	if (!ac_projection_runner_commit(runner)) {
		return;
	}
	struct rt_errinfo info = {0};
	uint32_t instances = 1;
	bool was_out = runner->share.leaving;
	rt_err err = runner->live == NULL ? runner_view_read_settings(runner, &info) : RT_OK;
	if (err == RT_OK && !runner->share.leaving && !was_out) {
		err = ps_view_share(
			runner->view, SHARE_TTL_MS, runner->share.mine, &instances, &info);
	}
	if (err == RT_E_FENCED) {
		ac_projection_runner_fenced(runner);
		return;
	}
	if (err != RT_OK) {
		ac_projection_runner_database_failed(runner, info.text);
		return;
	}
	const struct ac_projection_tracker *tracker = &runner->apply.tracker;
	if (runner->share.leaving != was_out ||
		memcmp(runner->share.mine, tracker->mine,
			tracker->count * sizeof(*tracker->mine)) != 0) {
		runner->restart = true;
		return;
	}
	(void)runner_view_plan_renewal(runner, instances);
	uv_mutex_lock(&runner->lock);
	runner->status.instances = instances;
	uv_mutex_unlock(&runner->lock);
}

static bool learn_shards(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	if (runner->shard_count == 0 && ac_projection_source_shards(runner->feed.source,
						&runner->shard_count, &info) != RT_OK) {
		ac_projection_runner_feed_failed(runner, info.text);
		runner->retry_ns = runner->feed.retry_ns;
		return false;
	}
	runner_view_allocate(runner);
	return true;
}

bool ac_projection_runner_prepare(struct ac_projection_runner *runner)
{
	struct rt_errinfo info = {0};
	bool dead = runner->state == AC_PROJECTION_STOPPED && runner->view == NULL;
	uint64_t now = rt_clock_now_ns();
	if (dead || now < runner->retry_ns) {
		ac_projection_runner_wait(
			runner, dead ? now + 1000 * RT_NS_PER_MS : runner->retry_ns, false);
		return false;
	}
	if (!learn_shards(runner) || (runner->view == NULL && !runner_view_open(runner))) {
		return false;
	}
	if (runner->restart && !runner->outdated) {
		rt_err err = ac_projection_runner_restart(runner, &info);
		if (err == RT_E_FENCED) {
			ac_projection_runner_fenced(runner);
			return false;
		}
		if (ac_projection_runner_damaged(runner, err, info.text)) {
			return false;
		}
		if (err != RT_OK) {
			ac_projection_runner_database_failed(runner, rt_errinfo_text(&info, err));
			return false;
		}
	}
	return true;
}
