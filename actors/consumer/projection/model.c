/* model.c - the life cycle of an in-memory read model, and its thread, which follows the feed and
 * applies the events. */
#include "actors/consumer/projection/model.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "actors/consumer/feed/event.h"
#include "actors/consumer/projection/model_core.h"
#include "actors/module/crash_blame.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/log.h"

#define POLL_MS        5000u
#define POLL_BEHIND_MS 20u
#define PAGE           (512u << 10)
#define PAGE_BEHIND    (4u << 20)
#define BACKOFF_MS     20u
#define BACKOFF_MAX_MS 1000u

static void *model_open_state(const struct ac_model *model)
{
	rt_crash_enter("open", rt_bytes_str(model->declared->name), (struct rt_bytes){0});
	void *state = model->declared->open();
	rt_crash_leave();
	return state;
}

static void model_close_state(struct ac_model *model)
{
	rt_crash_enter("close", rt_bytes_str(model->declared->name), (struct rt_bytes){0});
	model->declared->close(model->state);
	rt_crash_leave();
}

/* ---- applying ---- */

/* Applies one event. Returns false, and stops the model, if the event fails. */
static bool apply_one(struct ac_model *model, const struct ac_projection_event *event)
{
	struct rt_errinfo info = {0};
	struct troupe_view_event view;
	rt_err err = ac_projection_event_read(&model->codec, event, &view, &info);
	if (err == RT_OK) {
		err = ac_blame_event("apply", model->declared->name, &view, &info);
	}
	bool good = err == RT_OK && model->declared->apply(model->state, &view);
	rt_crash_leave();
	rt_arena_reset(&model->codec.arena);
	if (!good) {
		uv_mutex_lock(&model->lock);
		model->status.stopped = true;
		snprintf(model->status.error, sizeof(model->status.error),
			"stopped at %s/%s event %llu (%s): %.300s", event->type, event->id,
			(unsigned long long)event->seq, event->manifest,
			err == RT_OK ? "the model's apply function rejected the event" : info.text);
		uv_mutex_unlock(&model->lock);
		rt_log(RT_LOG_ERROR, "model", "%s: %s", model->declared->name, model->status.error);
	}
	return good;
}

static bool model_same_record(
	const struct ac_projection_event *a, const struct ac_projection_event *b)
{
	return a->shard == b->shard && a->offset == b->offset;
}

/* Applies one batch of whole records, starting at page.at. Returns false if the model stopped. */
static bool apply_run(struct ac_model *model, uint64_t *out_applied)
{
	struct ac_projection_page *page = &model->page;
	const struct ac_projection_event *events = page->events;
	size_t end = page->at + AC_MODEL_BATCH_EVENTS;
	bool good = true;
	uv_mutex_lock(&model->gate);
	uv_rwlock_wrlock(&model->state_lock);
	uv_mutex_unlock(&model->gate);
	while (good && page->at < page->count &&
		(page->at < end || model_same_record(&events[page->at - 1], &events[page->at]))) {
		const struct ac_projection_event *event = &events[page->at++];
		if (event->offset > model->status.reached[event->shard] &&
			!ac_example_is_taken(model->codec.registry, event->type)) {
			good = apply_one(model, event);
			*out_applied += good;
		}
	}
	uv_rwlock_wrunlock(&model->state_lock);
	return good;
}

/* Publishes the progress after a page. `whole` is true if the entire page was applied. */
static void model_publish(struct ac_model *model, uint64_t applied, bool whole)
{
	struct ac_model_status *status = &model->status;
	const struct ac_projection_page *page = &model->page;
	bool caught_up = true;
	uv_mutex_lock(&model->lock);
	for (uint32_t i = 0; i < status->shard_count; i++) {
		if (whole && page->upto[i] > status->reached[i]) {
			status->reached[i] = page->upto[i];
		}
		caught_up = caught_up && status->reached[i] >= model->head[i];
	}
	status->more = page->more;
	status->applied += applied;
	if (caught_up && !status->caught_up) {
		status->caught_up = true;
		rt_log(RT_LOG_INFO, "model", "%s: caught up with %llu events in %llu ms",
			model->declared->name, (unsigned long long)status->applied,
			(unsigned long long)((rt_clock_now_ns() - status->started_ns) /
					     RT_NS_PER_MS));
	}
	if (page->count > 0) {
		status->newest_ms = page->events[page->count - 1].time_ms;
	}
	uv_cond_broadcast(&model->changed);
	uv_mutex_unlock(&model->lock);
	if (model->options->moved != NULL) {
		model->options->moved(model->options->arg);
	}
}

static void apply_page(struct ac_model *model)
{
	uint64_t applied = 0;
	bool good = true;
	while (good && model->page.at < model->page.count) {
		good = apply_run(model, &applied);
	}
	model_publish(model, applied, good);
}

/* ---- the feed ---- */
static void model_feed_failed(struct ac_model *model, const char *error)
{
	model->backoff_ms = rt_backoff_next_ms(model->backoff_ms, BACKOFF_MS, BACKOFF_MAX_MS);
	model->retry_ns = rt_clock_now_ns() + model->backoff_ms * RT_NS_PER_MS;
	uv_mutex_lock(&model->lock);
	model->status.feed_waits = true;
	snprintf(model->status.error, sizeof(model->status.error), "%s", error);
	uv_mutex_unlock(&model->lock);
}

static void model_feed_recovered(struct ac_model *model)
{
	model->backoff_ms = 0;
	uv_mutex_lock(&model->lock);
	if (model->status.feed_waits) {
		model->status.feed_waits = false;
		model->status.error[0] = '\0';
	}
	uv_mutex_unlock(&model->lock);
}

/* Requests the next page of the feed: as a long poll or, if `lane` is AC_PROJECTION_PEEK, without
 * waiting for events. The caller holds model->lock. */
static void model_request_page(struct ac_model *model, enum ac_projection_lane lane)
{
	bool caught_up = model->status.caught_up;
	/* While catching up, keep since_ms at the present, so that the feed does not report events
	 * that sweeps removed unread. Otherwise frequent sweeps would restart the replay
	 * forever. */
	model->since_ms = caught_up && model->since_ms != 0
				  ? model->since_ms
				  : rt_clock_wall_ms() + rt_clock_skipped_ms();
	const struct ac_projection_feed_request wanted = {.position = model->next,
		.marks = model->marks,
		.shard_count = model->status.shard_count,
		.types = model->declared->types,
		.since_ms = model->since_ms,
		.wait_ms = lane == AC_PROJECTION_PEEK ? 0
			   : caught_up                ? POLL_MS
						      : POLL_BEHIND_MS,
		.max_bytes = caught_up ? PAGE : PAGE_BEHIND};
	ac_projection_source_request(model->source, lane, &wanted);
}

static void model_forget_all(struct ac_model *model, void *state)
{
	struct ac_model_status *status = &model->status;
	uint32_t count = status->shard_count;
	model_close_state(model);
	model->state = state;
	memset(model->next, 0, count * sizeof(*model->next));
	memset(model->marks, 0, count * sizeof(*model->marks));
	uv_mutex_lock(&model->lock);
	ac_projection_source_drop(model->source);
	memset(status->reached, 0, count * sizeof(*status->reached));
	status->caught_up = false;
	status->applied = status->newest_ms = 0;
	status->started_ns = rt_clock_now_ns();
	uv_mutex_unlock(&model->lock);
}

/* Discards the read model's state and rebuilds it from the first event, because the feed cannot
 * continue from the model's position: the store's history has changed, or unread events were
 * removed. */
static void model_reset(struct ac_model *model)
{
	struct rt_errinfo info = {0};
	void *state = model_open_state(model);
	rt_log(RT_LOG_WARN, "model",
		"%s: the store was restored from a backup, recovered or recreated, or has removed "
		"events that were not read yet, so the read "
		"model is rebuilt from the first event",
		model->declared->name);
	if (state == NULL) {
		model_feed_failed(model, "no memory for the read model's state");
		return;
	}
	uv_mutex_lock(&model->gate);
	uv_rwlock_wrlock(&model->state_lock);
	uv_mutex_unlock(&model->gate);
	model_forget_all(model, state);
	uv_rwlock_wrunlock(&model->state_lock);
	if (ac_projection_source_end(
		    model->source, model->status.shard_count, model->head, &info) != RT_OK) {
		/* `head`, the feed's end, stays outdated, so caught_up may be set too early. */
		model_feed_failed(model, info.text);
	}
}

/* Makes the response of `lane`, the long poll or the non-waiting read, the current page. After a
 * long poll, also requests the next page. */
static bool model_take_page(struct ac_model *model, enum ac_projection_lane lane)
{
	uint32_t count = model->status.shard_count;
	const uint64_t *upto = model->page.upto;
	char error[320];
	int code = ac_projection_source_take_page(
		model->source, model->codec.registry, lane, count, &model->page, error);
	if (code == TROUPE_GONE) {
		model_reset(model);
		return false;
	}
	if (code != TROUPE_OK) {
		model_feed_failed(model, error);
		return false;
	}
	model_feed_recovered(model);
	for (uint32_t i = 0; i < count; i++) {
		if (upto[i] >= model->next[i]) {
			model->next[i] = upto[i];
			model->marks[i] = model->page.marks[i];
		}
	}
	if (lane == AC_PROJECTION_POLL) {
		/* Prefetch the next page while this one is applied. */
		uv_mutex_lock(&model->lock);
		model_request_page(model, AC_PROJECTION_POLL);
		uv_mutex_unlock(&model->lock);
	}
	return true;
}

/* Returns which feed request has a response: the long poll (POLL), or the read that does not wait
 * (PEEK). If neither has, sends the requests that are due, waits for a wakeup, and returns
 * AC_PROJECTION_LANES. The caller holds model->lock. */
static enum ac_projection_lane wait_for_answer(struct ac_model *model)
{
	struct ac_projection_source *source = model->source;
	enum ac_projection_lane lane = ac_projection_source_ready(source);
	if (lane != AC_PROJECTION_LANES) {
		return lane;
	}
	uint64_t now = rt_clock_now_ns();
	if (now < model->retry_ns) {
		uv_cond_timedwait(&model->wakeup, &model->lock, model->retry_ns - now);
		return AC_PROJECTION_LANES;
	}
	if (!ac_projection_source_busy(source, AC_PROJECTION_POLL)) {
		model_request_page(model, AC_PROJECTION_POLL);
	}
	if (model->nudged && !ac_projection_source_busy(source, AC_PROJECTION_PEEK)) {
		model_request_page(model, AC_PROJECTION_PEEK);
	}
	model->nudged = false;
	uv_cond_wait(&model->wakeup, &model->lock);
	return AC_PROJECTION_LANES;
}

static void model_follow(struct ac_model *model)
{
	uv_mutex_lock(&model->lock);
	while (!model->closing && !model->status.stopped) {
		enum ac_projection_lane lane = wait_for_answer(model);
		if (lane == AC_PROJECTION_LANES) {
			continue;
		}
		uv_mutex_unlock(&model->lock);
		if (model_take_page(model, lane)) {
			apply_page(model);
		}
		uv_mutex_lock(&model->lock);
	}
	ac_projection_source_drop(model->source);
	uv_mutex_unlock(&model->lock);
}

/* Fetches the feed's end into model->head. Returns the shard count, or 0 with `info` set. */
static uint32_t model_fetch_head(struct ac_model *model, struct rt_errinfo *info)
{
	uint32_t count = model->options->shard_count;
	if (count == 0 && ac_projection_source_shards(model->source, &count, info) != RT_OK) {
		return 0;
	}
	model->head = ac_projection_source_head(model->source, count, info);
	return model->head == NULL ? 0 : count;
}

/* Retries until the feed's end is known, and allocates the arrays. Returns false if the model is
 * closed first. */
static bool model_begin(struct ac_model *model)
{
	struct rt_errinfo info = {0};
	uint32_t count = 0;
	bool closing = false;
	while (!closing && (count = model_fetch_head(model, &info)) == 0) {
		model_feed_failed(model, info.text);
		uv_mutex_lock(&model->lock);
		closing = model->closing;
		if (!closing) {
			uv_cond_timedwait(
				&model->wakeup, &model->lock, model->backoff_ms * RT_NS_PER_MS);
		}
		uv_mutex_unlock(&model->lock);
	}
	if (closing) {
		return false;
	}
	model->next = RT_MUST(calloc(count, sizeof(*model->next)));
	model->marks = RT_MUST(calloc(count, sizeof(*model->marks)));
	model->page.upto = RT_MUST(calloc(count, sizeof(*model->page.upto)));
	model->page.marks = RT_MUST(calloc(count, sizeof(*model->page.marks)));
	uint64_t *reached = RT_MUST(calloc(count, sizeof(*reached)));
	model_feed_recovered(model);
	model->retry_ns = 0;
	uv_mutex_lock(&model->lock);
	model->status.shard_count = count;
	model->status.reached = reached;
	uv_cond_broadcast(&model->changed);
	uv_mutex_unlock(&model->lock);
	return true;
}

static void model_run(void *arg)
{
	struct ac_model *model = arg;
	if (model_begin(model)) {
		model_follow(model);
	}
}

/* ---- life cycle ---- */
static rt_err model_check(const struct ac_projections_options *options,
	const struct troupe_model *model, struct rt_errinfo *info)
{
	if (model->name == NULL || model->types == NULL || model->queries == NULL ||
		model->open == NULL || model->close == NULL || model->apply == NULL ||
		model->answer == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"model %.60s: must have a name, types, queries and the functions open, "
			"close, apply and answer",
			model->name == NULL ? "" : model->name);
	}
	for (size_t i = 0; model->types[i] != NULL; i++) {
		if (ac_registry_find(options->registry, rt_bytes_str(model->types[i])) == NULL &&
			!ac_example_is_taken(options->registry, model->types[i])) {
			return rt_errinfo_set(info, RT_E_NOTFOUND,
				"model %.60s: there is no aggregate type %.60s here", model->name,
				model->types[i]);
		}
	}
	return RT_OK;
}

static void free_model(struct ac_model *model)
{
	ac_projection_source_close(model->source);
	if (model->state != NULL) {
		model_close_state(model);
	}
	ac_projection_page_done(&model->page);
	ac_codec_done(&model->codec);
	uv_cond_destroy(&model->changed);
	uv_cond_destroy(&model->wakeup);
	uv_mutex_destroy(&model->lock);
	uv_rwlock_destroy(&model->state_lock);
	uv_mutex_destroy(&model->gate);
	free(model->status.reached);
	free(model->next);
	free(model->marks);
	free(model->head);
	free(model);
}

rt_err ac_model_open(const struct ac_projections_options *options,
	const struct troupe_model *declared, struct ac_model **out, struct rt_errinfo *info)
{
	RT_TRY(model_check(options, declared, info));
	struct ac_model *model = RT_MUST(calloc(1, sizeof(*model)));
	model->options = options;
	model->declared = declared;
	ac_codec_init(&model->codec, options->registry);
	model->created_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	model->status.started_ns = rt_clock_now_ns();
	uv_mutex_init(&model->gate);
	uv_rwlock_init(&model->state_lock);
	uv_mutex_init(&model->lock);
	uv_cond_init(&model->wakeup);
	uv_cond_init(&model->changed);
	model->state = model_open_state(model);
	rt_err err = model->state == NULL ? rt_errinfo_set(info, RT_E_NOMEM,
						    "no memory for the read model's state")
					  : RT_OK;
	if (err == RT_OK) {
		err = ac_projection_source_open(
			options->feed_url, &model->lock, &model->wakeup, &model->source, info);
	}
	if (err == RT_OK && uv_thread_create(&model->thread, model_run, model) != 0) {
		err = rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread for a read model");
	}
	if (err != RT_OK) {
		free_model(model);
		return err;
	}
	*out = model;
	return RT_OK;
}

void ac_model_stop(struct ac_model *model)
{
	uv_mutex_lock(&model->lock);
	model->closing = true;
	uv_cond_broadcast(&model->wakeup);
	uv_cond_broadcast(&model->changed);
	uv_mutex_unlock(&model->lock);
}

void ac_model_close(struct ac_model *model)
{
	if (model != NULL) {
		ac_model_stop(model);
		uv_thread_join(&model->thread);
		free_model(model);
	}
}

void ac_model_nudge(struct ac_model *model)
{
	uv_mutex_lock(&model->lock);
	model->nudged = true;
	uv_cond_signal(&model->wakeup);
	uv_mutex_unlock(&model->lock);
}
