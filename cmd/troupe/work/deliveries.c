/* deliveries.c - runs a process manager on delivered events, sends its commands, and reports the
 * results. */
#include "cmd/troupe/work/deliveries.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/feed/event.h"
#include "actors/system/consumer_table.h"
#include "proto/client/relay.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define CALL_MS  7000u /* A node takes 5 s to report why no worker accepts a command. */
#define RETRY_MS 200u

struct delivery {
	struct tr_deliveries *home;
	uint64_t session, ticket, offset;
	uint32_t shard;
	struct ac_job *job; /* NULL if the process manager sent no command */
	uint32_t orders;    /* number of commands in flight */
	bool failed;        /* once true, no further command is sent */
	struct rt_errinfo why;
};

/* A call in flight: a command of the process manager, or the delivery's report. */
struct request {
	struct rt_post post; /* must be the first member */
	struct rt_timer retry;
	struct delivery *delivery;
	struct ac_job_command *order; /* the command; NULL for the report */
	uint32_t number;              /* the command's number within the run */
	struct ac_call call;          /* holds the response */
	void (*answered)(struct request *request);
};

struct arrival {
	struct rt_post post; /* must be the first member */
	struct tr_deliveries *home;
	uint64_t session;
	Troupe__Consumers__Work *work;
};

static void delivery_step(struct request *request);
static void delivery_report(struct request *request);

/* ---- calls ---- */
static void request_resume(struct rt_thread *thread, struct rt_post *post)
{
	struct request *request = (struct request *)post;
	(void)thread;
	request->answered(request);
}

static void request_take_answer(void *arg, const struct troupe_answer *answer)
{
	struct request *request = arg;
	request->call.out = (struct pr_answer){.seq = answer->seq};
	ac_call_refuse(&request->call, (uint32_t)answer->code, answer->error,
		rt_bytes_of(answer->payload, answer->payload_size));
	request->post = (struct rt_post){.run = request_resume};
	rt_thread_post(request->delivery->home->thread, &request->post);
}

static void request_ignore_answer(void *arg, const struct troupe_answer *answer)
{
	(void)arg;
	(void)answer;
}

/* Calls the "$consumers" service. If `request` is NULL, the response is ignored. */
static void delivery_ask(const struct delivery *delivery, const char *name,
	const ProtobufCMessage *message, struct request *request)
{
	const struct rt_bytes packed = pr_pack(message);
	const struct pr_call call = {.kind = TROUPE_QUERY,
		.type = rt_bytes_str(AC_CONSUMERS_TYPE),
		.id = rt_bytes_str(delivery->home->runner.process->name),
		.name = rt_bytes_str(name),
		.payload = packed};
	pr_client_relay(delivery->home->client, &call, CALL_MS,
		request != NULL ? request_take_answer : request_ignore_answer, request);
	rt_bytes_free(packed);
}

static void request_retry(struct rt_thread *thread, struct rt_timer *timer)
{
	struct request *request = RT_CONTAINER(timer, struct request, retry);
	(void)thread;
	(request->order != NULL ? delivery_step : delivery_report)(request);
}

static struct request *delivery_request_new(struct delivery *delivery, struct ac_job_command *order)
{
	struct request *request = RT_MUST(calloc(1, sizeof(*request)));
	request->delivery = delivery;
	request->order = order;
	rt_timer_init(&request->retry, request_retry);
	return request;
}

static void delivery_request_free(struct request *request)
{
	ac_call_clear(&request->call);
	free(request);
}

/* ---- reports ---- */
static bool delivery_is_current(const struct delivery *delivery)
{
	return delivery->session == atomic_load(&delivery->home->session);
}

static void delivery_send_result(struct delivery *delivery, Troupe__Consumers__Status status,
	char *error, struct request *request)
{
	Troupe__Consumers__Result result = TROUPE__CONSUMERS__RESULT__INIT, *results = &result;
	Troupe__Consumers__Report report = TROUPE__CONSUMERS__REPORT__INIT;
	result.ticket = delivery->ticket;
	result.status = status;
	result.error = error;
	report.session = delivery->session;
	report.n_results = 1;
	report.results = &results;
	delivery_ask(delivery, "Report", &report.base, request);
}

static void delivery_reported(struct request *request)
{
	struct delivery *delivery = request->delivery;
	uint32_t code = request->call.out.code;
	if (code != TROUPE_OK && code != TROUPE_NOT_FOUND && delivery_is_current(delivery)) {
		rt_timer_start(delivery->home->thread, &request->retry, RETRY_MS);
		return;
	}
	atomic_fetch_sub(&delivery->home->open, 1);
	delivery_request_free(request);
	free(delivery);
}

/* Removes trailing non-ASCII bytes. The text may have been truncated in the middle of a character,
 * and the node accepts only valid UTF-8. */
static char *delivery_trim_error(char *text)
{
	size_t size = strlen(text);
	while (size > 0 && (text[size - 1] & 0x80) != 0) {
		text[--size] = '\0';
	}
	return text;
}

static void delivery_report(struct request *request)
{
	struct delivery *delivery = request->delivery;
	request->answered = delivery_reported;
	delivery_send_result(delivery,
		delivery->failed ? TROUPE__CONSUMERS__STATUS__STATUS_FAILED
				 : TROUPE__CONSUMERS__STATUS__STATUS_DONE,
		delivery_trim_error(delivery->why.text), request);
}

/* Returns true the first time that it is called for an event and value of `failed`, so that the
 * caller logs it once. The table of logged events is small, so an event may be logged again when
 * many others fail too. */
static bool delivery_is_news(const struct delivery *delivery, bool failed)
{
	uint64_t hash = rt_hash_mix(delivery->offset << 17 | delivery->shard << 1 | failed);
	uint64_t *logged = &delivery->home->logged[hash % 64];
	bool is_news = *logged != hash;
	*logged = hash;
	return is_news;
}

/* Fails the delivery. The reason must already be in delivery->why. */
static void delivery_fail(struct delivery *delivery)
{
	const char *name = delivery->home->runner.process->name;
	delivery->failed = true;
	if (delivery_is_news(delivery, true)) {
		rt_log(RT_LOG_ERROR, "process",
			"%s stops at %" PRIu32 ":%" PRIu64 ": %s; troupe process skip %s %" PRIu32
			":%" PRIu64 " skips that event",
			name, delivery->shard, delivery->offset, delivery->why.text, name,
			delivery->shard, delivery->offset);
	}
}

/* ---- commands ---- */
/* Sends the commands that the process manager's `react` or `outcome` callback has queued. Once no
 * command is in flight, reports the delivery's result to the node. */
static void delivery_advance(struct delivery *delivery)
{
	struct ac_call *call;
	while ((call = ac_calls_take(&delivery->home->runner.fresh)) != NULL) {
		if (!delivery->failed) {
			struct request *request =
				delivery_request_new(delivery, (struct ac_job_command *)call);
			request->number = ac_job_command_number(call->in.command_id);
			delivery->orders++;
			delivery_step(request);
		}
	}
	if (delivery->orders == 0) {
		if (delivery->job != NULL) {
			ac_job_free(delivery->job);
		}
		delivery_report(delivery_request_new(delivery, NULL));
	}
}

static void delivery_end_order(struct request *request)
{
	struct delivery *delivery = request->delivery;
	delivery_request_free(request);
	delivery->orders--;
	delivery_advance(delivery);
}

/* Handles a response that is neither a success nor a refusal of the command. */
static void delivery_retry_or_fail(struct request *request, bool is_final)
{
	struct delivery *delivery = request->delivery;
	const struct pr_call *in = &request->order->call.in;
	const struct pr_answer *out = &request->call.out;
	struct rt_errinfo why = {0};
	(void)rt_errinfo_set(&why, RT_E_INVAL, "%.*s to %.*s/%.*s: %.*s", RT_BYTES_ARG(in->name),
		RT_BYTES_ARG(in->type), RT_BYTES_ARG(in->id), RT_BYTES_ARG(out->error));
	bool is_over =
		out->code == TROUPE_NOT_FOUND || strstr(why.text, "the delivery is over") != NULL;
	if (delivery->failed || (is_final && is_over) || !delivery_is_current(delivery)) {
		delivery->failed = true;
	} else if (is_final) {
		delivery->why = why;
		delivery_fail(delivery);
	} else {
		if (delivery_is_news(delivery, false)) {
			rt_log(RT_LOG_WARN, "process",
				"%s retries a command for the event at %s: %s",
				delivery->home->runner.process->name, request->order->cause,
				why.text);
		}
		delivery_send_result(delivery, TROUPE__CONSUMERS__STATUS__STATUS_RETRYING,
			delivery_trim_error(why.text), NULL);
		rt_timer_start(delivery->home->thread, &request->retry, RETRY_MS);
		return;
	}
	delivery_end_order(request);
}

static void delivery_ordered(struct request *request)
{
	struct delivery *delivery = request->delivery;
	struct ac_job_command *order = request->order;
	uint32_t code = request->call.out.code;
	if (!ac_job_command_is_decided(&order->call.in, code)) {
		delivery_retry_or_fail(
			request, code == TROUPE_BAD_REQUEST || code == TROUPE_TOO_LARGE);
		return;
	}
	ac_call_move_answer(&order->call, &request->call);
	order->over = true;
	if (!delivery->failed && ac_job_deliver_outcomes(&delivery->home->runner, delivery->job,
					 &delivery->why) != RT_OK) {
		delivery_fail(delivery);
	}
	delivery_end_order(request);
}

static void delivery_stepped(struct request *request)
{
	struct ac_job_command *order = request->order;
	const struct pr_answer *out = &request->call.out;
	Troupe__Consumers__Stepped *stepped =
		out->code == TROUPE_OK ? troupe__consumers__stepped__unpack(
						 NULL, out->payload.size, out->payload.data)
				       : NULL;
	if (stepped != NULL && stepped->command_id.len == sizeof(order->id) &&
		!request->delivery->failed) {
		memcpy(order->id, stepped->command_id.data, sizeof(order->id));
		request->answered = delivery_ordered;
		pr_client_relay(request->delivery->home->client, &order->call.in, CALL_MS,
			request_take_answer, request);
	} else {
		delivery_retry_or_fail(
			request, out->code <= TROUPE_NOT_FOUND || out->code == TROUPE_TOO_LARGE);
	}
	troupe__consumers__stepped__free_unpacked(stepped, NULL);
}

/* Asks the consumer service which command id to use for a process manager's command, with a Step
 * call. This is done before every attempt to send the command, so that the retries end when an
 * operator skips the event. */
static void delivery_step(struct request *request)
{
	const struct pr_call *in = &request->order->call.in;
	Troupe__Consumers__Step step = TROUPE__CONSUMERS__STEP__INIT;
	step.session = request->delivery->session;
	step.ticket = request->delivery->ticket;
	step.number = request->number;
	step.type = RT_MUST(strndup((const char *)in->type.data, in->type.size));
	step.id = RT_MUST(strndup((const char *)in->id.data, in->id.size));
	step.name = RT_MUST(strndup((const char *)in->name.data, in->name.size));
	step.payload =
		(ProtobufCBinaryData){in->payload.size, (uint8_t *)(uintptr_t)in->payload.data};
	request->answered = delivery_stepped;
	delivery_ask(request->delivery, "Step", &step.base, request);
	free(step.type);
	free(step.id);
	free(step.name);
}

/* ---- events ---- */
static void delivery_begin(const struct arrival *arrival, const Troupe__Consumers__Delivery *given)
{
	struct delivery *delivery = RT_MUST(malloc(sizeof(*delivery)));
	struct ac_projection_page page = {0};
	uint8_t *bytes = RT_MUST(malloc(given->events.len + 1));
	*delivery = (struct delivery){
		.home = arrival->home, .session = arrival->session, .ticket = given->ticket};
	rt_bytes_put(bytes, rt_bytes_of(given->events.data, given->events.len));
	/* A process manager that follows more types than a Join can list receives the events of all
	 * types, so they are filtered here. */
	const char *const *followed = arrival->home->runner.process->types;
	rt_err err = ac_projection_page_read(&page, bytes, given->events.len);
	if (err != RT_OK || page.count != 1) {
		err = rt_errinfo_set(
			&delivery->why, RT_E_PROTO, "the node delivered a malformed event");
	} else if (ac_projection_event_is(&page.events[0], followed, NULL)) {
		delivery->shard = page.events[0].shard;
		delivery->offset = page.events[0].offset;
		err = ac_job_react(
			&arrival->home->runner, &page.events[0], &delivery->job, &delivery->why);
	}
	if (err != RT_OK) {
		delivery_fail(delivery);
	}
	ac_projection_page_done(&page);
	delivery_advance(delivery);
}

static void deliveries_arrive(struct rt_thread *thread, struct rt_post *post)
{
	struct arrival *arrival = (struct arrival *)post;
	(void)thread;
	for (size_t i = 0; i < arrival->work->n_deliveries; i++) {
		delivery_begin(arrival, arrival->work->deliveries[i]);
	}
	troupe__consumers__work__free_unpacked(arrival->work, NULL);
	free(arrival);
}

void tr_deliveries_start(struct tr_deliveries *deliveries, Troupe__Consumers__Work *work)
{
	struct arrival *arrival = RT_MUST(malloc(sizeof(*arrival)));
	*arrival = (struct arrival){.post.run = deliveries_arrive,
		.home = deliveries,
		.session = atomic_load(&deliveries->session),
		.work = work};
	atomic_fetch_add(&deliveries->open, (uint32_t)work->n_deliveries);
	rt_thread_post(deliveries->thread, &arrival->post);
}
