/*
 * progress.c - keeps a process manager's checkpoint in the entity process/NAME
 * (actors/system/progress.h).
 *
 * Workers that read the feed themselves write that entity too, and operators store skips there, so
 * it is read again every second. Such a worker stands by when it sees offsets that it did not
 * write.
 */
#include "actors/consumer/consumers_core.h"

#define READ_MS    1000u
#define SAVE_MS    200u
#define RETRY_MS   100u
#define PASSED_MAX 10000u /* offsets of other events after which the position is saved */

/* `start` counts for a name that has neither progress nor an entry in the registry. */
static void progress_begin(struct ac_consumer *consumer, bool has_progress)
{
	if (!has_progress &&
		(consumer->process.start_now || consumer->process.start_time_ms != 0)) {
		consumer->start = ac_start_new(consumer, consumer->process.start_time_ms);
	} else {
		consumer->positioned = true;
	}
}

static void progress_was_read(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	Troupe__Process__Progress *progress =
		ac_request_state(call, &troupe__process__progress__descriptor);
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (progress == NULL) {
		consumer->process.read_ms = now + RETRY_MS;
		return;
	}
	bool first = consumer->process.progress == NULL;
	troupe__process__progress__free_unpacked(consumer->process.progress, NULL);
	consumer->process.progress = progress;
	for (size_t i = 0; i < progress->n_offsets && i < ac_consumer_shard_count(consumer); i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		if (progress->offsets[i] > shard->origin) {
			shard->origin = progress->offsets[i];
			consumer->process.foreign_ms = first ? 0 : now;
		}
		shard->stored = progress->offsets[i];
	}
	if (first) {
		progress_begin(consumer, progress->n_offsets > 0);
	}
	ac_consumer_process_drop(consumer);
	ac_consumer_wake(consumer);
}

static void progress_was_saved(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		consumer->process.saving = consumer->process.saved;
		return;
	}
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].stored = consumer->shards[i].to;
	}
	consumer->process.saved = consumer->process.saving;
	consumer->process.must_save = false;
	ac_consumer_wake(consumer);
}

/* Without a worker the position passes no other events: the next release may follow them. */
static bool progress_is_due(const struct ac_consumer *consumer)
{
	bool due =
		consumer->process.must_save || consumer->process.finished > consumer->process.saved;
	for (uint32_t i = 0;
		!due && consumer->owner_count > 0 && i < ac_consumer_shard_count(consumer); i++) {
		const struct ac_consumer_shard *shard = &consumer->shards[i];
		due = ac_consumer_reached(shard) > shard->stored + PASSED_MAX;
	}
	return due;
}

static void progress_reach(struct ac_consumer *consumer)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	Troupe__Process__Reach reach = TROUPE__PROCESS__REACH__INIT;
	reach.shards = RT_MUST(calloc(count, sizeof(*reach.shards)));
	reach.offsets = RT_MUST(calloc(count, sizeof(*reach.offsets)));
	for (uint32_t i = 0; i < count; i++) {
		struct ac_consumer_shard *shard = &consumer->shards[i];
		uint64_t reached = consumer->stream.open ? ac_consumer_reached(shard) : 0;
		shard->to = shard->origin = reached > shard->origin ? reached : shard->origin;
		if (shard->to > shard->stored) {
			reach.shards[reach.n_shards++] = i;
			reach.offsets[reach.n_offsets++] = shard->to;
		}
	}
	consumer->process.saving = consumer->process.finished;
	ac_request_progress(&consumer->host->port, &consumer->process.request,
		consumer->entry->name, &reach.base, progress_was_saved, consumer);
	free(reach.offsets);
	free(reach.shards);
}

static void progress_find_start(struct ac_consumer *consumer)
{
	const uint64_t *offsets = ac_start_run(consumer->start);
	if (offsets != NULL) {
		for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
			struct ac_consumer_shard *shard = &consumer->shards[i];
			shard->origin = offsets[i] > shard->origin ? offsets[i] : shard->origin;
		}
		ac_start_free(&consumer->start);
		consumer->positioned = consumer->process.must_save = true;
	}
}

void ac_consumer_progress_run(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (consumer->start != NULL) {
		progress_find_start(consumer);
	}
	if (consumer->process.request != NULL) {
		return;
	}
	if (now >= consumer->process.read_ms && !consumer->process.finished_loaded) {
		ac_finished_load(consumer);
	} else if (now >= consumer->process.read_ms) {
		consumer->process.read_ms = now + READ_MS;
		ac_request_stored_progress(&consumer->host->port, &consumer->process.request,
			consumer->entry->name, progress_was_read, consumer);
	} else if (now >= consumer->process.save_ms && progress_is_due(consumer)) {
		consumer->process.save_ms = now + SAVE_MS;
		progress_reach(consumer);
	} else {
		ac_finished_save(consumer);
	}
}

void ac_consumer_progress_hand_over(struct ac_consumer *consumer)
{
	if (consumer->kind != &ac_consumer_process || !consumer->positioned) {
		return;
	}
	ac_request_cancel(&consumer->process.request);
	if (progress_is_due(consumer)) {
		progress_reach(consumer);
		ac_request_cancel(&consumer->process.request);
	}
	ac_finished_hand_over(consumer);
}
