/* front_calls.c - the calls for a process manager that the consumer service forwards to the run
 * engines (actors/consumer/runs/), or responds to from their checkpoints. */
#include <stdio.h>

#include "actors/consumer/front.h"
#include "actors/entity/entity.h"
#include "actors/entity/reply.h"

/* longest time that one Wait call stays pending at a run engine; well below the request timeout */
#define WAIT_CALL_MS 5000u
#define RETRY_MS     50u
#define EXPLAIN_MS   500u  /* extra time that a timed-out Wait allows for learning the reason */
#define COMPLETE_MS  4000u /* how long a call waits for an unreachable shard */

static void calls_ask_engine(struct ac_consumer_waiter *waiter, struct pr_call in, uint32_t shard,
	Troupe__Runs__Ask *ask, ac_request_done *done)
{
	ask->process = waiter->name;
	in.payload = pr_pack(&ask->base);
	in.by = waiter->call->in.by;
	ac_engine_call(&waiter->host->port, &waiter->request, shard, in, done, waiter);
	rt_bytes_free(in.payload);
}

void ac_front_pass_on(struct ac_consumer_waiter *waiter, const char *verb,
	struct pr_shard_offset place, const char *after, ac_request_done *done)
{
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND, .name = rt_bytes_str(verb)};
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	ask.offset = place.offset;
	ask.after = (char *)(uintptr_t)after;
	calls_ask_engine(waiter, in, place.shard, &ask, done);
}

/* Returns true once all shards have reported the process manager's progress. If a shard is still
 * failing after COMPLETE_MS, fails the call and sets waiter->finished. */
static bool calls_survey_all(struct ac_consumer_waiter *waiter, struct ac_survey *survey)
{
	if (!survey->stored_only && ac_survey_is_complete(survey, ac_front_serial(waiter))) {
		return true;
	}
	if (ac_consumers_now_ms(waiter->host) - waiter->began_ms < COMPLETE_MS) {
		return false;
	}
	for (uint32_t i = 0; !waiter->finished && i < survey->shard_count; i++) {
		waiter->finished = survey->shards[i].failing_ms != 0 &&
				   ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_UNAVAILABLE,
					   "cannot ask shard %u for the progress of %s: %s", i,
					   survey->name, survey->error);
	}
	return false;
}

bool ac_front_survey_name(struct ac_consumer_waiter *waiter, const char *name)
{
	if (waiter->survey == NULL) {
		waiter->survey = ac_survey_new(waiter->host, NULL, name);
	}
	return calls_survey_all(waiter, waiter->survey);
}

/* ---- Wait ---- */

static void wait_drop_first(struct ac_consumer_waiter *waiter)
{
	waiter->places->at[0] = waiter->places->at[--waiter->places->count];
	free(waiter->why);
	waiter->why = NULL;
}

static void wait_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	if (call->out.code == TROUPE__CODE__CODE_OK) {
		wait_drop_first(waiter);
	} else {
		ac_consumers_keep_text(&waiter->why, call->out.error);
		waiter->again_ms = ac_consumers_now_ms(waiter->host) + RETRY_MS;
	}
	ac_consumers_wake(waiter->host);
}

/* Fails a Wait call with TIMEOUT. The error names the first awaited offset, and gives the run
 * engine's reason why the process manager has not finished its event. */
static bool wait_fail(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer)
{
	struct pr_shard_offset place = waiter->places->at[0];
	char copy[AC_FRONT_TEXT];
	const char *why = consumer != NULL && consumer->entry->copy_of[0] != '\0'
				  ? ac_front_explain_copy(consumer, copy)
			  : waiter->why != NULL ? waiter->why
						: "its shard has not responded";
	bool hides = rt_bytes_is(waiter->call->in.position, AC_CONSUMERS_NO_DETAILS);
	char state[64] = "";
	if (consumer != NULL) {
		ac_consumer_update_state(consumer);
		(void)snprintf(state, sizeof(state), " (%s)", consumer->state);
	}
	return ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_TIMEOUT,
		"process manager %s%s has not finished with %u:%llu%s%s", waiter->name, state,
		place.shard, (unsigned long long)place.offset, hides ? "; " : ", ",
		hides ? "troupe process list says why" : why);
}

bool ac_front_wait(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer, bool before)
{
	const struct pr_shard_offset *place = &waiter->places->at[0];
	uint64_t now = ac_consumers_now_ms(waiter->host);
	while (consumer != NULL && waiter->places->count > 0 &&
		place->offset <= ac_survey_stored(consumer->front->survey, place->shard)) {
		ac_request_cancel(&waiter->request);
		wait_drop_first(waiter);
	}
	if (waiter->places->count == 0) {
		return true;
	}
	if (now >= waiter->deadline_ms || now >= waiter->until_ms + EXPLAIN_MS) {
		return wait_fail(waiter, consumer);
	}
	if (waiter->request != NULL) {
		return false;
	}
	if (now >= waiter->until_ms && waiter->why != NULL) {
		return (consumer == NULL || ac_survey_is_current(ac_front_survey(consumer),
						    ac_front_serial(waiter))) &&
		       wait_fail(waiter, consumer);
	}
	if (now >= waiter->again_ms) {
		const struct pr_call in = {
			.kind = TROUPE__KIND__KIND_QUERY, .name = rt_bytes_str("Wait")};
		uint64_t left_ms = waiter->until_ms > now ? waiter->until_ms - now : 1;
		Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
		ask.offset = place->offset;
		ask.before = before;
		ask.wait_ms = left_ms < WAIT_CALL_MS ? (uint32_t)left_ms : WAIT_CALL_MS;
		calls_ask_engine(waiter, in, place->shard, &ask, wait_answered);
	}
	return false;
}

/* ---- Remove ---- */

static void removal_saved(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	waiter->finished = call->out.code != TROUPE__CODE__CODE_OK &&
			   ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_UNAVAILABLE,
				   "cannot save the progress of %s: %.*s", waiter->name,
				   RT_BYTES_ARG(call->out.error));
	ac_consumers_wake(waiter->host);
}

/* Before a process manager is removed, saves the shards' progress in the entity process/NAME,
 * because the shards are not queried for a name that is not registered. The saved offsets must not
 * pass a halted run, which would then count as finished. */
bool ac_front_prepare_removal(struct ac_consumer_waiter *waiter, struct ac_consumer *consumer)
{
	if (waiter->probe) {
		return waiter->request == NULL;
	}
	if (!calls_survey_all(waiter, ac_front_survey(consumer))) {
		return waiter->finished;
	}
	const struct ac_survey *survey = consumer->front->survey;
	const Troupe__Runs__WorkerStatus *worker = ac_survey_any_worker(survey);
	if (worker != NULL) {
		waiter->finished = ac_consumers_fail(waiter->call, TROUPE__CODE__CODE_REFUSED,
			AC_CONSUMER_IN_USE, waiter->name, worker->name);
		return true;
	}
	for (uint32_t i = 0; i < survey->shard_count; i++) {
		const struct ac_survey_source *shard = &survey->shards[i];
		consumer->shards[i].origin =
			shard->reached < shard->checkpoint ? shard->reached : shard->checkpoint;
	}
	waiter->probe = true;
	ac_front_save_origin(consumer, &waiter->request, removal_saved, waiter);
	return false;
}

/* ---- calls to process/NAME ---- */

/* Returns true if the Skip or Offsets call needs the checkpoints that the shards keep. Returns
 * false if the entity process/NAME can respond alone: the call sets `stored` to ask only for that
 * entity's data, or its payload is malformed. */
static bool progress_needs_checkpoints(const struct pr_call *in, bool is_skip)
{
	struct ac_call copy = {.in = *in};
	void *message = ac_payload_unpack(&copy, is_skip ? &troupe__process__skip__descriptor
							 : &troupe__process__offsets__descriptor);
	const bool needs =
		message != NULL && !(is_skip ? ((const Troupe__Process__Skip *)message)->stored
					     : ((const Troupe__Process__Offsets *)message)->stored);
	protobuf_c_message_free_unpacked(message, NULL);
	ac_call_clear(&copy);
	return needs;
}

void ac_consumers_redirect_progress(const struct ac_registry *registry, struct pr_call *in)
{
	if (in->stale || !ac_feature_is_on(registry, AC_FEATURE_RUNS)) {
		return;
	}
	const bool is_skip =
		in->kind == TROUPE__KIND__KIND_COMMAND && rt_bytes_is(in->name, "Skip");
	const bool is_offsets =
		in->kind == TROUPE__KIND__KIND_QUERY && rt_bytes_is(in->name, "Offsets");
	if (is_skip || is_offsets ? progress_needs_checkpoints(in, is_skip)
				  : in->kind == TROUPE__KIND__KIND_STATE &&
					    in->name.size + in->payload.size == 0) {
		in->type = rt_bytes_str(AC_CONSUMERS_TYPE);
		in->name = is_skip ? rt_bytes_str(AC_CONSUMERS_STORE_SKIP) : in->name;
	}
}

/* Returns the survey, which gathers the run engines' statuses, of the process manager that the call
 * names. Returns NULL if no run engine drives that process manager. */
static struct ac_survey *progress_survey(struct ac_consumer_waiter *waiter)
{
	struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	if (waiter->survey == NULL && ac_front_is_module(waiter)) {
		waiter->survey = ac_survey_new(waiter->host, NULL, waiter->name);
	}
	return waiter->survey == NULL && consumer != NULL ? ac_front_survey(consumer)
							  : waiter->survey;
}

/* Called when the entity process/NAME has responded to the command that stores a skip. Passes that
 * response, including its shard and offset, on to the caller of Skip. */
static void skip_stored(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	struct pr_answer *out = &waiter->call->out;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		(void)ac_consumers_fail(
			waiter->call, call->out.code, "%.*s", RT_BYTES_ARG(call->out.error));
	}
	out->shard = call->out.shard;
	out->offset = call->out.offset;
	out->seq = call->out.seq;
	out->events = call->out.events;
	out->repeated = call->out.repeated;
	ac_answer(waiter->host->options.shard->host, waiter->call);
	waiter->call = NULL;
	waiter->finished = true;
	ac_consumers_wake(waiter->host);
}

static void skip_store(struct ac_consumer_waiter *waiter)
{
	Troupe__Process__Skip *skip = waiter->message;
	struct pr_call in = waiter->call->in;
	skip->stored = true;
	in.type = rt_bytes_str(AC_PROGRESS_TYPE);
	in.name = rt_bytes_str("Skip");
	in.payload = pr_pack(&skip->base);
	in.json = false;
	in.after = 0;
	ac_request_send(&waiter->host->port, &waiter->request, &in, skip_stored, waiter);
	rt_bytes_free(in.payload);
}

static void skip_reached(void *waiter, const struct ac_call *call)
{
	/* Store the skip even if advancing the offset failed: skipping a finished event does no
	 * harm. */
	(void)call;
	skip_store(waiter);
}

/* Forwards an operator's Skip to the entity process/NAME, which stores the process manager's
 * progress. If the event is already finished, first advances the stored offset to that event. The
 * entity then refuses the Skip, unless the command id shows it to be a retry. */
bool ac_front_store_skip(struct ac_consumer_waiter *waiter)
{
	Troupe__Process__Skip *skip = waiter->message;
	struct ac_survey *survey = progress_survey(waiter);
	if (waiter->stage > 0 ||
		(survey != NULL && !ac_survey_is_current(survey, ac_front_serial(waiter)))) {
		return false;
	}
	waiter->stage = 1;
	if (survey == NULL || skip->shard >= survey->shard_count ||
		skip->offset > survey->shards[skip->shard].reached ||
		skip->offset > survey->shards[skip->shard].checkpoint) {
		skip_store(waiter);
		return false;
	}
	Troupe__Process__Reach reach = TROUPE__PROCESS__REACH__INIT;
	reach.n_shards = reach.n_offsets = 1;
	reach.shards = &skip->shard;
	reach.offsets = &skip->offset;
	ac_request_progress(&waiter->host->port, &waiter->request, waiter->name, &reach.base,
		skip_reached, waiter);
	return false;
}

/* Raises each offset in `progress` to the checkpoint that its shard has reported. Then removes the
 * entries of progress->skipped that are at or before the new offsets. */
static void offsets_merge(Troupe__Process__Progress *progress, const struct ac_survey *survey)
{
	size_t kept = 0;
	for (size_t i = survey->shard_count; i-- > 0;) {
		uint64_t checkpoint = survey->shards[i].checkpoint;
		if (checkpoint != 0 && i >= progress->n_offsets) {
			progress->offsets =
				RT_MUST(realloc(progress->offsets, (i + 1) * sizeof(uint64_t)));
			while (progress->n_offsets <= i) {
				progress->offsets[progress->n_offsets++] = 0;
			}
		}
		if (checkpoint != 0 && checkpoint > progress->offsets[i]) {
			progress->offsets[i] = checkpoint;
		}
	}
	for (size_t i = 0; i < progress->n_skipped; i++) {
		Troupe__Process__Skipped *skip = progress->skipped[i];
		if (skip->shard < progress->n_offsets &&
			skip->offset <= progress->offsets[skip->shard]) {
			troupe__process__skipped__free_unpacked(skip, NULL);
		} else {
			progress->skipped[kept++] = skip;
		}
	}
	progress->n_skipped = kept;
}

/* Responds with the process manager's progress, and the sequence number of the entity process/NAME.
 * A worker sends that number as the expected version of its next Reach, the command that advances
 * the checkpoint. */
static void offsets_reply(
	struct ac_call *call, const Troupe__Process__Progress *progress, uint64_t seq)
{
	if (call->in.kind == TROUPE__KIND__KIND_STATE) {
		struct pr_buffer text = {0};
		pr_json_print_message(&progress->base, &text);
		ac_stream_show_state(call, seq, rt_bytes_of(text.data, text.size));
		pr_buffer_clear(&text);
	} else {
		ac_reply_message(call, &progress->base);
	}
	call->out.seq = seq;
}

static void offsets_read(void *owner, const struct ac_call *call)
{
	struct ac_consumer_waiter *waiter = owner;
	const struct ac_consumer *consumer = ac_consumers_find_process(waiter->host, waiter->name);
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	if (progress != NULL && waiter->survey != NULL) {
		offsets_merge(progress, waiter->survey);
	} else if (progress != NULL && consumer != NULL) {
		offsets_merge(progress, consumer->front->survey);
	}
	if (progress != NULL &&
		(call->out.code == TROUPE__CODE__CODE_OK || progress->n_offsets > 0)) {
		offsets_reply(waiter->call, progress, call->out.seq);
	} else {
		(void)ac_consumers_fail(
			waiter->call, call->out.code, "%.*s", RT_BYTES_ARG(call->out.error));
	}
	troupe__process__progress__free_unpacked(progress, NULL);
	waiter->finished = true;
	ac_consumers_wake(waiter->host);
}

bool ac_front_offsets(struct ac_consumer_waiter *waiter)
{
	struct ac_survey *survey = progress_survey(waiter);
	if (waiter->request == NULL && (survey == NULL || calls_survey_all(waiter, survey))) {
		ac_request_stored_progress(
			&waiter->host->port, &waiter->request, waiter->name, offsets_read, waiter);
	}
	return waiter->finished;
}
