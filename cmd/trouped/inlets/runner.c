/* runner.c - the thread of one inlet: it handles its topic or its requests, and its redrives. */
#include <sys/prctl.h>

#include "cmd/trouped/inlets/inlets_core.h"
#include "proto/utf8.h"
#include "proto/validate.h"
#include "runtime/base/log.h"

#define MS_NS        INT64_C(1000000)
#define RETRY_MS     100
#define RECONNECT_MS 1000
#define SHOWN_MS     60000u /* how long a webhook's failure is shown, unless a request succeeds */

struct inlet_runner {
	struct td_inlet *inlet;
	struct td_inlet_source source;
	struct td_inlet_batch batch;
	struct rt_errinfo info;
	uint64_t failed_ms; /* when a webhook's request last failed; 0 after a success */
};

static void inlet_runner_note(struct inlet_runner *runner, rt_err err)
{
	struct td_inlet *inlet = runner->inlet;
	char error[sizeof(inlet->error)];
	snprintf(error, sizeof(error), "%.590s", err == RT_OK ? "" : runner->info.text);
	pr_utf8_sanitize(error, strlen(error));
	if ((error[0] != '\0') != (inlet->error[0] != '\0') && !inlet->thread.stopping) {
		rt_log(err != RT_OK ? RT_LOG_WARN : RT_LOG_INFO, "inlet", "%s: %s", inlet->name,
			err != RT_OK ? error : "takes messages again");
	}
	uv_mutex_lock(&inlet->thread.lock);
	inlet->state = err == RT_OK ? "running" : err == RT_E_CORRUPT ? "stopped" : "stalled";
	memcpy(inlet->error, error, strlen(error) + 1);
	uv_mutex_unlock(&inlet->thread.lock);
}

/* Steps until the batch is done, or has got no further for the time of one call. */
static rt_err inlet_runner_finish(struct inlet_runner *runner, struct td_inlet_batch *batch)
{
	struct td_inlet *inlet = runner->inlet;
	const uint64_t until_ms = rt_clock_now_ms() + TD_INLET_CALL_MS - 5 * RETRY_MS;
	rt_err err;
	do {
		err = td_inlet_batch_step(inlet, batch, &runner->info);
	} while (err == RT_E_AGAIN ||
		 (err != RT_OK && rt_clock_now_ms() < until_ms &&
			 rt_background_sleep(&inlet->thread, RETRY_MS * MS_NS)));
	return err;
}

/* The log has neither the entity nor the reason, because no erasure reaches it. */
static void inlet_runner_count(struct td_inlet *inlet, const struct td_inlet_item *item)
{
	inlet->done += item->stage == TD_STAGE_DONE;
	if (item->stage == TD_STAGE_DONE && strcmp(item->outcome, "refused") == 0) {
		inlet->refused++;
		if (item->request != NULL) {
			rt_log(RT_LOG_INFO, "inlet", "%s: the command of %s was refused",
				inlet->name, item->message->id);
		}
	}
}

/* ---- redrives ---- */

/* Handles one page of the messages that wait for their redrive. Returns true if it has removed or
 * parked some, so that more may be waiting. */
static bool inlet_runner_redrive(struct inlet_runner *runner)
{
	struct td_inlet *inlet = runner->inlet;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.id = rt_bytes_str(inlet->name),
		.name = rt_bytes_str("Parked")};
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Listing *page = NULL;
	struct td_inlet_batch batch;
	ask.redriven = true;
	if (td_inlets_ask(inlet->inlets, in, &ask, &page, &runner->info) != RT_OK) {
		return false;
	}
	td_inlet_batch_init(&batch);
	batch.is_redrive = true;
	for (size_t i = 0; i < page->n_parked; i++) {
		(void)td_inlet_batch_add(inlet, &batch,
			RT_MUST(rt_arena_copy(
				&batch.arena, page->parked[i], sizeof(**page->parked))));
	}
	bool has_moved = batch.count > 0 && inlet_runner_finish(runner, &batch) == RT_OK;
	/* A redrive that gets nowhere ends, or it would hold up the new messages. */
	if (batch.count > 0 && !has_moved && !inlet->thread.stopping) {
		for (size_t i = 0; i < batch.count; i++) {
			if (batch.items[i].stage < TD_STAGE_TELL) {
				td_inlet_item_park(
					&batch, &batch.items[i], rt_bytes_str(runner->info.text));
			}
		}
		has_moved = inlet_runner_finish(runner, &batch) == RT_OK;
	}
	ask.unparked = RT_MUST(rt_arena_alloc(&batch.arena, (batch.count + 1) * sizeof(void *)));
	for (size_t i = 0; i < batch.count; i++) {
		Troupe__Inlets__Message *message = batch.items[i].message;
		if (batch.items[i].stage == TD_STAGE_DONE &&
			strcmp(batch.items[i].outcome, "parked") != 0) {
			message->key.len = message->value.len = message->n_headers = 0;
			message->error = cmd_text_field("");
			ask.unparked[ask.n_unparked++] = message;
		}
	}
	has_moved = (ask.n_unparked == 0 || td_inlet_save(inlet, &ask, &runner->info) == RT_OK) &&
		    has_moved;
	td_inlet_batch_done(&batch);
	troupe__inlets__listing__free_unpacked(page, NULL);
	return has_moved;
}

/* ---- webhooks ---- */

/* The sender learns nothing of the cluster's data, or of the cause of a failure. */
static void inlet_runner_respond(struct ac_call *call, const struct td_inlet_item *item)
{
	char text[48];
	if (item != NULL && item->stage == TD_STAGE_DONE) {
		snprintf(text, sizeof(text), "{\"outcome\":\"%s\"}", item->outcome);
		ac_call_payload(call, rt_bytes_str(text));
	} else {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, TD_INLET_CALL_MS,
			"the inlet cannot take the message now; send it again");
	}
	call->done(call);
}

static void inlet_runner_admit(
	struct inlet_runner *runner, const struct td_inlet_secrets *secrets, struct ac_call *call)
{
	struct rt_arena *arena = &runner->batch.arena;
	ProtobufCAllocator allocator = {rt_arena_alloc_for, rt_arena_free_for, arena};
	Troupe__Inlets__Message *message = pr_validate_unpack(
		&troupe__inlets__message__descriptor, &allocator, call->in.payload);
	const char *wrong = message != NULL
				    ? td_inlet_verify(runner->inlet, secrets, message, arena)
				    : "the request is malformed";
	if (wrong == NULL) {
		td_inlet_batch_add(runner->inlet, &runner->batch, message)->request = call;
		return;
	}
	runner->inlet->rejected++;
	ac_call_fail(call, TROUPE__CODE__CODE_REFUSED, "%s", wrong);
	call->done(call);
}

static struct ac_call *inlet_runner_take_request(struct td_inlet *inlet)
{
	uv_mutex_lock(&inlet->thread.lock);
	struct ac_call *call = ac_calls_take(&inlet->received);
	uv_mutex_unlock(&inlet->thread.lock);
	return call;
}

static void inlet_runner_receive(struct inlet_runner *runner)
{
	struct td_inlet *inlet = runner->inlet;
	struct td_inlet_batch *batch = &runner->batch;
	struct td_inlet_secrets secrets;
	struct ac_call *call;
	rt_err err = td_inlet_secrets_read(
		inlet->inlets->options.secrets, inlet, &batch->arena, &secrets, &runner->info);
	err = err == RT_OK ? td_inlet_tell(inlet, NULL, &runner->info) : err;
	while (batch->arena.used_bytes < TD_INLET_BATCH_BYTES && batch->count < TD_INLET_BATCH &&
		(call = inlet_runner_take_request(inlet)) != NULL) {
		if (err == RT_OK && !inlet->is_paused) {
			inlet_runner_admit(runner, &secrets, call);
		} else {
			inlet_runner_respond(call, NULL);
		}
	}
	if (batch->count > 0) {
		err = inlet_runner_finish(runner, batch);
		runner->failed_ms = err != RT_OK ? rt_clock_now_ms() : 0;
	}
	if (err != RT_OK || runner->failed_ms == 0 ||
		rt_clock_now_ms() > runner->failed_ms + SHOWN_MS) {
		inlet_runner_note(runner, err);
	}
	for (size_t i = 0; i < batch->count; i++) {
		inlet_runner_count(inlet, &batch->items[i]);
		inlet_runner_respond(batch->items[i].request, &batch->items[i]);
	}
	td_inlet_batch_clear(batch);
	uv_mutex_lock(&inlet->thread.lock);
	if (inlet->received.count == 0 && !inlet->thread.stopping && !inlet->redrives) {
		(void)uv_cond_timedwait(
			&inlet->thread.wake, &inlet->thread.lock, RECONNECT_MS * MS_NS);
	}
	uv_mutex_unlock(&inlet->thread.lock);
}

/* ---- Kafka ---- */

static void inlet_runner_disconnect(struct inlet_runner *runner)
{
	td_inlet_source_close(&runner->source);
	td_inlet_batch_clear(&runner->batch);
}

/* Returns how long to wait before the next step. */
static int64_t inlet_runner_consume(struct inlet_runner *runner)
{
	struct td_inlet *inlet = runner->inlet;
	struct td_inlet_batch *batch = &runner->batch;
	const bool is_paused = inlet->is_paused;
	rt_err err = td_inlet_source_check(inlet, &runner->source, &runner->info);
	if (err == RT_OK && batch->count == 0) {
		err = td_inlet_source_read(inlet, &runner->source, batch, &runner->info);
	}
	if (err != RT_OK) {
		if (err != RT_E_AGAIN) {
			inlet_runner_note(runner, err);
		}
		inlet_runner_disconnect(runner);
		return err == RT_E_AGAIN ? RETRY_MS : RECONNECT_MS;
	}
	inlet->lag = td_inlet_source_lag(&runner->source) + batch->count;
	inlet->oldest_ms = batch->count > 0 ? batch->items[0].message->time_ms : 0;
	err = is_paused ? RT_E_AGAIN : td_inlet_batch_step(inlet, batch, &runner->info);
	/* Half a batch, or a connection without a record, does not show that a failure has ended. */
	if (err != RT_E_AGAIN ? err != RT_OK || runner->source.has_read : inlet->error[0] == '\0') {
		inlet_runner_note(runner, err == RT_E_AGAIN ? RT_OK : err);
	}
	if (err == RT_OK) {
		for (size_t i = 0; i < batch->count; i++) {
			inlet_runner_count(inlet, &batch->items[i]);
		}
		td_inlet_batch_clear(batch);
	}
	return is_paused || (err != RT_OK && err != RT_E_AGAIN) ? RETRY_MS : 0;
}

void td_inlet_run(void *arg)
{
	struct td_inlet *inlet = arg;
	struct inlet_runner runner = {.inlet = inlet};
	(void)prctl(PR_SET_NAME, "inlet");
	td_inlet_batch_init(&runner.batch);
	inlet->begun_ms = rt_clock_now_ms();
	for (int64_t wait_ms = 0; rt_background_sleep(&inlet->thread, wait_ms * MS_NS);) {
		if (atomic_exchange(&inlet->redrives, false) && inlet_runner_redrive(&runner)) {
			inlet->redrives = true;
		}
		if (ac_inlet_is_webhook(inlet->settings)) {
			inlet_runner_receive(&runner);
		} else {
			wait_ms = inlet_runner_consume(&runner);
		}
	}
	for (struct ac_call *call; (call = inlet_runner_take_request(inlet)) != NULL;) {
		inlet_runner_respond(call, NULL);
	}
	inlet_runner_disconnect(&runner);
	td_inlet_client_close(&inlet->outcomes);
	td_inlet_batch_done(&runner.batch);
	inlet->has_ended = true;
}
