/* inlets.c - reports to the service each second, and starts and stops the inlets' threads by its
 * response. A node runs each inlet of webhooks, and those of Kafka that it owns. */
#include <sys/prctl.h>

#include "cmd/trouped/inlets/inlets_core.h"
#include "proto/pack.h"
#include "runtime/base/queue.h"

#define REPORT_MS 1000u
#define SOON_MS   100u
/* A node that can run no inlet looks for them this rarely, only to show them in its status. */
#define RARELY_MS 30000u

static bool inlets_can_run(const struct td_inlets *inlets, const Troupe__Inlets__Status *listed)
{
	return listed->inlet != NULL &&
	       (ac_inlet_is_webhook(listed->inlet) ? inlets->options.secrets != NULL
						   : inlets->options.attempts != NULL);
}

static struct td_inlet *inlets_find_running(const struct td_inlets *inlets, struct rt_bytes name)
{
	struct td_inlet *inlet = LIST_FIRST(&inlets->running);
	while (inlet != NULL && (inlet->thread.stopping || !rt_bytes_is(name, inlet->name))) {
		inlet = LIST_NEXT(inlet, in_running);
	}
	return inlet;
}

/* ---- the threads of the inlets; under the lock ---- */

static void inlets_end_thread(struct td_inlet *inlet)
{
	rt_background_stop(&inlet->thread);
	rt_background_done(&inlet->thread);
	troupe__inlets__inlet__free_unpacked(inlet->settings, NULL);
	free(inlet);
}

static struct td_inlet *inlets_begin_thread(
	struct td_inlets *inlets, const Troupe__Inlets__Status *listed)
{
	struct td_inlet *inlet = RT_MUST(calloc(1, sizeof(*inlet)));
	snprintf(inlet->name, sizeof(inlet->name), "%s", listed->name);
	snprintf(inlet->by, sizeof(inlet->by), AC_INLET_BY "%s", inlet->name);
	inlet->inlets = inlets;
	inlet->state = "starting";
	inlet->is_paused = listed->inlet->paused;
	inlet->settings = pr_copy(&listed->inlet->base, NULL);
	inlet->settings->paused = false;
	rt_background_init(&inlet->thread);
	if (!rt_background_start(&inlet->thread, td_inlet_run, inlet)) {
		inlets_end_thread(inlet);
		return NULL;
	}
	LIST_INSERT_HEAD(&inlets->running, inlet, in_running);
	return inlet;
}

static bool inlets_should_run(const struct td_inlets *inlets, const Troupe__Inlets__Status *listed)
{
	return inlets_can_run(inlets, listed) &&
	       (ac_inlet_is_webhook(listed->inlet) ||
		       strcmp(listed->node, inlets->options.instance) == 0);
}

static bool inlets_is_current(const struct td_inlets *inlets, const struct td_inlet *inlet)
{
	bool is = false;
	for (size_t i = 0; i < inlets->listing->n_inlets; i++) {
		const Troupe__Inlets__Status *listed = inlets->listing->inlets[i];
		if (strcmp(listed->name, inlet->name) == 0 && inlets_should_run(inlets, listed)) {
			Troupe__Inlets__Inlet settings = *listed->inlet;
			settings.paused = false;
			const struct rt_bytes theirs = pr_pack(&settings.base),
					      ours = pr_pack(&inlet->settings->base);
			is = rt_bytes_equal(theirs, ours);
			rt_bytes_free(theirs);
			rt_bytes_free(ours);
		}
	}
	return is;
}

/* Returns true if an inlet is about to begin here, so that the next report should come soon. */
static bool inlets_obey(struct td_inlets *inlets)
{
	struct td_inlet *inlet, *next;
	bool begins = false;
	LIST_FOREACH_SAFE (inlet, &inlets->running, in_running, next) {
		if (inlet->has_ended) {
			LIST_REMOVE(inlet, in_running);
			inlets_end_thread(inlet);
		} else if (!inlets_is_current(inlets, inlet)) {
			rt_background_interrupt(&inlet->thread);
		}
	}
	for (size_t i = 0; i < inlets->listing->n_inlets && !inlets->thread.stopping; i++) {
		const Troupe__Inlets__Status *listed = inlets->listing->inlets[i];
		inlet = inlets_find_running(inlets, rt_bytes_str(listed->name));
		begins |= inlets_can_run(inlets, listed) &&
			  (listed->node[0] == '\0' || strcmp(listed->state, "starting") == 0);
		if (inlet == NULL && inlets_should_run(inlets, listed)) {
			inlet = inlets_begin_thread(inlets, listed);
		}
		if (inlet != NULL) {
			inlet->is_paused = listed->inlet->paused;
			inlet->redrives = listed->redriving > 0 &&
					  strcmp(listed->node, inlets->options.instance) == 0;
			uv_cond_signal(&inlet->thread.wake);
		}
	}
	return begins;
}

/* ---- reports ---- */

static void inlets_describe(const struct td_inlets *inlets, const Troupe__Inlets__Status *listed,
	Troupe__Inlets__Status *out, char error[TD_SINK_ERROR_BYTES])
{
	struct td_inlet *inlet = inlets_find_running(inlets, rt_bytes_str(listed->name));
	troupe__inlets__status__init(out);
	out->name = listed->name;
	out->node = cmd_text_field(inlets->options.instance);
	out->state = cmd_text_field("starting");
	out->revision = listed->revision;
	if (inlet == NULL) {
		return;
	}
	const uint64_t now_ms = rt_clock_wall_ms(), oldest_ms = inlet->oldest_ms;
	out->done = atomic_exchange(&inlet->done, 0);
	out->rejected = atomic_exchange(&inlet->rejected, 0);
	out->refused = atomic_exchange(&inlet->refused, 0);
	out->lag_events = inlet->lag;
	out->lag_ms = oldest_ms != 0 && oldest_ms < now_ms ? now_ms - oldest_ms : 0;
	uv_mutex_lock(&inlet->thread.lock);
	out->state = cmd_text_field(inlet->state);
	out->error = memcpy(error, inlet->error, TD_SINK_ERROR_BYTES);
	uv_mutex_unlock(&inlet->thread.lock);
}

/* Returns the time until the next report. Only this thread changes what it reads without the lock. */
static uint64_t inlets_report(struct td_inlets *inlets, uint64_t idle_ms)
{
	Troupe__Inlets__Status reports[AC_INLETS_MAX], *pointers[AC_INLETS_MAX];
	char errors[AC_INLETS_MAX][TD_SINK_ERROR_BYTES];
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Listing *listing = inlets->listing;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.id = rt_bytes_str("all"),
		.name = rt_bytes_str("Report")};
	struct rt_errinfo info;
	ask.reports = pointers;
	for (size_t i = 0; listing != NULL && i < listing->n_inlets && i < AC_INLETS_MAX; i++) {
		if (inlets_can_run(inlets, listing->inlets[i])) {
			inlets_describe(inlets, listing->inlets[i], &reports[i], errors[i]);
			pointers[ask.n_reports++] = &reports[i];
		}
	}
	if (td_inlets_ask(inlets, in, &ask, &listing, &info) != RT_OK) {
		return inlets->options.secrets != NULL ? SOON_MS : REPORT_MS;
	}
	uv_mutex_lock(&inlets->thread.lock);
	troupe__inlets__listing__free_unpacked(inlets->listing, NULL);
	inlets->listing = listing;
	bool is_soon = inlets_obey(inlets);
	uv_mutex_unlock(&inlets->thread.lock);
	for (size_t i = 0; i < listing->n_inlets; i++) {
		is_soon |= listing->inlets[i]->changing;
	}
	return is_soon ? SOON_MS : listing->n_inlets > 0 ? REPORT_MS : idle_ms;
}

static void inlets_run(void *arg)
{
	struct td_inlets *inlets = arg;
	const bool can_run = inlets->options.secrets != NULL || inlets->options.attempts != NULL;
	(void)prctl(PR_SET_NAME, "inlets");
	for (uint64_t wait_ms = can_run ? 0 : RARELY_MS;
		rt_background_sleep(&inlets->thread, (int64_t)wait_ms * 1000000);) {
		wait_ms = inlets_report(inlets, can_run ? REPORT_MS : RARELY_MS);
	}
}

/* ---- for the daemon ---- */

/* Returns false, with the call failed, unless the inlet's thread has got it. */
static bool inlets_pass_request(struct td_inlets *inlets, struct ac_call *call)
{
	struct td_inlet *inlet = inlets_find_running(inlets, call->in.id);
	bool is_taken = false;
	if (inlet != NULL ? !ac_inlet_is_webhook(inlet->settings)
			  : inlets->listing != NULL && !inlets->thread.stopping) {
		ac_call_fail(
			call, TROUPE__CODE__CODE_NOT_FOUND, "there is no such inlet for webhooks");
		return false;
	}
	if (inlet != NULL) {
		uv_mutex_lock(&inlet->thread.lock);
		is_taken = inlet->received.count < TD_INLET_BATCH;
		if (is_taken) {
			ac_calls_add(&inlet->received, call);
			uv_cond_signal(&inlet->thread.wake);
		}
		uv_mutex_unlock(&inlet->thread.lock);
	}
	if (!is_taken) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, REPORT_MS,
			"this node takes no webhooks at the moment");
	}
	return is_taken;
}

void td_inlets_receive(struct td_inlets *inlets, struct ac_call *call)
{
	bool is_taken = false;
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	if (inlets == NULL || inlets->options.secrets == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"this node takes no webhooks; see --inlet-secrets");
	} else if (call->in.payload.size > AC_INLET_MESSAGE_BYTES) {
		ac_call_fail(call, TROUPE__CODE__CODE_TOO_LARGE,
			"a webhook may have 240 KiB, with its headers");
	} else {
		uv_mutex_lock(&inlets->thread.lock);
		is_taken = inlets_pass_request(inlets, call);
		uv_mutex_unlock(&inlets->thread.lock);
	}
	if (!is_taken) {
		call->done(call);
	}
}

void td_inlets_status(struct td_inlets *inlets, struct pr_buffer *fields)
{
	if (inlets == NULL) {
		return;
	}
	uv_mutex_lock(&inlets->thread.lock);
	const size_t count = inlets->listing != NULL ? inlets->listing->n_inlets : 0;
	if (count > 0) {
		pr_json_raw(fields, PR_FIELD(inlets), "[");
	}
	for (size_t i = 0; i < count; i++) {
		const Troupe__Inlets__Status *one = inlets->listing->inlets[i];
		pr_buffer_str(fields, "{");
		pr_json_text(fields, PR_FIELD(name), one->name);
		pr_json_text(fields, PR_FIELD(kind), "inlet");
		pr_json_text(fields, PR_FIELD(state), one->state);
		pr_json_uint(fields, PR_FIELD(stateMs), one->state_ms);
		pr_json_text(fields, PR_FIELD(instance), one->node);
		pr_json_text(fields, PR_FIELD(error), one->error);
		pr_json_uint(fields, PR_FIELD(done), one->done);
		pr_json_uint(fields, PR_FIELD(rejected), one->rejected);
		pr_json_uint(fields, PR_FIELD(refused), one->refused);
		pr_json_uint(fields, PR_FIELD(lagEvents), one->lag_events);
		pr_json_uint(fields, PR_FIELD(lagMs), one->lag_ms);
		pr_json_uint(fields, PR_FIELD(parked), one->parked);
		pr_buffer_str(fields, i + 1 < count ? "}," : "}],");
	}
	uv_mutex_unlock(&inlets->thread.lock);
}

rt_err td_inlets_new(
	const struct td_inlets_options *options, struct td_inlets **out, struct rt_errinfo *info)
{
	struct td_inlet_secrets none;
	RT_TRY(options->secrets != NULL
			? td_inlet_secrets_read(options->secrets, NULL, NULL, &none, info)
			: RT_OK);
	*out = RT_MUST(calloc(1, sizeof(**out)));
	(*out)->options = *options;
	rt_background_init(&(*out)->thread);
	RT_ASSERT(uv_rwlock_init(&(*out)->gate) == 0);
	return RT_OK;
}

rt_err td_inlets_start(struct td_inlets *inlets, uint32_t shard_count, struct rt_errinfo *info)
{
	if (inlets != NULL) {
		inlets->shard_count = shard_count;
	}
	return inlets == NULL || rt_background_start(&inlets->thread, inlets_run, inlets)
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOMEM, "cannot start the thread of the inlets");
}

void td_inlets_stop(struct td_inlets *inlets)
{
	struct td_inlet *inlet;
	if (inlets == NULL) {
		return;
	}
	rt_background_interrupt(&inlets->thread);
	uv_rwlock_wrlock(&inlets->gate);
	uv_rwlock_wrunlock(&inlets->gate);
	uv_mutex_lock(&inlets->thread.lock);
	LIST_FOREACH (inlet, &inlets->running, in_running) {
		rt_background_interrupt(&inlet->thread);
	}
	uv_mutex_unlock(&inlets->thread.lock);
}

void td_inlets_join(struct td_inlets *inlets)
{
	if (inlets == NULL) {
		return;
	}
	rt_background_stop(&inlets->thread);
	uv_mutex_lock(&inlets->thread.lock);
	struct td_inlet *inlet = LIST_FIRST(&inlets->running);
	LIST_INIT(&inlets->running);
	uv_mutex_unlock(&inlets->thread.lock);
	for (struct td_inlet *next; inlet != NULL; inlet = next) {
		next = LIST_NEXT(inlet, in_running);
		inlets_end_thread(inlet);
	}
}

void td_inlets_free(struct td_inlets *inlets)
{
	if (inlets != NULL) {
		troupe__inlets__listing__free_unpacked(inlets->listing, NULL);
		rt_background_done(&inlets->thread);
		uv_rwlock_destroy(&inlets->gate);
		free(inlets);
	}
}
