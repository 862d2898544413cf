/* settle.c - implements two variants (verbs) of the consumer service's List call, which sweeps and
 * erasures use (consumers.proto). "current" waits for subscriptions to catch up. "reread" drops the
 * events that were read ahead for consumers, since they may hold erased values. */
#include "actors/consumer/consumers_core.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"

/* must be less than the time that list_all.c waits for the shard that manages a consumer (its home
 * shard) */
#define SETTLE_MS 1500u

/* Flags the events that the consumer has read ahead as outdated, because they may contain values
 * that were erased since. Also cancels the feed read in flight, whose response may contain such
 * values too. */
static void settle_outdate(struct ac_consumer *consumer)
{
	struct ac_stream *stream = &consumer->stream;
	ac_request_cancel(&stream->request);
	stream->is_outdated = stream->is_outdated || stream->count > 0;
	ac_consumer_wake(consumer);
}

/* Returns true if the subscription is running and has yet to handle an event from before
 * wall_ms. */
static bool settle_is_behind(struct ac_consumer *consumer, uint64_t wall_ms)
{
	ac_consumer_update_state(consumer);
	if (consumer->entry->subscription == NULL || ac_consumer_is_outlet(consumer) ||
		strcmp(consumer->state, "running") != 0) {
		return false;
	}
	bool is_behind = false;
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		const struct ac_consumer_shard *shard = &consumer->shards[i];
		const struct ac_queued_event *first = TAILQ_FIRST(&shard->queue);
		if (first == NULL && shard->exhausted_ms <= wall_ms) {
			ac_stream_hurry(consumer);
			return true;
		}
		is_behind = is_behind || (first != NULL && first->event.time_ms <=
								   wall_ms + rt_clock_skipped_ms());
	}
	return is_behind;
}

bool ac_consumers_are_settled(struct ac_consumer_waiter *waiter)
{
	const Troupe__Consumers__Ask *ask = waiter->message;
	const bool rereads = strcmp(ask->verb, AC_CONSUMERS_REREAD) == 0;
	const bool begins = waiter->goal == 0;
	struct ac_consumer *consumer;
	bool waits = false;
	if (!rereads && strcmp(ask->verb, AC_CONSUMERS_CURRENT) != 0) {
		return true;
	}
	waiter->goal = begins ? rt_clock_wall_ms() : waiter->goal;
	TAILQ_FOREACH (consumer, &waiter->host->consumers, in_host) {
		/* Clear the last error, because it may quote an erased value. */
		if (rereads && begins && consumer->stream.gone == NULL &&
			!consumer->stream.has_missed) {
			free(consumer->error);
			consumer->error = NULL;
		}
		if (!consumer->entry->projection || !ac_consumer_is_asked(consumer, waiter)) {
			continue;
		}
		if (rereads && begins) {
			settle_outdate(consumer);
		}
		waits = (rereads ? consumer->stream.is_outdated
				 : settle_is_behind(consumer, waiter->goal)) ||
			waits;
	}
	return !waits || ac_consumers_now_ms(waiter->host) >= waiter->began_ms + SETTLE_MS;
}
