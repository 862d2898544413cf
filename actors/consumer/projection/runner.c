/* runner.c - the thread of a projection: its main loop, its published status, its handling of
 * failures, and the tasks that other threads send it. */
#include "actors/consumer/projection/runner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "actors/consumer/feed/event.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define SHARE_EVERY_MS  2000u
#define BACKOFF_MIN_MS  50u
#define BACKOFF_MAX_MS  5000u
#define TASK_TIMEOUT_MS 30000u

struct ac_projection_task {
	ac_projection_task_fn *run;
	void *arg;
	struct rt_errinfo *info;
	rt_err err;
	bool begun, done;
	TAILQ_ENTRY(ac_projection_task) place;
};

/* ---- the published status ---- */
static void runner_sample(struct ac_projection_status *status, uint64_t now_ns)
{
	if (now_ns - status->sample_ns >= 1000 * RT_NS_PER_MS) {
		status->before_ns = status->sample_ns;
		status->before_applied = status->sample_applied;
		status->sample_ns = now_ns;
		status->sample_applied = status->applied;
	}
}

static uint64_t oldest_ms(const struct ac_projection_runner *runner)
{
	const struct ac_projection_page *page = &runner->feed.page;
	if (runner->feed.has_page && page->at < page->count) {
		return page->events[page->at].logged_ms;
	}
	return runner->feed.more ? runner->apply.last_event_ms : 0;
}

static bool runner_reached(const struct ac_projection_tracker *tracker, const uint64_t *position)
{
	for (uint32_t i = 0; i < tracker->count; i++) {
		if (tracker->mine[i] && tracker->applied[i] < position[i]) {
			return false;
		}
	}
	return true;
}

void ac_projection_runner_publish(struct ac_projection_runner *runner)
{
	struct ac_projection_apply *apply = &runner->apply;
	struct ac_projection_status *status = &runner->status;
	uint32_t count = runner->shard_count;
	uv_mutex_lock(&runner->lock);
	status->applied = apply->applied;
	status->batches = apply->batches;
	status->duplicates = apply->duplicates;
	status->parked = apply->parked;
	status->has_skipped = apply->has_skipped;
	status->held_shards = apply->tracker.held;
	status->oldest_ms = oldest_ms(runner);
	runner_sample(status, rt_clock_now_ns());
	if (!apply->open && apply->tracker.count > 0) {
		memcpy(runner->published.offsets, apply->tracker.applied,
			count * sizeof(*runner->published.offsets));
		memcpy(runner->published.mine, apply->tracker.mine,
			count * sizeof(*runner->published.mine));
		status->caught_up = status->caught_up ||
				    (runner->feed.head_known && !runner->restart &&
					    runner_reached(&apply->tracker, runner->feed.head));
		runner->feed.is_filling = runner->feed.is_filling && !status->caught_up;
	}
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
	if (runner->options->moved != NULL) {
		runner->options->moved(runner->options->arg);
	}
}

void ac_projection_runner_set_state(
	struct ac_projection_runner *runner, enum ac_projection_state state, const char *error)
{
	const char *name = runner->projection->name;
	if (error[0] != '\0' && state == AC_PROJECTION_STOPPED) {
		rt_log(RT_LOG_ERROR, "projection", "%s stopped: %s", name, error);
	}
	runner->state = state;
	uv_mutex_lock(&runner->lock);
	runner->status.state = state;
	snprintf(runner->status.error, sizeof(runner->status.error), "%s", error);
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
}

/* ---- failures ---- */
static uint64_t runner_next_retry_ns(uint32_t *backoff_ms)
{
	*backoff_ms = rt_backoff_next_ms(*backoff_ms, BACKOFF_MIN_MS, BACKOFF_MAX_MS);
	return rt_clock_now_ns() + *backoff_ms * RT_NS_PER_MS;
}

void ac_projection_runner_fell_behind(struct ac_projection_runner *runner)
{
	runner->feed.head_known = false;
	uv_mutex_lock(&runner->lock);
	runner->status.caught_up = false;
	uv_mutex_unlock(&runner->lock);
}

static void runner_report_outage(
	struct ac_projection_runner *runner, bool database, const char *error)
{
	struct ac_projection_status *status = &runner->status;
	uv_mutex_lock(&runner->lock);
	bool changed = database ? !status->database_waits : !status->feed_waits;
	*(database ? &status->database_waits : &status->feed_waits) = true;
	snprintf(status->error, sizeof(status->error), "%s", error);
	uv_mutex_unlock(&runner->lock);
	if (changed) {
		rt_log(RT_LOG_WARN, "projection", "%s waits for the %s: %s",
			runner->projection->name, database ? "database" : "feed", error);
	}
}

void ac_projection_runner_recovered(struct ac_projection_runner *runner, bool database)
{
	struct ac_projection_status *status = &runner->status;
	uv_mutex_lock(&runner->lock);
	bool *waits = database ? &status->database_waits : &status->feed_waits;
	bool had = *waits;
	*waits = false;
	if (had && !status->feed_waits && !status->database_waits &&
		status->state != AC_PROJECTION_STOPPED) {
		status->error[0] = '\0';
	}
	uv_mutex_unlock(&runner->lock);
	if (had) {
		ac_projection_runner_fell_behind(runner);
	}
}

void ac_projection_runner_drop_page(struct ac_projection_runner *runner)
{
	ac_projection_apply_rollback(&runner->apply);
	runner->feed.has_page = false;
	/* A builder (a runner that rebuilds the view; it has `live` set) assumes that the feed has
	 * more events until a page says otherwise. */
	runner->feed.more = runner->live != NULL;
	uv_mutex_lock(&runner->lock);
	ac_projection_source_drop(runner->feed.source);
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_reopen(struct ac_projection_runner *runner)
{
	ac_projection_runner_drop_page(runner);
	if (runner->view != NULL) {
		const struct rt_errinfo *found = ps_view_damage(runner->view);
		(void)ac_projection_runner_damaged(runner, found->code, found->text);
	}
	ps_view_close(runner->view);
	runner->view = runner->apply.view = NULL;
	runner->restart = true;
	runner->share.renew_ns = 0;
	uv_mutex_lock(&runner->lock);
	runner->status.instances = runner->status.mine = 0;
	if (runner->published.offsets != NULL) {
		/* The next generation may be behind this one. Zero the published offsets, so that
		 * callers that wait for a position keep waiting until it is open. */
		memset(runner->published.offsets, 0,
			runner->shard_count * sizeof(*runner->published.offsets));
	}
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_database_failed(struct ac_projection_runner *runner, const char *error)
{
	ac_projection_runner_drop_page(runner);
	if (runner->live != NULL) {
		/* This runner builds a new generation. It reopens that generation, and starts the
		 * build over unless the tables were already made crash-safe (sealed). */
		ac_projection_runner_reopen(runner);
	}
	runner->restart = true;
	runner->retry_ns = runner_next_retry_ns(&runner->backoff_ms);
	runner_report_outage(runner, true, error);
}

void ac_projection_runner_feed_failed(struct ac_projection_runner *runner, const char *error)
{
	runner->feed.retry_ns = runner_next_retry_ns(&runner->feed.backoff_ms);
	runner_report_outage(runner, false, error);
}

void ac_projection_runner_fenced(struct ac_projection_runner *runner)
{
	ac_projection_runner_reopen(runner);
	runner->retry_ns = runner_next_retry_ns(&runner->backoff_ms);
}

bool ac_projection_runner_handle_result(
	struct ac_projection_runner *runner, enum ac_projection_result end)
{
	switch (end) {
	case AC_PROJECTION_PAGE_DONE:
	case AC_PROJECTION_YIELD:
	case AC_PROJECTION_RETRY:
		return true;
	case AC_PROJECTION_STOP:
		ac_projection_runner_drop_page(runner);
		ac_projection_runner_set_state(runner, AC_PROJECTION_STOPPED, runner->apply.error);
		return false;
	case AC_PROJECTION_DATABASE:
		ac_projection_runner_database_failed(runner, runner->apply.error);
		return false;
	case AC_PROJECTION_FENCED:
		ac_projection_runner_fenced(runner);
		return false;
	case AC_PROJECTION_AGAIN:
		ac_projection_runner_drop_page(runner);
		return false;
	}
	return false;
}

bool ac_projection_runner_commit(struct ac_projection_runner *runner)
{
	if (runner->view == NULL || runner->restart || runner->outdated) {
		return true;
	}
	bool good = ac_projection_runner_handle_result(
		runner, ac_projection_apply_commit(&runner->apply));
	if (good) {
		runner->backoff_ms = 0;
		runner->stored_ns = rt_clock_now_ns();
		ac_projection_runner_publish(runner);
	}
	return good;
}

/* ---- waiting ---- */
void ac_projection_runner_wait(
	struct ac_projection_runner *runner, uint64_t until_ns, bool for_answer)
{
	uv_mutex_lock(&runner->lock);
	for (;;) {
		uint64_t now = rt_clock_now_ns();
		bool ready = ac_projection_source_ready(runner->feed.source) != AC_PROJECTION_LANES;
		bool answered = for_answer && (runner->nudged || ready);
		if (now >= until_ns || answered || runner->closing ||
			!TAILQ_EMPTY(&runner->tasks) || runner->rebuild.ended) {
			break;
		}
		uv_cond_timedwait(&runner->wakeup, &runner->lock, until_ns - now);
	}
	uv_mutex_unlock(&runner->lock);
}

rt_err ac_projection_runner_shards(struct ac_projection_runner *runner, uint64_t until_ns,
	uint32_t *out, struct rt_errinfo *info)
{
	uint64_t now = 0;
	uv_mutex_lock(&runner->lock);
	while ((*out = runner->status.shard_count) == 0 && !runner->closing &&
		(now = rt_clock_now_ns()) < until_ns) {
		uv_cond_timedwait(&runner->changed, &runner->lock, until_ns - now);
	}
	uv_mutex_unlock(&runner->lock);
	return *out > 0 ? RT_OK : rt_errinfo_set(info, RT_E_AGAIN, "the projection is starting");
}

void ac_projection_runner_nudge(struct ac_projection_runner *runner)
{
	if (!runner->nudged) {
		runner->nudged = true;
		uv_cond_signal(&runner->wakeup);
	}
}

/* ---- tasks ---- */
static struct ac_projection_task *runner_next_task(struct ac_projection_runner *runner)
{
	struct ac_projection_task *task = TAILQ_FIRST(&runner->tasks);
	if (task != NULL) {
		TAILQ_REMOVE(&runner->tasks, task, place);
		task->begun = true;
	}
	atomic_store_explicit(&runner->attention, !TAILQ_EMPTY(&runner->tasks) || runner->closing,
		memory_order_relaxed);
	return task;
}

static void runner_serve_tasks(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	struct ac_projection_task *task;
	while (!runner->closing && (task = runner_next_task(runner)) != NULL) {
		uv_mutex_unlock(&runner->lock);
		(void)ac_projection_runner_commit(runner);
		task->err = task->run(runner, task->arg, task->info);
		uv_mutex_lock(&runner->lock);
		task->done = true;
		uv_cond_broadcast(&runner->changed);
	}
	uv_mutex_unlock(&runner->lock);
}

/* Fails the tasks that are still queued when the thread ends. */
static void runner_fail_tasks(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	runner->closing = true;
	struct ac_projection_task *task;
	while ((task = runner_next_task(runner)) != NULL) {
		task->err = rt_errinfo_set(task->info, RT_E_CLOSED, "the projection is closing");
		task->done = true;
	}
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
}

rt_err ac_projection_runner_run_task(struct ac_projection_runner *runner,
	ac_projection_task_fn *run, void *arg, struct rt_errinfo *info)
{
	struct ac_projection_task task = {.run = run, .arg = arg, .info = info};
	uint64_t until = rt_clock_now_ns() + TASK_TIMEOUT_MS * RT_NS_PER_MS;
	uv_mutex_lock(&runner->lock);
	if (runner->closing) {
		uv_mutex_unlock(&runner->lock);
		return rt_errinfo_set(info, RT_E_CLOSED, "the projection is closing");
	}
	TAILQ_INSERT_TAIL(&runner->tasks, &task, place);
	atomic_store_explicit(&runner->attention, true, memory_order_relaxed);
	uv_cond_signal(&runner->wakeup);
	while (!task.done) {
		uint64_t now = rt_clock_now_ns();
		if (now >= until && !task.begun) {
			TAILQ_REMOVE(&runner->tasks, &task, place);
			task.err = rt_errinfo_set(info, RT_E_TIMEOUT,
				"the projection is busy: applying an event, or the database, is "
				"slow; retry later");
			break;
		}
		uv_cond_timedwait(&runner->changed, &runner->lock,
			now < until ? until - now : 1000 * RT_NS_PER_MS);
	}
	uv_mutex_unlock(&runner->lock);
	return task.err;
}

/* ---- life cycle ---- */
static bool runner_is_closing(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	bool closing = runner->closing;
	uv_mutex_unlock(&runner->lock);
	return closing;
}

static void runner_turn(struct ac_projection_runner *runner)
{
	ac_projection_runner_watch_damage(runner);
	runner_serve_tasks(runner);
	ac_projection_runner_reap(runner);
	if (runner->state == AC_PROJECTION_DAMAGED) {
		ac_projection_runner_repair(runner);
		return;
	}
	if (runner->state == AC_PROJECTION_ENDED || !ac_projection_runner_prepare(runner)) {
		return;
	}
	if (runner->live == NULL && !ac_projection_runner_keep_slot(runner)) {
		return;
	}
	ac_projection_runner_auto_rebuild(runner);
	ac_projection_runner_heartbeat(runner);
	if (runner->restart && !runner->outdated) {
		return;
	}
	if (runner->state == AC_PROJECTION_RUNNING && !runner->share.leaving) {
		ac_projection_runner_work(runner);
		return;
	}
	uint64_t until = rt_clock_now_ns() + SHARE_EVERY_MS * RT_NS_PER_MS;
	if (!runner->outdated && runner->share.renew_ns < until) {
		until = runner->share.renew_ns;
	}
	ac_projection_runner_watch(runner, until);
}

static void end_builder(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	struct ac_projection_runner *builder = runner->rebuild.builder;
	runner->rebuild.builder = NULL;
	uv_mutex_unlock(&runner->lock);
	ac_projection_runner_close(builder);
}

static void runner_run(void *arg)
{
	struct ac_projection_runner *runner = arg;
	while (!runner_is_closing(runner) && runner->state != AC_PROJECTION_ENDED) {
		runner_turn(runner);
	}
	(void)ac_projection_runner_commit(runner);
	runner_fail_tasks(runner);
	if (runner->live != NULL) {
		ac_projection_runner_build_end(runner);
	}
	end_builder(runner);
	if (runner->view != NULL && !runner->outdated && runner->live == NULL) {
		struct rt_errinfo info = {0};
		/* Release the lease, so that other instances can take the shards without waiting
		 * for it to expire. */
		if (ps_view_leave(runner->view, &info) != RT_OK) {
			rt_log(RT_LOG_DEBUG, "projection", "%s: %s", runner->projection->name,
				info.text);
		}
	}
	ps_view_close(runner->view);
	runner->view = NULL;
	if (runner->state != AC_PROJECTION_ENDED) {
		ac_projection_runner_set_state(
			runner, AC_PROJECTION_ENDED, runner->live != NULL ? "aborted" : "");
	}
	if (runner->live != NULL) {
		/* This must be the thread's last action: once `ended` is set, the live runner may
		 * free this runner, its builder. */
		uv_mutex_lock(&runner->live->lock);
		runner->live->rebuild.ended = true;
		uv_cond_signal(&runner->live->wakeup);
		uv_mutex_unlock(&runner->live->lock);
	}
}

static void free_runner(struct ac_projection_runner *runner)
{
	ac_projection_source_close(runner->feed.source);
	if (runner->apply.projection != NULL) {
		ac_projection_apply_done(&runner->apply);
	}
	ac_projection_page_done(&runner->feed.page);
	free(runner->feed.asked_from[0]);
	free(runner->feed.asked_from[1]);
	free(runner->offsets);
	free(runner->feed.head);
	free(runner->marks);
	free(runner->share.mine);
	free(runner->published.offsets);
	free(runner->published.mine);
	free(runner->published.terms);
	ac_projection_owner_done(&runner->published.verified);
	free(runner->slot_state.stored);
	ac_projection_owner_done(&runner->slot_state.self);
	free(runner->takeover.target);
	free(runner->takeover.marks);
	uv_cond_destroy(&runner->changed);
	uv_cond_destroy(&runner->wakeup);
	uv_mutex_destroy(&runner->lock);
	free(runner);
}

/* Checks that each type that the projection lists has an aggregate loaded here, which is needed to
 * decode its events. A projection that sets `raw`, to also get events of types that this node does
 * not run, is exempt. */
static rt_err check_types(const struct ac_projections_options *options,
	const struct troupe_projection *projection, struct rt_errinfo *info)
{
	const char *type;
	for (size_t i = 0; (type = ac_projection_types_at(projection->types, i)) != NULL; i++) {
		if (!projection->raw && !ac_example_is_taken(options->registry, type) &&
			ac_registry_find(options->registry, rt_bytes_str(type)) == NULL) {
			return rt_errinfo_set(info, RT_E_NOTFOUND,
				"projection %s: the aggregate type %s is not loaded here; for the "
				"events of workers set `raw`",
				projection->name, type);
		}
	}
	return RT_OK;
}

/* Starts the thread of a runner that has only the fields in `settings` set. */
static rt_err runner_start(const struct ac_projection_runner *settings,
	struct ac_projection_runner **out, struct rt_errinfo *info)
{
	RT_TRY(check_types(settings->options, settings->projection, info));
	struct ac_projection_runner *runner = RT_MUST(malloc(sizeof(*runner)));
	*runner = *settings;
	TAILQ_INIT(&runner->tasks);
	runner->restart = true;
	runner->status.started_ns = rt_clock_now_ns();
	uv_mutex_init(&runner->lock);
	uv_cond_init(&runner->wakeup);
	uv_cond_init(&runner->changed);
	rt_err err = ac_projection_source_open(runner->options->feed_url, &runner->lock,
		&runner->wakeup, &runner->feed.source, info);
	if (err == RT_OK && uv_thread_create(&runner->thread, runner_run, runner) != 0) {
		err = rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread for projection %s",
			runner->projection->name);
	}
	if (err != RT_OK) {
		free_runner(runner);
		return err;
	}
	*out = runner;
	return RT_OK;
}

rt_err ac_projection_runner_open(const struct ac_projections_options *options,
	const struct troupe_projection *projection, struct ac_projection_source *control,
	struct ac_projection_runner **out, struct rt_errinfo *info)
{
	const struct ac_projection_runner settings = {.options = options,
		.projection = projection,
		.control = control,
		.shard_count = options->shard_count};
	return runner_start(&settings, out, info);
}

rt_err ac_projection_runner_build(
	struct ac_projection_runner *runner, uint32_t slot, struct rt_errinfo *info)
{
	struct ac_projection_runner *builder = NULL;
	ac_projection_runner_reap(runner);
	if (runner->rebuild.builder != NULL) {
		return rt_errinfo_set(info, RT_E_EXISTS, "projection %s: is being rebuilt already",
			runner->projection->name);
	}
	const bool takes_over = slot != runner->slot_state.slot;
	const struct ac_projection_runner settings = {.options = runner->options,
		.projection = runner->projection,
		.control = runner->control,
		.live = runner,
		.shard_count = runner->shard_count,
		.slot_state.slot = slot,
		.takeover.takes_over = takes_over,
		.takeover.repairs = runner->state == AC_PROJECTION_DAMAGED,
		.takeover.instead_of =
			runner->view != NULL && !takes_over ? ps_view_generation(runner->view) : 0};
	RT_TRY(runner_start(&settings, &builder, info));
	uv_mutex_lock(&runner->lock);
	runner->rebuild.builder = builder;
	runner->status.rebuild[0] = '\0';
	uv_mutex_unlock(&runner->lock);
	return RT_OK;
}

void ac_projection_runner_stop(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	runner->closing = true;
	atomic_store_explicit(&runner->attention, true, memory_order_relaxed);
	uv_cond_signal(&runner->wakeup);
	uv_cond_broadcast(&runner->changed);
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_close(struct ac_projection_runner *runner)
{
	if (runner == NULL) {
		return;
	}
	ac_projection_runner_stop(runner);
	uv_thread_join(&runner->thread);
	free_runner(runner);
}
