/* front.c - implements struct ac_consumer_kind for the process managers that run in workers. */
#include "actors/consumer/front.h"

#include "actors/consumer/relay.h"
#include "runtime/base/hash.h"

#define SURVEY_MS 1000u

static void front_run(struct ac_consumer *consumer);

static const struct ac_consumer_kind front_kind = {.run = front_run,
	.deliver = ac_relay_deliver,
	.result = ac_relay_result,
	.release = ac_relay_close};

void ac_front_init(struct ac_consumer *consumer)
{
	consumer->kind = &front_kind;
	consumer->front = RT_MUST(calloc(1, sizeof(*consumer->front)));
	consumer->front->survey = ac_survey_new(consumer->host, consumer, consumer->entry->name);
}

void ac_front_done(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	if (front != NULL) {
		ac_survey_free(&front->survey);
		ac_survey_free(&front->original);
		ac_survey_free(&front->after);
		ac_request_cancel(&front->request);
		free(front);
	}
}

struct ac_survey *ac_front_survey(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	if (consumer->entry->n_releases == 0) {
		front->survey->stored_only = true;
	} else if (!consumer->dirty && consumer->host->saving != consumer) {
		struct rt_bytes packed = pr_pack(&consumer->entry->base);
		uint64_t hash = rt_hash(packed.data, packed.size);
		rt_bytes_free(packed);
		front->survey->stored_only = false;
		if (hash != front->entry_hash) {
			front->entry_hash = hash;
			front->survey->reload = ac_survey_serial(consumer->host);
			front->survey->wanted = front->survey->reload;
		}
	}
	return front->survey;
}

bool ac_front_runs_release(const struct ac_consumer *consumer, uint32_t release)
{
	struct ac_survey_cursor cursor = {0};
	const Troupe__Runs__WorkerStatus *worker;
	while (consumer->front != NULL &&
		(worker = ac_survey_next_worker(consumer->front->survey, &cursor)) != NULL) {
		if (worker->release == release) {
			return true;
		}
	}
	return false;
}

void ac_front_save_origin(
	struct ac_consumer *consumer, struct ac_request **slot, ac_request_done *done, void *owner)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	Troupe__Process__Reach reach = TROUPE__PROCESS__REACH__INIT;
	reach.shards = RT_MUST(calloc(count, sizeof(*reach.shards)));
	reach.offsets = RT_MUST(calloc(count, sizeof(*reach.offsets)));
	consumer->front->stored_sum = 0;
	for (uint32_t i = 0; i < count; i++) {
		uint64_t origin = consumer->shards[i].origin;
		uint64_t stored = ac_survey_stored(consumer->front->survey, i);
		consumer->front->stored_sum += origin > stored ? origin : stored;
		if (origin > stored) {
			reach.shards[reach.n_shards++] = i;
			reach.offsets[reach.n_offsets++] = origin;
		}
	}
	consumer->front->sum_known = true;
	ac_request_progress(
		&consumer->host->port, slot, consumer->entry->name, &reach.base, done, owner);
	free(reach.offsets);
	free(reach.shards);
}

/* Detects offsets in the entity process/NAME that the consumer service did not write. They come
 * from a worker that reads the feed itself, and stores its runs' operations in "$journal". The
 * first read has nothing to compare with. It assumes such a worker if process/NAME has more than
 * one event, since the first only stores the starting position. */
static void front_notice_foreign_progress(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	uint64_t sum = 0;
	if (front->survey->progress == NULL) {
		return;
	}
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		sum += ac_survey_stored(front->survey, i);
	}
	bool moved = front->sum_known && sum > front->stored_sum;
	if (moved) {
		front->foreign_ms = ac_consumers_now_ms(consumer->host);
	}
	if (consumer->entry->fresh && (moved || (!front->sum_known && front->survey->seq > 1))) {
		consumer->entry->fresh = false;
		consumer->dirty = ac_consumer_is_listed(consumer);
	}
	front->stored_sum = sum > front->stored_sum ? sum : front->stored_sum;
	front->sum_known = true;
}

static void front_run(struct ac_consumer *consumer)
{
	struct ac_front *front = consumer->front;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	(void)ac_gate_open(
		consumer->host->options.registry, &consumer->host->port, &front->gate_ms);
	front_notice_foreign_progress(consumer);
	ac_front_start_run(consumer);
	if (now >= front->survey_ms || front->survey->stored_only) {
		front->survey_ms = now + SURVEY_MS;
		if (!ac_front_survey(consumer)->stored_only) {
			front->survey->wanted = front->periodic = ac_survey_serial(consumer->host);
		}
	}
	ac_survey_run(front->survey);
	struct ac_consumer_session *session, *next;
	TAILQ_FOREACH_SAFE (session, &consumer->sessions, in_consumer, next) {
		ac_relay_run(session);
	}
}
