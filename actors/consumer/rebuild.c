/*
 * rebuild.c - decides when a projection's new tables may replace the live ones.
 *
 * A rebuild catches up in rounds. In each round it reads up to where the feed ended when the round
 * began. Once a round takes less than SHORT_ROUND_MS, the live tables are held back: they get only
 * events that the rebuild has committed, because the swap must not take rows away from readers.
 * One more round takes the rebuild past every event that the live tables got before, including
 * events that a worker applied but never reported because it died. Then the rebuild has caught up,
 * and stays ahead.
 *
 * Failure: a rebuild that fails, stalls or loses its workers stops holding the live tables back,
 *          and begins its rounds again.
 */
#include "actors/consumer/consumers_core.h"

#define SHORT_ROUND_MS 1000u
/* In each round a rebuild reads up to where the feed ended when that round began. After this many
 * rounds that took longer than SHORT_ROUND_MS, it is treated as close to the end anyway. */
#define ROUNDS_MAX     10u

void ac_rebuild_reset(struct ac_consumer *consumer)
{
	consumer->projection.holds_live = consumer->projection.caught_up = false;
	consumer->projection.goal_ms = 0;
	consumer->projection.rounds = 0;
	ac_start_free(&consumer->projection.end);
}

const struct ac_consumer_shard *ac_rebuild_ceiling(const struct ac_consumer *live)
{
	/* The live tables store their start position for all shards at once, so a rebuild must not
	 * limit their offsets until they have done so. */
	if (live->projection.starting) {
		return NULL;
	}
	const struct ac_consumer *rebuild;
	TAILQ_FOREACH (rebuild, &live->host->consumers, in_host) {
		if (rebuild->projection.holds_live &&
			rebuild->entry->generation > live->entry->generation &&
			ac_claims_is_of(live, rebuild->entry)) {
			return rebuild->shards;
		}
	}
	return NULL;
}

/* Returns true once the rebuild has caught up with its goal: the end of the feed at the time when
 * this catch-up pass began. */
static bool rebuild_chase(struct ac_consumer *consumer, uint64_t now)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	if (consumer->projection.goal_ms == 0) {
		if (consumer->projection.end == NULL) {
			consumer->projection.end = ac_start_new(consumer, 0);
		}
		const uint64_t *end = ac_start_run(consumer->projection.end);
		if (end == NULL) {
			return false;
		}
		for (uint32_t i = 0; i < count; i++) {
			consumer->shards[i].goal = end[i];
		}
		ac_start_free(&consumer->projection.end);
		consumer->projection.goal_ms = now;
		ac_stream_hurry(consumer);
	}
	for (uint32_t i = 0; i < count; i++) {
		if (consumer->shards[i].stored < consumer->shards[i].goal) {
			return false;
		}
	}
	return true;
}

void ac_rebuild_run(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (consumer->stream.count == 0 && consumer->stream.failing_ms == 0) {
		consumer->projection.moved_ms = now;
	}
	bool stuck =
		consumer->failing > 0 || now - consumer->projection.moved_ms > AC_CONSUMER_STALL_MS;
	if (consumer->owner_count == 0 || consumer->entry->paused ||
		!consumer->owners[0]->join->rebuilding || consumer->projection.starting ||
		(consumer->projection.holds_live && stuck)) {
		ac_rebuild_reset(consumer);
		return;
	}
	if (consumer->projection.caught_up || !rebuild_chase(consumer, now)) {
		return;
	}
	if (consumer->projection.holds_live) {
		consumer->projection.caught_up = true;
	} else {
		consumer->projection.holds_live =
			now - consumer->projection.goal_ms < SHORT_ROUND_MS ||
			++consumer->projection.rounds >= ROUNDS_MAX;
		ac_consumer_wake(consumer);
	}
	consumer->projection.goal_ms = 0;
}
