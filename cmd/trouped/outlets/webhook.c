/*
 * webhook.c - the sink that posts an outlet's events to a URL, one request at a time.
 *
 * Each request is sent like one attempt of an effect, with the same allowlist, secrets and
 * signatures. Requests that fail are halved, down to a single event, and grow again with success.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/sweep_calls.h"
#include "cmd/event_json.h"
#include "cmd/text.h"
#include "cmd/trouped/outlets/attributes.h"
#include "cmd/trouped/outlets/sink.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

#define TIMEOUT_MS   15000u
#define PAUSE_MAX_MS 600000u /* the longest Retry-After that is obeyed */
#define PATIENCE_MAX 64u
/* A job that fails is repeated whole, so one that has got somewhere retries this often itself. */
#define RETRIES      6u
#define RETRY_MS     100u
#define QUOTED_BYTES 200 /* how much of a failed response's body an error quotes */

struct webhook {
	struct td_sink sink;
	struct td_attempts *attempts;
	char *url, destination[PS_QUEUE_MAX + 1];
	char source[TD_CLOUD_SOURCE_TEXT]; /* empty unless the outlet sends CloudEvents */
	uv_timer_t timer;                  /* starts the next request */
	uint64_t paused_until_ms;          /* set from the receiver's Retry-After */

	struct td_sink_job *job;
	uint32_t sent; /* events of the job accepted so far */
	bool is_single;
	/* The most events in a request. It doubles after `patience` full requests have succeeded. */
	uint32_t span, patience;
	uint32_t successes, failures; /* in a row */

	/* The request in flight. */
	struct td_attempt *attempt;
	struct td_attempt_result result;
	Troupe__Timers__Task task;
	Troupe__Work__Effect effect;
	struct pr_buffer body;
	uint32_t count;
	char key[40], *header;
};

static void webhook_add_cloud_event(
	struct pr_buffer *body, const struct pr_event *event, const char *source)
{
	struct td_attributes attributes;
	td_attributes_of(event, source, &attributes);
	pr_buffer_str(body, "{");
	for (uint32_t i = 0; i < attributes.count; i++) {
		pr_json_bytes(body, attributes.at[i].name + strlen(TD_CLOUD_PREFIX),
			attributes.at[i].value);
	}
	if (!ac_event_is_deleted(event->manifest)) {
		pr_json_text(body, "datacontenttype", "application/json");
		pr_json_raw(body, "data", event->payload.size > 0 ? "" : "{}");
		pr_buffer_add(body, rt_bytes_chars(event->payload), event->payload.size);
	}
}

/* Builds the next request. Its idempotency key depends only on the events in the body, so a
 * receiver that skips a repeated key loses nothing. */
static void webhook_fill_request(struct webhook *webhook)
{
	const struct td_sink_event *events = webhook->job->events + webhook->sent;
	const uint32_t left = webhook->job->count - webhook->sent;
	struct pr_buffer *body = &webhook->body;
	webhook->count = left < webhook->span ? left : webhook->span;
	body->size = 0;
	for (uint32_t i = 0; i < webhook->count; i++) {
		pr_buffer_str(body, webhook->is_single ? "" : i == 0 ? "[" : ",");
		if (webhook->source[0] != '\0') {
			webhook_add_cloud_event(body, &events[i].event, webhook->source);
		} else {
			cmd_event_add(body, &events[i].event);
		}
		pr_buffer_str(body, "}");
	}
	pr_buffer_str(body, webhook->is_single ? "" : "]");
	RT_ASSERT(!body->failed);
	webhook->effect.body = (ProtobufCBinaryData){body->size, (uint8_t *)body->data};
	snprintf(webhook->key, sizeof(webhook->key), "%016" PRIx64 "%016" PRIx64,
		rt_hash_mix(events->event.offset << 16 ^ events->event.shard),
		rt_hash(body->data, body->size));
}

static void webhook_finish(struct webhook *webhook, const char *error)
{
	struct td_sink_job *job = webhook->job;
	webhook->job = NULL;
	if (error != NULL) {
		job->status = TROUPE__CONSUMERS__STATUS__STATUS_FAILED;
		snprintf(job->error, sizeof(job->error), "%s%s%.*s", error,
			webhook->result.body != NULL ? ": " : "", QUOTED_BYTES,
			cmd_text_field(webhook->result.body));
	}
	job->done(job);
}

static void webhook_send_next(uv_timer_t *timer);

static void webhook_note_success(struct webhook *webhook)
{
	webhook->sent += webhook->count;
	webhook->failures = 0;
	if (!webhook->is_single && webhook->count == webhook->span &&
		++webhook->successes >= webhook->patience) {
		webhook->successes = 0;
		webhook->span *= 2;
	}
}

/* One status such as 503 says nothing about the size, but a timeout costs too much to repeat. */
static void webhook_note_failure(struct webhook *webhook, bool rejects)
{
	const struct td_attempt_result *result = &webhook->result;
	webhook->successes = 0;
	webhook->failures += !rejects;
	if (webhook->count > 1 && !result->not_sent && !result->deferred && result->status != 429 &&
		(rejects || result->status == 0 || webhook->failures > 1)) {
		webhook->span = (webhook->count + 1) / 2;
		webhook->patience *= webhook->patience < PATIENCE_MAX ? 2 : 1;
	}
}

static void webhook_send_after(struct webhook *webhook, uint64_t delay_ms)
{
	const uint64_t now_ms = uv_now(webhook->timer.loop);
	(void)uv_timer_start(&webhook->timer, webhook_send_next,
		webhook->paused_until_ms > now_ms + delay_ms ? webhook->paused_until_ms - now_ms
							     : delay_ms,
		0);
}

static void webhook_on_response(void *arg)
{
	struct webhook *webhook = arg;
	const struct td_attempt_result *result = &webhook->result;
	const bool rejects =
		result->status == 400 || result->status == 413 || result->status == 422;
	webhook->attempt = NULL;
	webhook->paused_until_ms =
		uv_now(webhook->timer.loop) +
		(result->retry_after_ms < PAUSE_MAX_MS ? result->retry_after_ms : PAUSE_MAX_MS);
	if (result->verdict == TROUPE__TIMERS__VERDICT__VERDICT_DONE) {
		webhook_note_success(webhook);
		webhook_send_next(&webhook->timer);
		return;
	}
	webhook_note_failure(webhook, rejects);
	if (rejects && webhook->count > 1) {
		webhook_send_next(&webhook->timer);
	} else if (!rejects && webhook->sent > 0 && webhook->failures <= RETRIES) {
		webhook_send_after(webhook, (uint64_t)RETRY_MS << (webhook->failures - 1));
	} else {
		webhook->job->failed_event =
			rejects ? webhook->job->events[webhook->sent].number : 0;
		webhook_finish(webhook, result->error);
	}
}

/* Sends the next request, or finishes the job. Checks the allowlist even for a job without events,
 * so that a new outlet reports a forbidden destination at once. */
static void webhook_send_next(uv_timer_t *timer)
{
	struct webhook *webhook = timer->data;
	free(webhook->result.body);
	webhook->result = (struct td_attempt_result){0};
	if (!td_attempt_is_allowed(&webhook->attempts->allow, &webhook->task, &webhook->result)) {
		webhook_finish(webhook, webhook->result.error);
	} else if (webhook->sent == webhook->job->count) {
		webhook_finish(webhook, NULL);
	} else {
		webhook_fill_request(webhook);
		webhook->attempt = td_attempt_start(webhook->attempts, &webhook->task, true,
			&webhook->result, webhook_on_response, webhook);
	}
}

static void webhook_start(struct td_sink *sink, struct td_sink_job *job)
{
	struct webhook *webhook = RT_CONTAINER(sink, struct webhook, sink);
	webhook->job = job;
	webhook->sent = 0;
	webhook_send_after(webhook, 0);
}

static void webhook_describe(struct td_sink *sink, char out[TD_SINK_ERROR_BYTES])
{
	const struct webhook *webhook = RT_CONTAINER(sink, struct webhook, sink);
	snprintf(out, TD_SINK_ERROR_BYTES, "%s %s", webhook->destination,
		webhook->attempt != NULL ? "has not responded yet"
		: webhook->paused_until_ms > uv_now(webhook->timer.loop)
			? "has asked for a pause, with Retry-After"
			: "has failed, and is tried again");
}

static void webhook_cancel(struct td_sink *sink)
{
	struct webhook *webhook = RT_CONTAINER(sink, struct webhook, sink);
	if (webhook->attempt != NULL) {
		td_attempt_cancel(webhook->attempt);
		webhook->attempt = NULL;
	}
	(void)uv_timer_stop(&webhook->timer);
	webhook_finish(webhook, "the request was cancelled");
}

static void webhook_close(struct td_sink *sink)
{
	struct webhook *webhook = RT_CONTAINER(sink, struct webhook, sink);
	free(webhook->url);
	free(webhook->result.body);
	pr_buffer_clear(&webhook->body);
	td_handle_close_and_free(&webhook->timer);
}

struct td_sink *td_webhook_open(const struct td_sink_options *options)
{
	const Troupe__Consumers__Outlet *outlet = options->joined->outlet;
	struct webhook *webhook = RT_MUST(malloc(sizeof(*webhook)));
	*webhook = (struct webhook){
		.sink = {webhook_start, webhook_describe, webhook_cancel, webhook_close},
		.attempts = options->outlets->attempts,
		.url = RT_MUST(strdup(outlet->url)),
		.task = TROUPE__TIMERS__TASK__INIT,
		.effect = TROUPE__WORK__EFFECT__INIT,
		.body.limit = SIZE_MAX / 2,
		.is_single = outlet->single,
		.span = outlet->single ? 1 : UINT32_MAX,
		.patience = 4,
		.header = cmd_text_field(
			outlet->cloudevents && outlet->single
				? "Content-Type: application/cloudevents+json; charset=utf-8"
			: outlet->cloudevents
				? "Content-Type: application/cloudevents-batch+json; charset=utf-8"
				: "Content-Type: application/json")};
	memcpy(webhook->destination, options->url->hosts[0], sizeof(webhook->destination));
	if (outlet->cloudevents) {
		td_attributes_source(options->joined->cluster, webhook->source);
	}
	webhook->task.effect = &webhook->effect;
	webhook->task.destination = webhook->destination;
	webhook->task.key = webhook->key;
	webhook->effect.method = cmd_text_field("POST");
	webhook->effect.url = webhook->url;
	webhook->effect.n_headers = 1;
	webhook->effect.headers = &webhook->header;
	webhook->effect.timeout_ms = TIMEOUT_MS;
	(void)uv_timer_init(options->outlets->loop, &webhook->timer);
	webhook->timer.data = webhook;
	return &webhook->sink;
}
