/*
 * outlets.c - finds the cluster's outlets, and keeps a session of the consumer service for each.
 *
 * Every response and every finished job changes some state and calls outlet_run, which then does
 * whatever that state allows. A timer does the same for the calls that are to be retried.
 */
#include <stdlib.h>
#include <string.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/trouped/outlets/sink.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/utf8.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "runtime/base/queue.h"
#include "runtime/base/search.h"

#define LIST_MS 1000u
#define TICK_MS 100u /* the timer's interval while there are outlets */
#define POLL_MS 1000u
#define CALL_MS 3000u
#define SLOW_MS 2000u /* how often a slow job reports what it is waiting for */

struct td_outlet {
	LIST_ENTRY(td_outlet) in_outlets;
	struct td_outlets *outlets;
	char name[PR_ID_MAX + 1];
	Troupe__Consumers__Joined *joined; /* the last response to Join, or NULL */
	struct td_sink *sink;
	bool in_session;
	bool ended; /* the outlet was removed, or this node has stopped running it */
	/* serial number of the last Work message (a response to Poll) received */
	uint64_t received;
	bool polling;      /* A Join or Poll call is in flight. */
	uint32_t calls;    /* the number of calls in flight */
	uint64_t retry_ms; /* no call starts before this time */

	/* the Work message with the events that `job` is publishing; NULL if idle */
	Troupe__Consumers__Work *work;
	struct td_sink_job job;
	uint64_t described_ms;

	/* The packed Report message that the consumer service has not confirmed yet. */
	struct rt_bytes report;
	bool reporting, report_changed, leaving;
	char logged[TD_SINK_ERROR_BYTES]; /* the error that was logged last */
};

static void outlet_run(struct td_outlet *outlet);

static void outlets_ask(struct td_outlets *outlets, const char *id, const char *name,
	struct rt_bytes payload, void (*answered)(void *, const struct pr_answer *), void *arg)
{
	const struct td_leader_call call = {.call = {.kind = TROUPE__KIND__KIND_QUERY,
						    .type = rt_bytes_str(AC_CONSUMERS_TYPE),
						    .id = rt_bytes_str(id),
						    .name = rt_bytes_str(name),
						    .payload = payload,
						    .timeout_ms = CALL_MS},
		.answered = answered,
		.arg = arg};
	outlets->transport->ask(outlets->transport, &call);
}

static void outlet_ask(struct td_outlet *outlet, const char *name, const ProtobufCMessage *message,
	void (*answered)(void *, const struct pr_answer *))
{
	const struct rt_bytes payload = pr_pack(message);
	outlet->calls++;
	outlets_ask(outlet->outlets, outlet->name, name, payload, answered, outlet);
	rt_bytes_free(payload);
}

/* Logs an error unless it was the last one logged. An empty `error` logs the recovery. */
static void outlet_log(struct td_outlet *outlet, const char *error)
{
	if (strcmp(error, outlet->logged) != 0) {
		rt_log(error[0] != '\0' ? RT_LOG_WARN : RT_LOG_INFO, "outlet", "%s: %s",
			outlet->name, error[0] != '\0' ? error : "publishes again");
		snprintf(outlet->logged, sizeof(outlet->logged), "%s", error);
	}
}

/* Updates the session's state after one of its calls has ended. Returns true if the call
 * succeeded. */
static bool outlet_take_answer(struct td_outlet *outlet, const struct pr_answer *answer)
{
	outlet->calls--;
	if (answer->code == TROUPE__CODE__CODE_NOT_FOUND) {
		outlet->in_session = false;
	} else if (answer->code != TROUPE__CODE__CODE_OK) {
		outlet->retry_ms = uv_now(outlet->outlets->loop) + TICK_MS;
	}
	return answer->code == TROUPE__CODE__CODE_OK;
}

/* ---- reports ---- */

static void outlet_set_report(struct td_outlet *outlet, Troupe__Consumers__Result *result)
{
	Troupe__Consumers__Report report = TROUPE__CONSUMERS__REPORT__INIT;
	report.session = outlet->joined->session;
	report.n_results = result != NULL;
	report.results = &result;
	report.leave = result == NULL;
	rt_bytes_free(outlet->report);
	outlet->report = pr_pack(&report.base);
	outlet->report_changed = true;
}

static void outlet_drop_report(struct td_outlet *outlet)
{
	rt_bytes_free(outlet->report);
	outlet->report = (struct rt_bytes){0};
}

/* Handles the response to a Report call, which carried a delivery's result. Keeps outlet->report if
 * a newer report has replaced the one sent, since the next delivery may finish while a Report is in
 * flight. */
static void outlet_on_reported(void *arg, const struct pr_answer *answer)
{
	struct td_outlet *outlet = arg;
	outlet->reporting = false;
	if (outlet_take_answer(outlet, answer) && !outlet->report_changed) {
		outlet_drop_report(outlet);
		outlet->in_session = outlet->in_session && !outlet->leaving;
	}
	outlet_run(outlet);
}

static void outlet_report_slow_job(struct td_outlet *outlet)
{
	Troupe__Consumers__Result result = TROUPE__CONSUMERS__RESULT__INIT;
	char error[TD_SINK_ERROR_BYTES];
	outlet->described_ms = uv_now(outlet->outlets->loop);
	outlet->sink->describe(outlet->sink, error);
	pr_utf8_sanitize(error, strlen(error));
	result.ticket = outlet->job.delivery->ticket;
	result.status = TROUPE__CONSUMERS__STATUS__STATUS_RETRYING;
	result.error = error;
	outlet_set_report(outlet, &result);
}

/* ---- jobs ---- */

static void outlet_on_job_done(struct td_sink_job *job)
{
	struct td_outlet *outlet = RT_CONTAINER(job, struct td_outlet, job);
	Troupe__Consumers__Result result = TROUPE__CONSUMERS__RESULT__INIT;
	pr_utf8_sanitize(job->error, strlen(job->error));
	result.ticket = job->delivery->ticket;
	result.status = job->status;
	result.error = job->error;
	result.event = job->failed_event;
	result.position = cmd_text_field(job->position);
	result.provisional = job->provisional;
	result.compacted = job->compacted;
	result.unreplicated = job->unreplicated;
	outlet_set_report(outlet, &result);
	/* Errors of single events are not logged here, because the consumer service logs them. */
	if (outlet->in_session && job->failed_event == 0 &&
		(job->count > 0 || job->error[0] != '\0')) {
		outlet_log(outlet, job->error);
	}
	free(job->position);
	free(job->events);
	troupe__consumers__work__free_unpacked(outlet->work, NULL);
	outlet->work = NULL;
	outlet_run(outlet);
}

static bool outlet_publishes(const struct td_outlet *outlet, const struct td_sink_event *candidate)
{
	const Troupe__Consumers__Outlet *settings = outlet->joined->outlet;
	const Troupe__Consumers__Delivery *delivery = outlet->job.delivery;
	bool wanted =
		settings->n_events == 0 || ac_event_is_deleted(candidate->event.manifest) ||
		rt_search_strings(settings->events, settings->n_events, candidate->event.manifest);
	wanted = wanted && !(settings->skip_imported && ac_copy_is_any_by(candidate->event.by) &&
				   (!ac_event_is_deleted(candidate->event.manifest) ||
					   rt_bytes_is(candidate->event.by, AC_RETRACT_BY)));
	for (size_t i = 0; wanted && i < delivery->n_park; i++) {
		wanted = delivery->park[i]->event + 1 != candidate->number;
	}
	return wanted;
}

/* Takes ownership of `work`. Returns false, and starts nothing, if its events are malformed. */
static bool outlet_start_job(struct td_outlet *outlet, Troupe__Consumers__Work *work)
{
	const Troupe__Consumers__Delivery *delivery = work->deliveries[0];
	struct rt_bytes rest = rt_bytes_of(delivery->events.data, delivery->events.len);
	struct pr_page page = {0};
	bool valid = pr_page_read(rest, &page);
	struct td_sink_event *events = RT_MUST(malloc((page.events + 1) * sizeof(*events)));
	outlet->job = (struct td_sink_job){
		.delivery = delivery, .events = events, .done = outlet_on_job_done};
	for (uint32_t number = 1; valid && number <= page.events; number++) {
		struct td_sink_event *next = &events[outlet->job.count];
		*next = (struct td_sink_event){.number = number};
		valid = pr_page_next(&rest, &next->event) == 1;
		/* Readers choose their decoder by the version, so it is that of the data. */
		if (next->event.data_version != 0) {
			next->event.version = next->event.data_version;
			next->event.data_version = 0;
		}
		outlet->job.count += valid && outlet_publishes(outlet, next);
	}
	if (!valid) {
		free(events);
		troupe__consumers__work__free_unpacked(work, NULL);
		return false;
	}
	outlet->work = work;
	outlet->described_ms = uv_now(outlet->outlets->loop);
	outlet->sink->start(outlet->sink, &outlet->job);
	return true;
}

/* ---- Join and Poll ---- */

static void outlet_on_work(void *arg, const struct pr_answer *answer)
{
	struct td_outlet *outlet = arg;
	outlet->polling = false;
	if (outlet_take_answer(outlet, answer) && outlet->in_session &&
		!outlet->outlets->stopping) {
		Troupe__Consumers__Work *work = pr_validate_unpack_large(
			&troupe__consumers__work__descriptor, NULL, answer->payload);
		if (work != NULL && work->number > outlet->received && work->n_deliveries > 0 &&
			outlet->work == NULL) {
			outlet->received = work->number;
			outlet->in_session = outlet_start_job(outlet, work);
		} else {
			troupe__consumers__work__free_unpacked(work, NULL);
		}
	}
	outlet_run(outlet);
}

/* Opens the sink if necessary. An outlet that was removed and added again gets a new sink. */
static bool outlet_open_sink(struct td_outlet *outlet, const Troupe__Consumers__Joined *joined)
{
	struct ac_outlet_url url;
	const struct td_sink_options options = {outlet->outlets, outlet->name, joined, &url};
	if (outlet->sink != NULL && outlet->joined->created_ms == joined->created_ms) {
		return true;
	}
	if (outlet->sink != NULL) {
		outlet->sink->close(outlet->sink);
		outlet->sink = NULL;
	}
	if (ac_outlet_url_read(joined->outlet->url, &url, NULL) != RT_OK) {
		outlet_log(outlet, "this node does not support the outlet's URL; upgrade the node");
		return false;
	}
	outlet->sink = url.topic[0] != '\0' ? td_kafka_open(&options) : td_webhook_open(&options);
	if (outlet->sink == NULL) {
		outlet_log(outlet, "cannot start a thread");
	} else if (joined->outlet->mapper[0] != '\0') {
		outlet->sink = td_public_events_open(&options, outlet->sink);
	}
	return outlet->sink != NULL;
}

static void outlet_on_joined(void *arg, const struct pr_answer *answer)
{
	struct td_outlet *outlet = arg;
	outlet->polling = false;
	outlet->ended = answer->code == TROUPE__CODE__CODE_NOT_FOUND;
	Troupe__Consumers__Joined *joined =
		outlet_take_answer(outlet, answer)
			? pr_validate_unpack(
				  &troupe__consumers__joined__descriptor, NULL, answer->payload)
			: NULL;
	if (joined != NULL && joined->outlet != NULL) {
		outlet->in_session = outlet_open_sink(outlet, joined);
		troupe__consumers__joined__free_unpacked(outlet->joined, NULL);
		outlet->joined = joined;
		outlet->received = 0;
	} else {
		troupe__consumers__joined__free_unpacked(joined, NULL);
	}
	if (answer->code == TROUPE__CODE__CODE_FORBIDDEN) {
		outlet_log(outlet,
			"cannot run the outlet: this node's token lacks the preset effects");
	}
	if (!outlet->in_session && answer->code != TROUPE__CODE__CODE_UNAVAILABLE) {
		outlet->retry_ms = uv_now(outlet->outlets->loop) + LIST_MS;
	}
	outlet_run(outlet);
}

static void outlet_join(struct td_outlet *outlet)
{
	Troupe__Consumers__Join join = TROUPE__CONSUMERS__JOIN__INIT;
	join.kind = TROUPE__CONSUMERS__KIND__KIND_OUTLET;
	join.maps = true;
	join.worker = cmd_text_field(outlet->outlets->instance);
	join.replaces = outlet->joined != NULL ? outlet->joined->session : 0;
	outlet->polling = true;
	outlet_ask(outlet, "Join", &join.base, outlet_on_joined);
}

static void outlet_poll(struct td_outlet *outlet)
{
	Troupe__Consumers__Poll poll = TROUPE__CONSUMERS__POLL__INIT;
	poll.session = outlet->joined->session;
	poll.received = outlet->received;
	poll.wait_ms = POLL_MS;
	outlet->polling = true;
	outlet_ask(outlet, "Poll", &poll.base, outlet_on_work);
}

/* ---- the state machine ---- */

static void outlet_free(struct td_outlet *outlet)
{
	LIST_REMOVE(outlet, in_outlets);
	troupe__consumers__joined__free_unpacked(outlet->joined, NULL);
	rt_bytes_free(outlet->report);
	free(outlet);
}

static void outlet_run_session(struct td_outlet *outlet, uint64_t now_ms)
{
	if (outlet->report.size == 0 && outlet->work != NULL &&
		now_ms >= outlet->described_ms + SLOW_MS) {
		outlet_report_slow_job(outlet);
	} else if (outlet->report.size == 0 && outlet->work == NULL && outlet->outlets->stopping) {
		outlet->leaving = true;
		outlet_set_report(outlet, NULL);
	}
	if (outlet->report.size > 0 && !outlet->reporting) {
		outlet->reporting = true;
		outlet->report_changed = false;
		outlet->calls++;
		outlets_ask(outlet->outlets, outlet->name, "Report", outlet->report,
			outlet_on_reported, outlet);
	}
	if (!outlet->polling && !outlet->outlets->stopping) {
		outlet_poll(outlet);
	}
}

/* Takes the next step that the outlet's state allows. May free the outlet. */
static void outlet_run(struct td_outlet *outlet)
{
	const uint64_t now_ms = uv_now(outlet->outlets->loop);
	if (outlet->in_session) {
		if (now_ms >= outlet->retry_ms) {
			outlet_run_session(outlet, now_ms);
		}
		return;
	}
	if (outlet->work != NULL) {
		RT_ASSERT(outlet->sink != NULL);
		outlet->sink->cancel(outlet->sink);
		return;
	}
	outlet_drop_report(outlet);
	outlet->ended = outlet->ended || outlet->outlets->stopping;
	if (outlet->ended && outlet->sink != NULL) {
		outlet->sink->close(outlet->sink);
		outlet->sink = NULL;
	}
	/* Waits for all calls, so that a late response is not mistaken for the next session's. */
	if (outlet->calls == 0 && outlet->ended) {
		outlet_free(outlet);
	} else if (outlet->calls == 0 && now_ms >= outlet->retry_ms) {
		outlet_join(outlet);
	}
}

/* ---- all outlets ---- */

static void outlets_run(struct td_outlets *outlets)
{
	struct td_outlet *outlet, *next;
	LIST_FOREACH_SAFE (outlet, &outlets->all, in_outlets, next) {
		outlet_run(outlet);
	}
}

static void outlets_add(struct td_outlets *outlets, const char *name)
{
	struct td_outlet *outlet;
	LIST_FOREACH (outlet, &outlets->all, in_outlets) {
		if (strcmp(outlet->name, name) == 0) {
			return;
		}
	}
	outlet = RT_MUST(calloc(1, sizeof(*outlet)));
	outlet->outlets = outlets;
	snprintf(outlet->name, sizeof(outlet->name), "%s", name);
	LIST_INSERT_HEAD(&outlets->all, outlet, in_outlets);
	outlet_run(outlet);
}

static void outlets_on_listing(void *arg, const struct pr_answer *answer)
{
	struct td_outlets *outlets = arg;
	Troupe__Consumers__Listing *listing =
		answer->code == TROUPE__CODE__CODE_OK && !outlets->stopping
			? pr_validate_unpack_large(
				  &troupe__consumers__listing__descriptor, NULL, answer->payload)
			: NULL;
	outlets->listing = false;
	for (size_t i = 0; listing != NULL && i < listing->n_consumers; i++) {
		outlets_add(outlets, listing->consumers[i]->name);
	}
	troupe__consumers__listing__free_unpacked(listing, NULL);
}

static void outlets_on_tick(uv_timer_t *timer)
{
	struct td_outlets *outlets = timer->data;
	const uint64_t now_ms = uv_now(outlets->loop);
	if (!outlets->listing && !outlets->stopping && now_ms >= outlets->list_ms) {
		Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
		ask.kind = cmd_text_field("outlet");
		const struct rt_bytes payload = pr_pack(&ask.base);
		outlets->listing = true;
		outlets->list_ms = now_ms + LIST_MS;
		outlets_ask(outlets, "all", "List", payload, outlets_on_listing, outlets);
		rt_bytes_free(payload);
	}
	outlets_run(outlets);
	(void)uv_timer_start(
		timer, outlets_on_tick, LIST_EMPTY(&outlets->all) ? LIST_MS : TICK_MS, 0);
}

void td_outlets_open(struct td_outlets *outlets)
{
	(void)uv_timer_init(outlets->loop, &outlets->timer);
	outlets->timer.data = outlets;
	(void)uv_timer_start(&outlets->timer, outlets_on_tick, 0, 0);
}

void td_outlets_stop(struct td_outlets *outlets)
{
	outlets->stopping = true;
	outlets_run(outlets);
}

bool td_outlets_are_idle(const struct td_outlets *outlets)
{
	const struct td_outlet *outlet = LIST_FIRST(&outlets->all);
	while (outlet != NULL && !outlet->in_session) {
		outlet = LIST_NEXT(outlet, in_outlets);
	}
	return outlet == NULL;
}

void td_outlets_close(struct td_outlets *outlets)
{
	struct td_outlet *outlet;
	LIST_FOREACH (outlet, &outlets->all, in_outlets) {
		outlet->in_session = false;
	}
	outlets_run(outlets);
	uv_close((uv_handle_t *)&outlets->timer, NULL);
}

void td_outlets_done(struct td_outlets *outlets)
{
	struct td_outlet *outlet, *next;
	LIST_FOREACH_SAFE (outlet, &outlets->all, in_outlets, next) {
		outlet_free(outlet);
	}
	td_public_events_collect(outlets, true);
}
