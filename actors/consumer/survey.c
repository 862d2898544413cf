/* survey.c - queries the run engines and the entity process/NAME about one process manager. */
#include "actors/consumer/survey.h"

#include <stdio.h>

#include "actors/catalog/features.h"
#include "actors/system/run_rows.h"
#include "proto/validate.h"

/* timeout of a query to one shard's engine; a shard without a leader then counts as failing */
#define ASK_MS   1000u
#define RETRY_MS 100u

void ac_engine_call(const struct ac_request_port *port, struct ac_request **slot, uint32_t shard,
	struct pr_call in, ac_request_done *done, void *owner)
{
	char id[12];
	(void)snprintf(id, sizeof(id), "%u", shard);
	in.type = rt_bytes_str(AC_RUNS_TYPE);
	in.id = rt_bytes_str(id);
	in.trace.maker = PR_TRACE_NODE;
	ac_request_send(port, slot, &in, done, owner);
}

struct ac_survey *ac_survey_new(
	struct ac_consumers *host, struct ac_consumer *owner, const char *name)
{
	uint32_t count = host->options.shard_count;
	struct ac_survey *survey =
		RT_MUST(calloc(1, sizeof(*survey) + count * sizeof(*survey->shards)));
	survey->host = host;
	survey->owner = owner;
	survey->shard_count = count;
	survey->stored.survey = survey;
	(void)snprintf(survey->name, sizeof(survey->name), "%s", name);
	for (uint32_t i = 0; i < count; i++) {
		survey->shards[i] = (struct ac_survey_source){.survey = survey, .via = i};
	}
	return survey;
}

static void survey_drop_status(struct ac_survey_source *source)
{
	troupe__runs__status__free_unpacked(source->status, NULL);
	source->status = NULL;
}

void ac_survey_free(struct ac_survey **survey)
{
	if (*survey == NULL) {
		return;
	}
	for (uint32_t i = 0; i < (*survey)->shard_count; i++) {
		ac_request_cancel(&(*survey)->shards[i].request);
		survey_drop_status(&(*survey)->shards[i]);
	}
	ac_request_cancel(&(*survey)->stored.request);
	troupe__process__progress__free_unpacked((*survey)->progress, NULL);
	free((*survey)->error);
	free(*survey);
	*survey = NULL;
}

/* ---- responses ---- */

static void survey_wake_owner(const struct ac_survey *survey)
{
	if (survey->owner != NULL) {
		ac_consumer_wake(survey->owner);
	} else {
		ac_consumers_wake(survey->host);
	}
}

static void survey_fail(struct ac_survey_source *source)
{
	uint64_t now = ac_consumers_now_ms(source->survey->host);
	source->failing_ms = source->failing_ms != 0 ? source->failing_ms : now;
	source->retry_ms = now + RETRY_MS;
}

static void survey_take_progress(void *owner, const struct ac_call *call)
{
	struct ac_survey *survey = owner;
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	survey_wake_owner(survey);
	if (progress == NULL) {
		survey_fail(&survey->stored);
		return;
	}
	troupe__process__progress__free_unpacked(survey->progress, NULL);
	survey->progress = progress;
	survey->seq = call->out.code == TROUPE__CODE__CODE_OK ? call->out.seq : 0;
	survey->stored.heard = survey->stored.asked;
	survey->stored.failing_ms = 0;
}

static void survey_cover(struct ac_survey_source *asked, const Troupe__Runs__ShardStatus *status)
{
	struct ac_survey *survey = asked->survey;
	struct ac_survey_source *shard = &survey->shards[status->shard];
	if (shard->asked <= asked->asked) {
		ac_request_cancel(&shard->request);
	}
	survey_drop_status(shard);
	shard->via = (uint32_t)(asked - survey->shards);
	shard->heard = asked->asked;
	shard->failing_ms = 0;
	shard->reached = status->reached;
	shard->checkpoint = status->checkpoint;
	shard->handled = status->handled;
	shard->needs_start = status->needs_start;
}

static void survey_take_status(void *owner, const struct ac_call *call)
{
	struct ac_survey_source *asked = owner;
	struct ac_survey *survey = asked->survey;
	Troupe__Runs__Status *status =
		call->out.code == TROUPE__CODE__CODE_OK
			? pr_validate_unpack_large(
				  &troupe__runs__status__descriptor, NULL, call->out.payload)
			: NULL;
	survey_drop_status(asked);
	for (size_t i = 0; status != NULL && i < status->n_shards; i++) {
		if (status->shards[i]->shard < survey->shard_count) {
			survey_cover(asked, status->shards[i]);
		}
	}
	asked->status = status;
	asked->status_asked_ms = asked->asked_ms;
	asked->status_heard_ms = ac_consumers_now_ms(survey->host);
	if (asked->heard < asked->asked) {
		survey_drop_status(asked);
		survey_fail(asked);
		ac_consumers_keep_text(&survey->error,
			status == NULL ? call->out.error : rt_bytes_str("its leader is not ready"));
	}
	ac_survey_run(survey);
	survey_wake_owner(survey);
}

/* ---- calls ---- */

/* Returns true if the shards' run engines must be asked for the process manager's status. Returns
 * false if no shard can have runs of it; the built-in entity process/NAME then stores all its
 * progress. */
static bool survey_asks_shards(const struct ac_survey *survey)
{
	return !survey->stored_only &&
	       ac_feature_is_on(survey->host->options.registry, AC_FEATURE_RUNS);
}

static bool survey_is_due(const struct ac_survey_source *source)
{
	return source->heard < source->survey->wanted && source->request == NULL &&
	       ac_consumers_now_ms(source->survey->host) >= source->retry_ms;
}

static void survey_ask(struct ac_survey *survey, uint32_t index)
{
	struct ac_survey_source *shard = &survey->shards[index];
	struct ac_request_port port = survey->host->port;
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	port.timeout_ms = ASK_MS;
	ask.process = survey->name;
	ask.reload = shard->heard < survey->reload;
	shard->asked = survey->host->surveys;
	shard->asked_ms = ac_consumers_now_ms(survey->host);
	shard->via = index;
	const struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.name = rt_bytes_str("Status"),
		.payload = pr_pack(&ask.base)};
	ac_engine_call(&port, &shard->request, index, in, survey_take_status, shard);
	rt_bytes_free(in.payload);
}

void ac_survey_run(struct ac_survey *survey)
{
	struct ac_consumers *host = survey->host;
	const bool asks_shards = survey_asks_shards(survey);
	if (survey_is_due(&survey->stored)) {
		survey->stored.asked = host->surveys;
		ac_request_stored_progress(&host->port, &survey->stored.request, survey->name,
			survey_take_progress, survey);
	}
	for (uint32_t i = 0; asks_shards && i < survey->shard_count; i++) {
		if (survey->shards[i].via == i && survey_is_due(&survey->shards[i])) {
			survey_ask(survey, i);
		}
	}
	/* Query the remaining shards directly. One response covers all shards of a thread, but the
	 * shard that was queried on their behalf (`via`) has failed, or has a new leader. */
	for (uint32_t i = 0; asks_shards && i < survey->shard_count; i++) {
		if (survey_is_due(&survey->shards[i]) &&
			survey->shards[survey->shards[i].via].request == NULL) {
			survey_ask(survey, i);
		}
	}
}

static bool survey_has_heard(struct ac_survey *survey, uint64_t serial, bool tolerant)
{
	const bool asks_shards = survey_asks_shards(survey);
	bool heard = survey->stored.heard >= serial || (tolerant && survey->stored.failing_ms != 0);
	for (uint32_t i = 0; heard && asks_shards && i < survey->shard_count; i++) {
		const struct ac_survey_source *shard = &survey->shards[i];
		heard = shard->heard >= serial || (tolerant && shard->failing_ms != 0);
	}
	survey->wanted = serial > survey->wanted ? serial : survey->wanted;
	ac_survey_run(survey);
	return heard;
}

bool ac_survey_is_complete(struct ac_survey *survey, uint64_t serial)
{
	return survey_has_heard(survey, serial, false);
}

bool ac_survey_is_current(struct ac_survey *survey, uint64_t serial)
{
	return survey_has_heard(survey, serial, true);
}

/* ---- results ---- */

uint64_t ac_survey_stored(const struct ac_survey *survey, uint32_t shard)
{
	const Troupe__Process__Progress *progress = survey->progress;
	return progress != NULL && shard < progress->n_offsets ? progress->offsets[shard] : 0;
}

uint64_t ac_survey_checkpoint(const struct ac_survey *survey, uint32_t shard)
{
	uint64_t stored = ac_survey_stored(survey, shard);
	return survey->shards[shard].checkpoint > stored ? survey->shards[shard].checkpoint
							 : stored;
}

/* Returns true for a worker that a node relays to the run engines, if the worker's session or that
 * node is gone. An engine keeps listing such a worker until its lease expires. Only the worker's
 * own consumer has the sessions, so this returns false unless that consumer owns the survey (the
 * collection of the engines' statuses). */
static bool survey_is_orphan(
	const struct ac_survey *survey, const Troupe__Runs__WorkerStatus *worker)
{
	if (survey->owner == NULL || strcmp(survey->name, survey->owner->entry->name) != 0) {
		return false;
	}
	const struct ac_consumer_session *session = TAILQ_FIRST(&survey->owner->sessions);
	while (session != NULL && session->id != worker->worker) {
		session = TAILQ_NEXT(session, in_consumer);
	}
	return worker->relayed && session == NULL;
}

const Troupe__Runs__WorkerStatus *ac_survey_next_worker(
	const struct ac_survey *survey, struct ac_survey_cursor *cursor)
{
	for (; cursor->shard < survey->shard_count; cursor->shard++, cursor->index = 0) {
		const Troupe__Runs__Status *status = survey->shards[cursor->shard].status;
		while (status != NULL && cursor->index < status->n_workers) {
			const Troupe__Runs__WorkerStatus *worker = status->workers[cursor->index++];
			if (!survey_is_orphan(survey, worker)) {
				return worker;
			}
		}
	}
	return NULL;
}

struct ac_period ac_survey_alive(
	const struct ac_survey *survey, const struct ac_survey_cursor *cursor)
{
	const struct ac_survey_source *source = &survey->shards[cursor->shard];
	const Troupe__Runs__WorkerStatus *worker = source->status->workers[cursor->index - 1];
	struct ac_period alive = {0};
	/* The engine has measured both times between the request and the response. */
	if (worker->age_ms != 0 && worker->age_ms < source->status_heard_ms) {
		alive.from_ms = source->status_heard_ms - worker->age_ms;
	}
	if (worker->silent_ms < source->status_asked_ms) {
		alive.to_ms = source->status_asked_ms - worker->silent_ms;
	}
	return alive;
}

const Troupe__Runs__WorkerStatus *ac_survey_any_worker(const struct ac_survey *survey)
{
	return ac_survey_next_worker(survey, &(struct ac_survey_cursor){0});
}
