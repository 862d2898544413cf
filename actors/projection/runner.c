#include "actors/projection/runner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define SHARE_EVERY_MS 2000u
#define BACKOFF_MIN_MS 50u
#define BACKOFF_MAX_MS 5000u
#define MAIL_MS        30000u

/* ---- what others see ---- */
static void runner_sample(struct ac_projection_standing *standing, uint64_t now_ns)
{
	if (now_ns - standing->sample_ns >= 1000 * RT_NS_PER_MS) {
		standing->before_ns = standing->sample_ns;
		standing->before_applied = standing->sample_applied;
		standing->sample_ns = now_ns;
		standing->sample_applied = standing->applied;
	}
}

static uint64_t oldest_ms(const struct ac_projection_runner *runner)
{
	const struct ac_projection_page *page = &runner->feed.page;
	if (runner->feed.has_page && page->at < page->count) {
		return page->events[page->at].time_ms;
	}
	return runner->feed.more ? runner->apply.last_event_ms : 0;
}

static bool runner_reached(const struct ac_projection_track *track, const uint64_t *position)
{
	for (uint32_t i = 0; i < track->count; i++) {
		if (track->mine[i] && track->applied[i] < position[i]) {
			return false;
		}
	}
	return true;
}

void ac_projection_runner_publish(struct ac_projection_runner *runner)
{
	struct ac_projection_apply *apply = &runner->apply;
	struct ac_projection_standing *standing = &runner->standing;
	uint32_t count = runner->shard_count;
	uv_mutex_lock(&runner->lock);
	standing->applied = apply->applied;
	standing->batches = apply->batches;
	standing->duplicates = apply->duplicates;
	standing->parked = apply->parked;
	standing->held_shards = apply->track.held;
	standing->oldest_ms = oldest_ms(runner);
	runner_sample(standing, rt_clock_now_ns());
	if (!apply->open && apply->track.count > 0) {
		memcpy(runner->published.offsets, apply->track.applied,
			count * sizeof(*runner->published.offsets));
		memcpy(runner->published.mine, apply->track.mine,
			count * sizeof(*runner->published.mine));
		standing->caught_up = standing->caught_up ||
				      (runner->feed.head_known && !runner->restart &&
					      runner_reached(&apply->track, runner->feed.head));
	}
	uv_cond_broadcast(&runner->news);
	uv_mutex_unlock(&runner->lock);
	if (runner->options.moved != NULL) {
		runner->options.moved(runner->options.arg);
	}
}

void ac_projection_runner_enter(
	struct ac_projection_runner *runner, enum ac_projection_state state, const char *error)
{
	const char *name = runner->options.projection->name;
	if (error[0] != '\0' && state == AC_PROJECTION_STOPPED) {
		rt_log(RT_LOG_ERROR, "projection", "%s stopped: %s", name, error);
	}
	runner->state = state;
	uv_mutex_lock(&runner->lock);
	runner->standing.state = state;
	snprintf(runner->standing.error, sizeof(runner->standing.error), "%s", error);
	uv_cond_broadcast(&runner->news);
	uv_mutex_unlock(&runner->lock);
}

/* ---- trouble ---- */
static uint64_t next_try_ns(uint32_t *backoff_ms)
{
	*backoff_ms = ac_projection_backoff(*backoff_ms, BACKOFF_MIN_MS, BACKOFF_MAX_MS);
	return rt_clock_now_ns() + *backoff_ms * RT_NS_PER_MS;
}

void ac_projection_runner_fell_behind(struct ac_projection_runner *runner)
{
	runner->feed.head_known = false;
	uv_mutex_lock(&runner->lock);
	runner->standing.caught_up = false;
	uv_mutex_unlock(&runner->lock);
}

static void runner_say(struct ac_projection_runner *runner, bool database, const char *error)
{
	struct ac_projection_standing *standing = &runner->standing;
	uv_mutex_lock(&runner->lock);
	bool news = database ? !standing->database_waits : !standing->feed_waits;
	*(database ? &standing->database_waits : &standing->feed_waits) = true;
	snprintf(standing->error, sizeof(standing->error), "%s", error);
	uv_mutex_unlock(&runner->lock);
	if (news) {
		rt_log(RT_LOG_WARN, "projection", "%s waits for the %s: %s",
			runner->options.projection->name, database ? "database" : "feed", error);
	}
}

void ac_projection_runner_relieved(struct ac_projection_runner *runner, bool database)
{
	struct ac_projection_standing *standing = &runner->standing;
	uv_mutex_lock(&runner->lock);
	bool *waits = database ? &standing->database_waits : &standing->feed_waits;
	bool had = *waits;
	*waits = false;
	if (had && !standing->feed_waits && !standing->database_waits &&
		standing->state != AC_PROJECTION_STOPPED) {
		standing->error[0] = '\0';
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
	/* A builder has more to read until a page says otherwise. */
	runner->feed.more = runner->live != NULL;
	uv_mutex_lock(&runner->lock);
	ac_projection_source_drop(runner->feed.source);
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_reopen(struct ac_projection_runner *runner)
{
	ac_projection_runner_drop_page(runner);
	ps_view_close(runner->view);
	runner->view = runner->apply.view = NULL;
	runner->restart = true;
	runner->share.renew_ns = 0;
	uv_mutex_lock(&runner->lock);
	runner->standing.instances = runner->standing.mine = 0;
	if (runner->published.offsets != NULL) {
		/* The next generation may be behind: callers that wait for a position wait until it
		 * is open. */
		memset(runner->published.offsets, 0,
			runner->shard_count * sizeof(*runner->published.offsets));
	}
	uv_mutex_unlock(&runner->lock);
}

void ac_projection_runner_database_trouble(struct ac_projection_runner *runner, const char *error)
{
	ac_projection_runner_drop_page(runner);
	if (runner->live != NULL) {
		/* A generation that is not sealed is begun anew. */
		ac_projection_runner_reopen(runner);
	}
	runner->restart = true;
	runner->retry_ns = next_try_ns(&runner->backoff_ms);
	runner_say(runner, true, error);
}

void ac_projection_runner_feed_trouble(struct ac_projection_runner *runner, const char *error)
{
	runner->feed.retry_ns = next_try_ns(&runner->feed.backoff_ms);
	runner_say(runner, false, error);
}

void ac_projection_runner_fenced(struct ac_projection_runner *runner)
{
	ac_projection_runner_reopen(runner);
	runner->retry_ns = next_try_ns(&runner->backoff_ms);
}

bool ac_projection_runner_went_on(struct ac_projection_runner *runner, enum ac_projection_end end)
{
	switch (end) {
	case AC_PROJECTION_PAGE_DONE:
	case AC_PROJECTION_YIELD:
	case AC_PROJECTION_RETRY:
		return true;
	case AC_PROJECTION_STOP:
		ac_projection_runner_drop_page(runner);
		ac_projection_runner_enter(runner, AC_PROJECTION_STOPPED, runner->apply.error);
		return false;
	case AC_PROJECTION_DATABASE:
		ac_projection_runner_database_trouble(runner, runner->apply.error);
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

bool ac_projection_runner_settle(struct ac_projection_runner *runner)
{
	if (runner->view == NULL || runner->restart || runner->outdated) {
		return true;
	}
	bool good =
		ac_projection_runner_went_on(runner, ac_projection_apply_commit(&runner->apply));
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
			!TAILQ_EMPTY(&runner->mail.queue) || runner->rebuild.ended) {
			break;
		}
		uv_cond_timedwait(&runner->bell, &runner->lock, until_ns - now);
	}
	uv_mutex_unlock(&runner->lock);
}

rt_err ac_projection_runner_shards(struct ac_projection_runner *runner, uint64_t until_ns,
	uint32_t *out, struct rt_errinfo *info)
{
	uint64_t now = 0;
	uv_mutex_lock(&runner->lock);
	while ((*out = runner->standing.shard_count) == 0 && !runner->closing &&
		(now = rt_clock_now_ns()) < until_ns) {
		uv_cond_timedwait(&runner->news, &runner->lock, until_ns - now);
	}
	uv_mutex_unlock(&runner->lock);
	return *out > 0 ? RT_OK : rt_errinfo_set(info, RT_E_AGAIN, "the projection is starting");
}

void ac_projection_runner_nudge(struct ac_projection_runner *runner)
{
	if (!runner->nudged) {
		runner->nudged = true;
		uv_cond_signal(&runner->bell);
	}
}

/* ---- mail ---- */
static struct ac_projection_mail *next_mail(struct ac_projection_runner *runner)
{
	struct ac_projection_mail *mail = TAILQ_FIRST(&runner->mail.queue);
	if (mail != NULL) {
		TAILQ_REMOVE(&runner->mail.queue, mail, place);
		mail->begun = true;
	}
	atomic_store_explicit(&runner->mail.attention,
		!TAILQ_EMPTY(&runner->mail.queue) || runner->closing, memory_order_relaxed);
	return mail;
}

static void serve_mail(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	struct ac_projection_mail *mail;
	while (!runner->closing && (mail = next_mail(runner)) != NULL) {
		uv_mutex_unlock(&runner->lock);
		(void)ac_projection_runner_settle(runner);
		mail->err = mail->run(runner, mail);
		uv_mutex_lock(&runner->lock);
		mail->done = true;
		uv_cond_broadcast(&runner->news);
	}
	uv_mutex_unlock(&runner->lock);
}

/* The thread ends: fails the mail that it did not serve. */
static void return_mail(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	runner->closing = true;
	struct ac_projection_mail *mail;
	while ((mail = next_mail(runner)) != NULL) {
		mail->err = rt_errinfo_set(&mail->info, RT_E_CLOSED, "the projection is closing");
		mail->done = true;
	}
	uv_cond_broadcast(&runner->news);
	uv_mutex_unlock(&runner->lock);
}

rt_err ac_projection_runner_tell(
	struct ac_projection_runner *runner, struct ac_projection_mail *mail)
{
	uint64_t until = rt_clock_now_ns() + MAIL_MS * RT_NS_PER_MS;
	uv_mutex_lock(&runner->lock);
	if (runner->closing) {
		uv_mutex_unlock(&runner->lock);
		return rt_errinfo_set(&mail->info, RT_E_CLOSED, "the projection is closing");
	}
	mail->begun = mail->done = false;
	TAILQ_INSERT_TAIL(&runner->mail.queue, mail, place);
	atomic_store_explicit(&runner->mail.attention, true, memory_order_relaxed);
	uv_cond_signal(&runner->bell);
	while (!mail->done) {
		uint64_t now = rt_clock_now_ns();
		if (now >= until && !mail->begun) {
			TAILQ_REMOVE(&runner->mail.queue, mail, place);
			mail->err = rt_errinfo_set(&mail->info, RT_E_TIMEOUT,
				"the projection is busy: an event or the database takes long");
			break;
		}
		uv_cond_timedwait(&runner->news, &runner->lock,
			now < until ? until - now : 1000 * RT_NS_PER_MS);
	}
	uv_mutex_unlock(&runner->lock);
	return mail->err;
}

/* ---- life ---- */
static bool runner_is_closing(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	bool closing = runner->closing;
	uv_mutex_unlock(&runner->lock);
	return closing;
}

static void runner_turn(struct ac_projection_runner *runner)
{
	serve_mail(runner);
	ac_projection_runner_reap(runner);
	if (!ac_projection_runner_prepare(runner)) {
		return;
	}
	if (runner->live == NULL && !ac_projection_runner_keep_slot(runner)) {
		return;
	}
	ac_projection_runner_build_anew(runner);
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
	(void)ac_projection_runner_settle(runner);
	return_mail(runner);
	if (runner->live != NULL) {
		ac_projection_runner_build_end(runner);
	}
	end_builder(runner);
	if (runner->view != NULL && !runner->outdated && runner->live == NULL) {
		struct rt_errinfo info = {0};
		/* Other instances can take its shards at once, instead of waiting until its share
		 * expires. */
		if (ps_view_leave(runner->view, &info) != RT_OK) {
			rt_log(RT_LOG_DEBUG, "projection", "%s: %s",
				runner->options.projection->name, info.text);
		}
	}
	ps_view_close(runner->view);
	runner->view = NULL;
	if (runner->state != AC_PROJECTION_ENDED) {
		ac_projection_runner_enter(
			runner, AC_PROJECTION_ENDED, runner->live != NULL ? "aborted" : "");
	}
	if (runner->live != NULL) {
		ac_projection_runner_build_over(runner);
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
	free(runner->placing.stored);
	ac_projection_owner_done(&runner->placing.self);
	free(runner->takeover.target);
	free(runner->takeover.marks);
	uv_cond_destroy(&runner->news);
	uv_cond_destroy(&runner->bell);
	uv_mutex_destroy(&runner->lock);
	free(runner);
}

/* Types that the projection names must have an aggregate here, or their events could not be
 * read. */
static rt_err check_types(const struct ac_projection_options *options, struct rt_errinfo *info)
{
	const struct troupe_projection *projection = options->projection;
	for (size_t i = 0; projection->types != NULL && projection->types[i] != NULL; i++) {
		const char *type = projection->types[i];
		if (!projection->raw &&
			ac_registry_find(options->registry, rt_bytes_str(type)) == NULL) {
			return rt_errinfo_set(info, RT_E_NOTFOUND,
				"projection %s: the aggregate type %s is not loaded here; for the "
				"events of workers set `raw`",
				projection->name, type);
		}
	}
	return RT_OK;
}

rt_err ac_projection_runner_open(const struct ac_projection_options *options,
	struct ac_projection_runner *live, struct ac_projection_runner **out,
	struct rt_errinfo *info)
{
	RT_TRY(check_types(options, info));
	struct ac_projection_runner *runner = RT_MUST(calloc(1, sizeof(*runner)));
	runner->options = *options;
	runner->live = live;
	runner->placing.slot = options->slot;
	runner->shard_count = options->shard_count;
	TAILQ_INIT(&runner->mail.queue);
	runner->restart = true;
	runner->standing.started_ns = rt_clock_now_ns();
	uv_mutex_init(&runner->lock);
	uv_cond_init(&runner->bell);
	uv_cond_init(&runner->news);
	rt_err err = ac_projection_source_open(
		options->feed_url, &runner->lock, &runner->bell, &runner->feed.source, info);
	if (err == RT_OK && uv_thread_create(&runner->thread, runner_run, runner) != 0) {
		err = rt_errinfo_set(
			info, RT_E_NOMEM, "projection %s: no thread", options->projection->name);
	}
	if (err != RT_OK) {
		free_runner(runner);
		return err;
	}
	*out = runner;
	return RT_OK;
}

void ac_projection_runner_stop(struct ac_projection_runner *runner)
{
	uv_mutex_lock(&runner->lock);
	runner->closing = true;
	atomic_store_explicit(&runner->mail.attention, true, memory_order_relaxed);
	uv_cond_signal(&runner->bell);
	uv_cond_broadcast(&runner->news);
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
