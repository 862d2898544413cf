/* projection_runner.c - passes calls to actors/consumer/projection through two thread pools, one
 * for queries and one for operator actions. A further thread polls the feed's end, so that a status
 * can show the lag without blocking. */
#include "cmd/trouped/views/projection_runner.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "actors/catalog/catalog.h"
#include "actors/catalog/unknown_names.h"
#include "actors/consumer/projection/projections.h"
#include "cmd/trouped/views/blocking_call_pool.h"
#include "persistence/repair/scrub.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define VIEW_THREADS   6u
#define ACTION_THREADS 2u
#define POLL_MS        1000u
#define POLL_BEHIND_MS 250u /* replaces POLL_MS until the projections have caught up */
#define QUERY_MS       60000u
#define RETRY_MS       100u

struct td_views {
	struct td_views_options options;
	struct td_call_pool *queries, *actions;
	/* td_views_start sets this field before it wakes the pools. The poller and the pools'
	 * threads read it; td_views_stop joins them before it closes the projections. */
	_Atomic(struct ac_projections *) serving;

	pthread_mutex_t scrubbing; /* keeps `projections` open during a scrub; take before `lock` */
	pthread_mutex_t lock;
	struct ac_projections *projections; /* guarded by `lock`; NULL unless started */
	struct rt_background poller;
};

/* ---- responses ---- */
static uint32_t views_code_of(rt_err err)
{
	switch (err) {
	case RT_OK:
		return TROUPE__CODE__CODE_OK;
	case RT_E_INVAL:
		return TROUPE__CODE__CODE_BAD_REQUEST;
	case RT_E_NOTFOUND:
		return TROUPE__CODE__CODE_NOT_FOUND;
	case RT_E_TOOLARGE:
		return TROUPE__CODE__CODE_TOO_LARGE;
	case RT_E_TIMEOUT:
		return TROUPE__CODE__CODE_TIMEOUT;
	case RT_E_EXISTS:
	case RT_E_VERSION:
		return TROUPE__CODE__CODE_REFUSED;
	case RT_E_NOMEM:
	case RT_E_FULL:
		return TROUPE__CODE__CODE_BUSY;
	case RT_E_UNAVAILABLE:
	case RT_E_AGAIN:
	case RT_E_CLOSED:
	case RT_E_FENCED:
	case RT_E_IO:
		return TROUPE__CODE__CODE_UNAVAILABLE;
	default:
		return TROUPE__CODE__CODE_INTERNAL;
	}
}

/* Sets the call's response to `text`, or to the error `err`. Takes ownership of `text`. */
static void views_answer(
	struct ac_call *call, rt_err err, struct pr_buffer *text, const struct rt_errinfo *info)
{
	if (err == RT_OK && !text->failed) {
		ac_call_payload_take(call, (uint8_t *)text->data, text->size);
		return;
	}
	pr_buffer_clear(text);
	if (err == RT_OK) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE, "the response is too large");
		return;
	}
	uint32_t code = views_code_of(err);
	bool transient = code == TROUPE__CODE__CODE_BUSY || code == TROUPE__CODE__CODE_UNAVAILABLE;
	ac_call_fail_retry(call, code, transient ? RETRY_MS : 0, "%s", rt_errinfo_text(info, err));
}

/* A NUL-terminated copy of a name, or "" if the name is too long to be valid. */
struct word {
	char text[PR_NAME_MAX + 1];
};
static struct word views_word_of(struct rt_bytes bytes)
{
	struct word word = {{0}};
	if (bytes.size < sizeof(word.text)) {
		rt_bytes_put(word.text, bytes);
	}
	return word;
}

/* ---- the pool for actions ---- */
static void views_describe(struct td_views *views, struct ac_call *call, bool late)
{
	bool sure =
		!late && ac_catalog_fetch(views->options.registry, views->options.client.remote);
	ac_registry_describe(views->options.registry, call);
	if (call->out.code == TROUPE__CODE__CODE_NOT_FOUND) {
		ac_unknown_type_fail(views->options.registry, call, sure);
	}
}

static enum td_served views_serve_action(void *arg, struct ac_call *call, bool late)
{
	struct td_views *views = arg;
	struct ac_projections *projections = atomic_load(&views->serving);
	if (call->in.kind == TROUPE__KIND__KIND_TYPES) {
		views_describe(views, call, late);
		return TD_SERVED;
	}
	if (projections == NULL && !late) {
		return TD_LATER;
	}
	if (late) {
		ac_call_fail(call, TROUPE__CODE__CODE_TIMEOUT,
			projections == NULL
				? "the projections are starting"
				: "timed out while queued after other operations on projections");
		return TD_SERVED;
	}
	struct word verb = views_word_of(call->in.name);
	struct rt_errinfo info = {0};
	struct pr_buffer text = {0};
	rt_err err = ac_projections_call(projections, verb.text, call->in.payload, &text, &info);
	views_answer(call, err, &text, &info);
	return TD_SERVED;
}

/* ---- the pool for queries ---- */

/* Returns the time until the call's deadline, at most QUERY_MS. The result is at least 1 ms, so
 * that a query that has waited still runs. */
static uint32_t time_left_ms(const struct ac_call *call)
{
	uint64_t now = rt_clock_now_ms();
	uint64_t left = call->deadline_ms > now ? call->deadline_ms - now : 1;
	return call->deadline_ms == 0 || left > QUERY_MS ? QUERY_MS : (uint32_t)left;
}

static enum td_served views_serve_query(void *arg, struct ac_call *call, bool late)
{
	struct td_views *views = arg;
	struct ac_projections *projections = atomic_load(&views->serving);
	struct word name = views_word_of(call->in.type), query = views_word_of(call->in.name);
	struct rt_errinfo info = {0};
	struct pr_buffer text = {0};
	const struct rt_bytes position = rt_bytes_dup(call->in.position);
	struct ac_projection_query question = {.query = query.text,
		.parameters = call->in.payload,
		.position = (const char *)position.data};
	rt_err err = projections != NULL
			     ? ac_projections_reached(projections, name.text, &question, &info)
			     : rt_errinfo_set(&info, RT_E_AGAIN, "the projections are starting");
	const bool is_behind = err == RT_E_AGAIN;
	if (err == RT_OK && late && position.size == 0) {
		err = rt_errinfo_set(
			&info, RT_E_TIMEOUT, "timed out while queued after other queries of views");
	} else if (err == RT_OK) {
		question.timeout_ms = time_left_ms(call);
		err = ac_projections_query(projections, name.text, &question, &text, &info);
	}
	rt_bytes_free(position);
	if (is_behind && !late) {
		return TD_LATER;
	}
	views_answer(call, is_behind ? RT_E_TIMEOUT : err, &text, &info);
	return TD_SERVED;
}

static void on_moved(void *arg)
{
	struct td_views *views = arg;
	td_call_pool_retry_waiting(views->queries);
}

void td_views_submit(struct td_views *views, struct ac_call *call)
{
	td_call_pool_submit(
		call->in.kind == TROUPE__KIND__KIND_VIEW ? views->queries : views->actions, call);
}

/* ---- status ---- */
static void views_poll_head(void *arg)
{
	struct td_views *views = arg;
	struct ac_projections *projections = atomic_load(&views->serving);
	for (uint64_t pause_ms = 0;
		rt_background_sleep(&views->poller, (int64_t)(pause_ms * RT_NS_PER_MS));) {
		ac_projections_refresh_head(projections);
		if (views->options.client.remote != NULL &&
			ac_registry_published_count(views->options.registry) > 0) {
			(void)ac_catalog_fetch(
				views->options.registry, views->options.client.remote);
		}
		pause_ms = ac_projections_caught_up(projections) ? POLL_MS : POLL_BEHIND_MS;
	}
}

void td_views_status(struct td_views *views, struct pr_buffer *out)
{
	pthread_mutex_lock(&views->lock);
	if (views->projections != NULL) {
		(void)ac_projections_summary(views->projections, out);
	} else {
		pr_buffer_str(out, "[]");
	}
	pthread_mutex_unlock(&views->lock);
}

void td_views_add_bytes(struct td_views *views, struct pr_buffer *fields)
{
	if (views == NULL) {
		return;
	}
	pthread_mutex_lock(&views->lock);
	uint64_t bytes =
		views->projections != NULL ? ac_projections_disk_bytes(views->projections) : 0;
	pthread_mutex_unlock(&views->lock);
	pr_json_uint(fields, PR_FIELD(viewBytes), bytes);
	pr_buffer_str(fields, ",");
}

void td_views_add_usage(struct td_views *views, struct pr_buffer *object)
{
	pr_json_raw(object, "views", "[");
	if (views != NULL) {
		pthread_mutex_lock(&views->lock);
		if (views->projections != NULL) {
			ac_projections_add_sizes(views->projections, object);
		}
		pthread_mutex_unlock(&views->lock);
	}
	pr_buffer_str(object, "]");
}

bool td_views_caught_up(struct td_views *views, uint64_t *out_behind)
{
	struct pr_buffer ignored = {0};
	bool caught_up = false;
	*out_behind = 0;
	pthread_mutex_lock(&views->lock);
	if (views->projections != NULL) {
		*out_behind = ac_projections_summary(views->projections, &ignored);
		caught_up = ac_projections_caught_up(views->projections);
	}
	pthread_mutex_unlock(&views->lock);
	pr_buffer_clear(&ignored);
	return caught_up;
}

rt_err td_views_scrub(struct td_views *views, uint64_t *cursor, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	pthread_mutex_lock(&views->scrubbing);
	pthread_mutex_lock(&views->lock);
	struct ac_projections *projections = views->projections;
	pthread_mutex_unlock(&views->lock);
	if (projections != NULL) {
		err = ac_projections_scrub(projections, cursor, info);
	} else {
		*cursor = 0;
		err = rt_errinfo_set(info, RT_E_AGAIN, "the views are not running");
	}
	pthread_mutex_unlock(&views->scrubbing);
	return err;
}

/* ---- life cycle ---- */
rt_err td_views_new(
	const struct td_views_options *options, struct td_views **out, struct rt_errinfo *info)
{
	struct td_views *views = RT_MUST(calloc(1, sizeof(*views)));
	views->options = *options;
	rt_background_init(&views->poller);
	pthread_mutex_init(&views->lock, NULL);
	pthread_mutex_init(&views->scrubbing, NULL);
	const struct td_call_pool_options queries = {
		.threads = VIEW_THREADS, .serve = views_serve_query, .arg = views};
	const struct td_call_pool_options actions = {
		.threads = ACTION_THREADS, .serve = views_serve_action, .arg = views};
	rt_err err = td_call_pool_open(&queries, &views->queries, info);
	if (err == RT_OK) {
		err = td_call_pool_open(&actions, &views->actions, info);
	}
	if (err == RT_OK) {
		err = td_client_open(&views->options.client, info);
	}
	if (err != RT_OK) {
		td_views_free(views);
		return err;
	}
	*out = views;
	return RT_OK;
}

/* Returns a hash of the host name and the data directory's path. The hash stays the same if the
 * store is replaced in its directory, but differs for a copy of the store that runs elsewhere. */
static uint64_t views_home(const char *data)
{
	char place[HOST_NAME_MAX + PATH_MAX + 2] = "";
	if (gethostname(place, HOST_NAME_MAX) != 0) {
		place[0] = '\0';
	}
	char *path = realpath(data, NULL);
	size_t size = strlen(place);
	snprintf(place + size, sizeof(place) - size, ":%s", path != NULL ? path : data);
	free(path);
	return rt_hash(place, strlen(place));
}

/* Returns true if the views are in DATA/views, and so are copied and moved with the store. */
static bool views_are_private(const struct td_views_options *options)
{
	char url[PATH_MAX + 16];
	snprintf(url, sizeof(url), "sqlite:%s/views", options->data);
	return strcmp(url, options->view_url) == 0;
}

rt_err td_views_start(struct td_views *views, const char *feed_url, struct rt_errinfo *info)
{
	uint64_t outvoted_ms;
	RT_TRY(ps_scrub_date_outvoted(views->options.data, &outvoted_ms, info));
	const struct ac_projections_options options = {.registry = views->options.registry,
		.view_url = views->options.view_url,
		.feed_url = feed_url,
		.instance = views->options.instance,
		.names = views->options.names,
		.reserve_bytes = views->options.reserve_bytes,
		.home = views_home(views->options.data),
		.is_private = views_are_private(&views->options),
		.outvoted_ms = outvoted_ms,
		.moved = on_moved,
		.arg = views};
	struct ac_projections *projections = NULL;
	RT_TRY(ac_projections_open(&options, &projections, info));
	pthread_mutex_lock(&views->lock); /* Status calls may already be arriving. */
	views->projections = projections;
	pthread_mutex_unlock(&views->lock);
	atomic_store(&views->serving, projections);
	td_call_pool_retry_waiting(views->queries);
	td_call_pool_retry_waiting(views->actions);
	return rt_background_start(&views->poller, views_poll_head, views)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start a thread for views");
}

void td_views_stop(struct td_views *views)
{
	rt_background_stop(&views->poller);
	if (views->queries != NULL) {
		td_call_pool_stop(views->queries);
	}
	if (views->actions != NULL) {
		td_call_pool_stop(views->actions);
	}
	pthread_mutex_lock(&views->scrubbing);
	pthread_mutex_lock(&views->lock);
	struct ac_projections *projections = views->projections;
	views->projections = NULL;
	pthread_mutex_unlock(&views->lock);
	pthread_mutex_unlock(&views->scrubbing);
	ac_projections_close(projections);
}

void td_views_free(struct td_views *views)
{
	if (views == NULL) {
		return;
	}
	td_views_stop(views);
	td_call_pool_close(views->queries);
	td_call_pool_close(views->actions);
	td_client_close(&views->options.client);
	rt_background_done(&views->poller);
	pthread_mutex_destroy(&views->lock);
	pthread_mutex_destroy(&views->scrubbing);
	free(views);
}
