/* status.c - reports the state, position, lag and size of a projection, and the progress of its
 * rebuild, as JSON. */
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/feed/event.h"
#include "actors/consumer/projection/control.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define NUDGE_MS 50u

static const char *const state_names[] = {"starting", "running", "paused", "held", "stopped",
	"outdated", "another history", "damaged", "ended"};

/* A copy of a runner's status and offsets. */
struct status_copy {
	struct ac_projection_status status;
	uint64_t *at;
	bool *mine;
	uint32_t count;
	bool rebuilding;
};

static void status_copy_take(struct ac_projection_runner *runner, struct status_copy *out)
{
	uv_mutex_lock(&runner->lock);
	out->status = runner->status;
	out->rebuilding = runner->rebuild.builder != NULL;
	out->count = runner->published.offsets != NULL ? runner->status.shard_count : 0;
	out->at = RT_MUST(calloc(out->count + 1, sizeof(*out->at)));
	out->mine = RT_MUST(calloc(out->count + 1, sizeof(*out->mine)));
	for (uint32_t i = 0; i < out->count; i++) {
		out->at[i] = runner->published.offsets[i];
		out->mine[i] = runner->published.mine[i];
	}
	uv_mutex_unlock(&runner->lock);
}

static void status_copy_done(struct status_copy *view)
{
	free(view->at);
	free(view->mine);
}

static uint64_t status_behind(const struct status_copy *view, const uint64_t *head)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < view->count; i++) {
		sum += view->mine[i] && head[i] > view->at[i] ? head[i] - view->at[i] : 0;
	}
	return sum;
}

static uint64_t status_offsets(const struct status_copy *view)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < view->count; i++) {
		sum += view->at[i];
	}
	return sum;
}

static double status_rate(const struct ac_projection_status *status)
{
	uint64_t now = rt_clock_now_ns();
	if (status->before_ns == 0 || now <= status->before_ns) {
		return 0;
	}
	/* If the last sample is old, nothing was applied for a while, so measure the rate from that
	 * sample. */
	bool old = now - status->sample_ns > 2000 * RT_NS_PER_MS;
	uint64_t since = old ? status->sample_ns : status->before_ns;
	uint64_t base = old ? status->sample_applied : status->before_applied;
	return (double)(status->applied - base) * 1e9 / (double)(now - since);
}

/* Returns the time of the feed's next event after the view's position, or 0 if there is none. */
static uint64_t next_event_ms(struct ac_projection_source *source, const struct status_copy *view)
{
	const struct ac_projection_feed_request ask = {
		.position = view->at, .shard_count = view->count, .shards = view->mine, .limit = 1};
	struct troupe_answer answer;
	struct pr_event event = {0};
	uint64_t time_ms = 0;
	if (ac_projection_source_read(source, &ask, &answer) == TROUPE_OK) {
		struct rt_bytes cursor = rt_bytes_of(answer.payload, answer.payload_size);
		time_ms = pr_page_next(&cursor, &event) > 0 ? pr_event_logged_ms(&event) : 0;
	}
	troupe_answer_free(&answer);
	return time_ms;
}

/* Measures how far the projection lags behind the feed's end. A lagging projection first gets a
 * moment to read the feed, because all missing events may be of other types. Returns false if the
 * lag is unknown. */
static bool status_lag(struct ac_projection_runner *runner, struct ac_projection_source *source,
	struct status_copy *view, uint64_t *out_events, uint64_t *out_ms)
{
	/* `instances` is 0 while the runner is still opening the view. */
	bool open = view->status.instances > 0 && !view->status.gone;
	uint64_t *head = open ? ac_projection_source_head(source, view->count, NULL) : NULL;
	bool known = head != NULL;
	uint64_t until = rt_clock_now_ns() + NUDGE_MS * RT_NS_PER_MS;
	while (known && status_behind(view, head) > 0 &&
		view->status.state == AC_PROJECTION_RUNNING && rt_clock_now_ns() < until) {
		uv_mutex_lock(&runner->lock);
		ac_projection_runner_nudge(runner);
		uv_cond_timedwait(&runner->changed, &runner->lock, NUDGE_MS * RT_NS_PER_MS / 5);
		uv_mutex_unlock(&runner->lock);
		status_copy_done(view);
		status_copy_take(runner, view);
	}
	*out_events = known ? status_behind(view, head) : 0;
	*out_ms = 0;
	if (*out_events > 0) {
		uint64_t oldest = view->status.oldest_ms;
		uint64_t now = rt_clock_wall_ms();
		oldest = oldest == 0 ? next_event_ms(source, view) : oldest;
		*out_ms = oldest != 0 && now > oldest ? now - oldest : 0;
	}
	free(head);
	/* The view may have been found meanwhile not to match the store's history (`gone`). */
	return known && !view->status.gone;
}

void ac_projection_put_sizes(struct pr_buffer *out, const struct ps_view_sizes *sizes)
{
	pr_json_uint(out, PR_FIELD(bytes), sizes->live);
	pr_json_uint(out, PR_FIELD(oldBytes), sizes->old);
	pr_json_uint(out, PR_FIELD(rebuildBytes), sizes->building);
	pr_json_uint(out, PR_FIELD(otherBytes), sizes->others);
}

/* Appends the view's sizes and its slot in the database. */
static void status_add_storage(struct pr_buffer *out, const struct ac_projection_status *status)
{
	ac_projection_put_sizes(out, &status->sizes);
	pr_json_uint(out, PR_FIELD(slot), status->slot);
	if (status->slot > 0) {
		pr_json_text(out, PR_FIELD(otherCluster), status->neighbor);
	}
}

void ac_projection_put_types(struct pr_buffer *out, const char *const *types, bool has_skipped)
{
	const char *type;
	pr_json_bool(out, PR_FIELD(forgets),
		!has_skipped && ac_projection_types_have(types, TROUPE_DELETED));
	pr_json_bool(out, PR_FIELD(changes),
		!has_skipped && ac_projection_types_have(types, TROUPE_CHANGED));
	pr_json_raw(out, PR_FIELD(types), "[");
	for (size_t i = 0; (type = ac_projection_types_at(types, i)) != NULL; i++) {
		pr_json_item(out, rt_bytes_str(type));
	}
	pr_buffer_str(out, "]");
}

static void status_add_damage(struct pr_buffer *out, const struct ac_projection_status *status)
{
	pr_json_uint(out, PR_FIELD(failedReads), status->damages);
	if (status->damages > 0) {
		pr_json_text(out, PR_FIELD(damage), status->damage);
		pr_json_uint(out, PR_FIELD(lastDamagedAgoMs),
			(rt_clock_now_ns() - status->damaged_ns) / RT_NS_PER_MS);
	}
}

static const char *status_state_of(const struct ac_projection_status *status)
{
	bool runs =
		status->state == AC_PROJECTION_RUNNING || status->state == AC_PROJECTION_STARTING;
	if (status->is_damaged) { /* The runner may not have entered DAMAGED yet. */
		return state_names[AC_PROJECTION_DAMAGED];
	}
	if (status->database_waits && status->state != AC_PROJECTION_STOPPED) {
		return "waiting for the database";
	}
	return runs && status->feed_waits ? "waiting for the feed" : state_names[status->state];
}

/* Appends the builder's progress, or the outcome of the last rebuild. */
static void add_rebuild(struct pr_buffer *out, struct ac_projection_runner *runner,
	struct ac_projection_source *source)
{
	struct status_copy view = {0};
	uv_mutex_lock(&runner->lock);
	struct ac_projection_runner *builder = runner->rebuild.builder;
	char last[sizeof(runner->status.rebuild)];
	memcpy(last, runner->status.rebuild, sizeof(last));
	if (builder != NULL) {
		/* Lock order: the live runner's lock first, then the builder's. */
		status_copy_take(builder, &view);
	}
	uv_mutex_unlock(&runner->lock);
	if (builder == NULL) {
		pr_json_text(out, PR_FIELD(rebuild), last);
		return;
	}
	const struct ac_projection_status *own = &view.status;
	uint64_t sum = status_offsets(&view);
	uint64_t *head = ac_projection_source_head(source, view.count, NULL);
	uint64_t events = head != NULL ? status_behind(&view, head) : 0;
	free(head);
	double passed_s = (double)(rt_clock_now_ns() - own->started_ns) / 1e9;
	double per_s = passed_s > 0 ? (double)sum / passed_s : 0;
	uint64_t ms = per_s > 0 ? (uint64_t)((double)events / per_s * 1000) : 0;
	pr_json_raw(out, PR_FIELD(rebuild), "{");
	pr_json_uint(out, PR_FIELD(generation), own->generation);
	pr_json_text(out, PR_FIELD(state), status_state_of(own));
	pr_json_uint(out, PR_FIELD(done), sum);
	pr_json_uint(out, PR_FIELD(left), events);
	pr_json_uint(out, PR_FIELD(applied), own->applied);
	pr_json_key(out, PR_FIELD(eventsPerSecond));
	pr_buffer_printf(out, "%.0f", status_rate(own));
	pr_json_uint(out, PR_FIELD(leftMs), ms);
	pr_json_text(out, PR_FIELD(error), own->error);
	pr_buffer_str(out, "}");
	status_copy_done(&view);
}

void ac_projection_put_lag(struct pr_buffer *out, bool known, uint64_t events, uint64_t ms)
{
	if (known) {
		pr_json_uint(out, PR_FIELD(lagEvents), events);
	} else {
		pr_json_raw(out, PR_FIELD(lagEvents), "null");
	}
	if (known && ms != UINT64_MAX) {
		pr_json_uint(out, PR_FIELD(lagMs), ms);
	} else {
		pr_json_raw(out, PR_FIELD(lagMs), "null");
	}
}

uint64_t ac_projection_summary(struct ac_projection_runner *runner, const uint64_t *head,
	uint32_t shard_count, struct pr_buffer *out)
{
	struct status_copy view;
	status_copy_take(runner, &view);
	const struct ac_projection_status *status = &view.status;
	bool known = head != NULL && status->state != AC_PROJECTION_STARTING && view.count > 0 &&
		     view.count == shard_count && !status->gone && !status->is_damaged;
	uint64_t events = known ? status_behind(&view, head) : 0;
	uint64_t now = rt_clock_wall_ms();
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), runner->projection->name);
	pr_json_text(out, PR_FIELD(state), status_state_of(status));
	uint64_t since = events > 0 && now > status->oldest_ms ? status->oldest_ms : now;
	bool dated = events == 0 || status->oldest_ms != 0;
	ac_projection_put_lag(out, known, events, dated ? now - since : UINT64_MAX);
	pr_json_bool(out, PR_FIELD(caughtUp), status->caught_up);
	pr_json_uint(out, PR_FIELD(applied), status->applied);
	pr_json_uint(out, PR_FIELD(parked), status->parked);
	pr_json_uint(out, PR_FIELD(offsets), status_offsets(&view));
	pr_json_uint(out, PR_FIELD(heldShards), status->held_shards);
	pr_json_bool(out, PR_FIELD(rebuilding), view.rebuilding);
	pr_json_text(out, PR_FIELD(error), status->error);
	pr_json_text(out, PR_FIELD(waits), status->held);
	status_add_storage(out, status);
	status_add_damage(out, status);
	pr_buffer_str(out, "}");
	status_copy_done(&view);
	return events;
}

void ac_projection_print_status(struct ac_projection_runner *runner,
	struct ac_projection_source *source, struct pr_buffer *out)
{
	struct status_copy view;
	uint64_t events = 0;
	uint64_t ms = 0;
	status_copy_take(runner, &view);
	bool known = status_lag(runner, source, &view, &events, &ms) &&
		     view.status.state != AC_PROJECTION_STARTING;
	const struct ac_projection_status *status = &view.status;
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), runner->projection->name);
	pr_json_uint(out, PR_FIELD(version), runner->projection->version);
	ac_projection_put_types(out, runner->projection->types, status->has_skipped);
	pr_json_uint(out, PR_FIELD(generation), status->generation);
	pr_json_uint(out, PR_FIELD(createdMs), status->created_ms);
	pr_json_text(out, PR_FIELD(state), status_state_of(status));
	pr_json_text(out, PR_FIELD(instance), runner->options->instance);
	pr_json_uint(out, PR_FIELD(instances), status->instances);
	pr_json_uint(out, PR_FIELD(shards), status->mine);
	pr_json_uint(out, PR_FIELD(shardCount), status->shard_count);
	pr_json_key(out, PR_FIELD(position));
	ac_projection_put_position(out, view.at, view.count);
	ac_projection_put_lag(out, known, events, ms);
	pr_json_bool(out, PR_FIELD(caughtUp), status->caught_up);
	pr_json_uint(out, PR_FIELD(applied), status->applied);
	pr_json_key(out, PR_FIELD(eventsPerSecond));
	pr_buffer_printf(out, "%.1f", status_rate(status));
	pr_json_uint(out, PR_FIELD(batches), status->batches);
	pr_json_uint(out, PR_FIELD(duplicates), status->duplicates);
	pr_json_uint(out, PR_FIELD(parked), status->parked);
	pr_json_uint(out, PR_FIELD(heldShards), status->held_shards);
	pr_json_text(out, PR_FIELD(error),
		status->error[0] != '\0'  ? status->error
		: status->is_damaged      ? status->damage
		: status->held[0] != '\0' ? status->held
					  : status->query);
	status_add_storage(out, status);
	status_add_damage(out, status);
	add_rebuild(out, runner, source);
	pr_buffer_str(out, "}");
	status_copy_done(&view);
}
