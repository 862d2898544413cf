/* consumers.c - the life cycle of the consumer service, the dispatch of its calls, and the loop
 * that runs the consumers. */
#include <stdarg.h>
#include <stdio.h>

#include "actors/call/operations.h"
#include "actors/catalog/features.h"
#include "actors/consumer/survey.h"
#include "actors/entity/reply.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define TICK_MS      50u
#define WAITERS_MAX  8192u
#define CALL_MS      10000u /* timeout of a call that has no deadline */
#define RETRY_MS     50u
#define REQUEST_MS   10000u /* timeout of the service's own calls */
#define TEXT_MAX     1000u
#define UNCLAIMED_MS 60000u /* a consumer whose first Join never completed is freed after this */

struct ac_consumer_verb {
	const ProtobufCMessageDescriptor *payload;
	bool (*handle)(struct ac_consumer_waiter *waiter);
};

static const struct ac_consumer_verb verbs[AC_OPERATIONS] = {
	[AC_OP_CONSUMERS_STEP] = {&troupe__consumers__step__descriptor, ac_consumer_step},
	[AC_OP_CONSUMERS_POLL] = {&troupe__consumers__poll__descriptor, ac_consumer_poll},
	[AC_OP_CONSUMERS_REPORT] = {&troupe__consumers__report__descriptor, ac_consumer_report},
	[AC_OP_CONSUMERS_RECORD] = {&troupe__consumers__record__descriptor, ac_consumer_record},
	[AC_OP_CONSUMERS_WAIT] = {&troupe__consumers__wait__descriptor, ac_consumer_wait},
	[AC_OP_CONSUMERS_JOIN] = {&troupe__consumers__join__descriptor, ac_consumer_join},
	[AC_OP_CONSUMERS_LIST] = {&troupe__consumers__ask__descriptor, ac_consumer_list},
	[AC_OP_CONSUMERS_PAUSE] = {&troupe__consumers__ask__descriptor, ac_consumer_pause},
	[AC_OP_CONSUMERS_RESUME] = {&troupe__consumers__ask__descriptor, ac_consumer_resume},
	[AC_OP_CONSUMERS_SKIP] = {&troupe__consumers__ask__descriptor, ac_consumer_skip},
	[AC_OP_CONSUMERS_CONTINUE] = {&troupe__consumers__ask__descriptor, ac_consumer_continue},
	[AC_OP_CONSUMERS_REMOVE] = {&troupe__consumers__ask__descriptor, ac_consumer_remove},
	[AC_OP_CONSUMERS_START] = {&troupe__consumers__ask__descriptor, ac_front_start},
	[AC_OP_CONSUMERS_OFFSETS] = {&troupe__process__offsets__descriptor, ac_front_offsets},
	[AC_OP_CONSUMERS_STATE] = {&troupe__read_state__descriptor, ac_front_offsets},
	[AC_OP_CONSUMERS_STORE_SKIP] = {&troupe__process__skip__descriptor, ac_front_store_skip},
	[AC_OP_CONSUMERS_ADD] = {&troupe__consumers__ask__descriptor, ac_outlet_add},
	[AC_OP_CONSUMERS_ORDER] = {&troupe__consumers__ask__descriptor, ac_consumer_action}};

/* ---- responses and error texts ---- */

void ac_consumers_answer(struct ac_consumers *host, struct ac_call *call)
{
	if (ac_consumers_is_home(host)) {
		call->out.shard = host->options.shard->index;
	}
	ac_answer(host->options.shard->host, call);
}

void ac_consumers_keep_text(char **text, struct rt_bytes value)
{
	struct rt_bytes kept = rt_text_truncate(value, TEXT_MAX);
	char *copy = RT_MUST(strndup(rt_bytes_chars(kept), kept.size));
	free(*text);
	*text = copy;
}

void ac_consumers_set_field(char **field, struct rt_bytes value)
{
	char *copy = RT_MUST(strndup(rt_bytes_chars(value), value.size));
	if (*field != protobuf_c_empty_string) {
		free(*field);
	}
	*field = copy;
}

bool ac_consumers_fail(struct ac_call *call, uint32_t code, const char *format, ...)
{
	char text[2 * TEXT_MAX];
	va_list args;
	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	text[rt_text_truncate(rt_bytes_str(text), TEXT_MAX).size] = '\0';
	ac_call_refuse(call, code, text, (struct rt_bytes){0});
	bool passes = code == TROUPE__CODE__CODE_UNAVAILABLE || code == TROUPE__CODE__CODE_BUSY;
	call->out.retry_after_ms = passes ? RETRY_MS : 0;
	return true;
}

/* ---- consumers ---- */

struct ac_consumer *ac_consumer_new(
	struct ac_consumers *host, Troupe__Consumer__Registration *entry)
{
	struct ac_consumer *consumer = RT_MUST(calloc(1, sizeof(*consumer)));
	consumer->host = host;
	consumer->entry = entry;
	consumer->kind = &ac_consumer_projection;
	consumer->shards = RT_MUST(calloc(host->options.shard_count, sizeof(*consumer->shards)));
	for (uint32_t i = 0; i < host->options.shard_count; i++) {
		TAILQ_INIT(&consumer->shards[i].queue);
	}
	TAILQ_INIT(&consumer->sessions);
	TAILQ_INSERT_TAIL(&host->consumers, consumer, in_host);
	if (!entry->projection) {
		ac_front_init(consumer);
	}
	ac_consumer_wake(consumer);
	return consumer;
}

void ac_consumer_free(struct ac_consumer *consumer)
{
	while (!TAILQ_EMPTY(&consumer->sessions)) {
		ac_consumer_session_end(TAILQ_FIRST(&consumer->sessions), NULL);
	}
	ac_stream_close(consumer);
	ac_start_free(&consumer->start);
	ac_start_free(&consumer->projection.end);
	ac_front_done(consumer);
	TAILQ_REMOVE(&consumer->host->consumers, consumer, in_host);
	troupe__consumer__registration__free_unpacked(consumer->entry, NULL);
	troupe__consumers__outlet__free_unpacked(consumer->subscription.outlet, NULL);
	free(consumer->subscription.saved);
	free(consumer->subscription.written);
	free(consumer->stream.gone);
	free(consumer->error);
	free(consumer->shards);
	free(consumer);
}

struct ac_consumer *ac_consumers_find_process(struct ac_consumers *host, const char *name)
{
	struct ac_consumer *consumer;
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (!consumer->entry->projection && ac_consumer_is_listed(consumer) &&
			strcmp(consumer->entry->name, name) == 0) {
			break;
		}
	}
	return consumer;
}

/* ---- calls ---- */

/* Returns the consumer's home shard, whose leader serves that consumer. The name is hashed like the
 * id of an entity, so that clients that send calls directly to shard leaders pick the same
 * shard. */
uint32_t ac_consumers_home_of(struct rt_bytes name, uint32_t shard_count)
{
	const struct ac_call call = {.in = {.type = rt_bytes_str(AC_CONSUMERS_TYPE), .id = name}};
	uint8_t at[PS_PID_MAX];
	const struct rt_bytes pid = ac_call_pid(&call, at);
	return (uint32_t)(rt_hash(pid.data, pid.size) % shard_count);
}

void ac_consumers_address(
	const struct ac_registry *registry, uint32_t shard_count, struct ac_call *call)
{
	struct pr_call *in = &call->in;
	const bool lists_all =
		call->operation == AC_OP_CONSUMERS_LIST && rt_bytes_is(in->id, AC_CONSUMERS_ALL);
	if (in->after < AC_CONSUMERS_GROUP_0 && !lists_all &&
		ac_feature_is_on(registry, AC_FEATURE_RUNS)) {
		in->after = AC_CONSUMERS_GROUP_0 + ac_consumers_home_of(in->id, shard_count);
	}
}

static void waiter_finish(struct ac_consumer_waiter *waiter)
{
	if (waiter->session != NULL) {
		waiter->session->action = NULL;
	}
	ac_request_cancel(&waiter->request);
	if (waiter->call != NULL) {
		ac_consumers_answer(waiter->host, waiter->call);
	}
	protobuf_c_message_free_unpacked(waiter->message, NULL);
	free(waiter->places);
	free(waiter->starts);
	free(waiter->why);
	ac_survey_free(&waiter->survey);
	free(waiter);
}

/* Fails a waiting call. A command that has begun gets UNKNOWN, since it may still take effect. */
static void waiter_give_up(struct ac_consumer_waiter *waiter, const char *why)
{
	bool begun = !ac_call_has(waiter->call, AC_OP_IS_READ) && waiter->stage > 0;
	(void)ac_consumers_fail(waiter->call,
		begun ? TROUPE__CODE__CODE_UNKNOWN : TROUPE__CODE__CODE_UNAVAILABLE,
		"%.*s of %s: %s", RT_BYTES_ARG(waiter->call->in.name), waiter->name, why);
}

static void waiter_unlink(struct ac_consumer_waiter *waiter)
{
	TAILQ_REMOVE(&waiter->host->waiters, waiter, in_host);
	waiter->host->options.load->waiters--;
}

void ac_consumers_give_up(struct ac_consumers *host)
{
	struct ac_consumer_waiter *waiter, *next;
	TAILQ_FOREACH_SAFE (waiter, &host->waiters, in_host, next) {
		if (!waiter->finished) {
			waiter_give_up(waiter, "this node no longer runs the service that delivers "
					       "events to workers");
		}
		waiter_unlink(waiter);
		waiter_finish(waiter);
	}
}

/* Runs the call's handler, and returns false if the call must keep waiting. A call that may change
 * the registry of consumers first waits until the registry has been read again, including the
 * consumers that other shards serve. */
static bool waiter_try(struct ac_consumer_waiter *waiter)
{
	const struct ac_consumer_verb *verb = waiter->verb;
	const bool fresh = (ac_operations[verb - verbs].flags & AC_OP_IS_READ) == 0 ||
			   verb->handle == ac_consumer_join;
	if (waiter->finished || (ac_claims_are_current(waiter, fresh) && verb->handle(waiter))) {
		return true;
	}
	if (verb->handle == ac_consumer_report) {
		ac_handover_relay(waiter);
	}
	if (ac_consumers_now_ms(waiter->host) < waiter->deadline_ms) {
		return false;
	}
	waiter_give_up(waiter, waiter->verb->handle == ac_consumer_action
				       ? "no worker responded in time"
				       : "the cluster did not respond in time");
	return true;
}

void ac_consumers_call(struct ac_consumers *host, struct ac_call *call)
{
	if (!host->leading || !ac_handover_admits(host, call)) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s",
			host->leading ? "the consumers are moving to their home shards; retry"
				      : "the node is shutting down");
		ac_consumers_answer(host, call);
		return;
	}
	const struct ac_consumer_verb *verb = &verbs[call->operation];
	void *message = ac_payload_unpack(call, verb->payload);
	if (message == NULL) {
		ac_consumers_answer(host, call);
		return;
	}
	uint64_t now = ac_consumers_now_ms(host);
	struct ac_consumer_waiter *waiter = RT_MUST(malloc(sizeof(*waiter)));
	*waiter = (struct ac_consumer_waiter){.call = call,
		.verb = verb,
		.message = message,
		.host = host,
		.number = ++host->calls,
		.began_ms = now,
		.deadline_ms = call->deadline_ms != 0 ? call->deadline_ms : now + CALL_MS};
	RT_ASSERT(call->in.id.size <= PR_ID_MAX);
	memcpy(waiter->name, call->in.id.data, call->in.id.size);
	if (waiter_try(waiter)) {
		waiter_finish(waiter);
	} else if (host->options.load->waiters >= WAITERS_MAX && verb->handle == ac_consumer_wait) {
		(void)ac_consumers_fail(call, TROUPE__CODE__CODE_BUSY,
			"%u calls are already waiting for process managers", WAITERS_MAX);
		waiter_finish(waiter);
	} else {
		TAILQ_INSERT_TAIL(&host->waiters, waiter, in_host);
		host->options.load->waiters++;
		ac_consumers_wake(host);
	}
}

/* ---- the loop ---- */

static void consumers_run_one(struct ac_consumer *consumer)
{
	consumer->awake = false;
	if (consumer->removed) {
		return;
	}
	ac_consumer_assign(consumer);
	consumer->kind->run(consumer);
	ac_consumer_serve(consumer);
	ac_stream_run(consumer);
}

static void consumers_loop(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_consumers *host = RT_CONTAINER(post, struct ac_consumers, post);
	struct ac_consumer *consumer;
	host->posted = false;
	if (!host->leading) {
		return;
	}
	if (ac_handover_has_begun(host)) {
		ac_handover_run(host);
	} else {
		TAILQ_FOREACH (consumer, &host->consumers, in_host) {
			if (consumer->awake) {
				consumers_run_one(consumer);
			}
		}
	}
	struct ac_consumer_waiter *waiter, *next;
	TAILQ_FOREACH_SAFE (waiter, &host->waiters, in_host, next) {
		if (waiter_try(waiter)) {
			waiter_unlink(waiter);
			waiter_finish(waiter);
		}
	}
	ac_claims_run(host);
	if (!host->ticking && !(TAILQ_EMPTY(&host->consumers) && TAILQ_EMPTY(&host->waiters))) {
		host->ticking = true;
		rt_timer_start(thread, &host->timer, TICK_MS);
	}
}

void ac_consumers_wake(struct ac_consumers *host)
{
	if (!host->posted && host->leading) {
		host->posted = true;
		host->post = (struct rt_post){.run = consumers_loop};
		rt_thread_post(host->options.thread, &host->post);
	}
}

void ac_consumer_wake(struct ac_consumer *consumer)
{
	consumer->awake = true;
	ac_consumers_wake(consumer->host);
}

static void consumers_tick(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_consumers *host = RT_CONTAINER(timer, struct ac_consumers, timer);
	uint64_t now = rt_thread_now_ms(thread);
	host->ticking = false;
	struct ac_consumer *consumer, *next;
	TAILQ_FOREACH_SAFE (consumer, &host->consumers, in_host, next) {
		if (consumer->entry->n_releases == 0 && now > consumer->heard_ms + UNCLAIMED_MS) {
			ac_consumer_free(consumer);
			continue;
		}
		ac_claims_forget_replaced(consumer);
		ac_consumer_update_state(consumer);
		consumer->awake = true;
	}
	ac_consumers_wake(host);
}

/* ---- life cycle ---- */

struct ac_consumers *ac_consumers_new(const struct ac_consumers_options *options)
{
	struct ac_consumers *host = RT_MUST(calloc(1, sizeof(*host)));
	host->options = *options;
	host->port = (struct ac_request_port){
		options->thread, options->submit, options->arg, REQUEST_MS, false};
	rt_random_seed(&host->random, options->seed);
	rt_timer_init(&host->timer, consumers_tick);
	TAILQ_INIT(&host->consumers);
	TAILQ_INIT(&host->waiters);
	return host;
}

void ac_consumers_free(struct ac_consumers *host)
{
	RT_ASSERT(host == NULL || !host->leading);
	if (host != NULL) {
		host->rows.busy = false; /* The threads have ended, so no read is in flight. */
		ac_position_rows_unload(host);
	}
	free(host);
}

void ac_consumers_lead(struct ac_consumers *host)
{
	host->leading = true;
	host->led_ms = ac_consumers_now_ms(host);
}

void ac_consumers_save_positions(struct ac_consumers *host)
{
	struct ac_consumer *consumer;
	TAILQ_FOREACH (consumer, &host->consumers, in_host) {
		if (ac_consumers_is_home(host)) {
			ac_subscription_run(consumer, true);
		}
	}
}

void ac_consumers_leave(struct ac_consumers *host)
{
	host->leading = false;
	ac_consumers_give_up(host);
	ac_list_jobs_end(host);
	struct ac_consumer *consumer, *next;
	TAILQ_FOREACH_SAFE (consumer, &host->consumers, in_host, next) {
		ac_consumer_free(consumer);
	}
	ac_claims_unload(host);
	ac_position_rows_unload(host);
	ac_request_cancel(&host->catalog.request);
	host->handover_ms = 0;
	if (host->ticking) {
		host->ticking = false;
		rt_timer_stop(host->options.thread, &host->timer);
	}
}
