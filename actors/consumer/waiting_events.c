/* waiting_events.c - keeps causal order across shards: holds an event in a consumer's queue back
 * until the events that it depends on, its causes, are applied (actors/consumer/feed/causes.h). A
 * cause must come earlier in the same database transaction, or in a transaction that any worker has
 * committed. */
#include "actors/consumer/consumers_core.h"
#include "runtime/base/clock.h"

#define PROBE_MS 100u

static uint64_t waiting_reached(void *arg, uint32_t index)
{
	const struct ac_consumer_shard *shard = &((struct ac_consumer *)arg)->shards[index];
	return !shard->building        ? ac_consumer_reached(shard)
	       : shard->cursor != NULL ? shard->cursor->event.offset - 1
				       : shard->read;
}

static void waiting_answered(void *owner, const struct ac_call *call)
{
	struct ac_consumer *consumer = owner;
	const struct pr_shard_offset cause = consumer->projection.asked;
	if (call->out.code == TROUPE__CODE__CODE_GONE) {
		consumer->shards[cause.shard].absence =
			(struct ac_cause_absence){cause.offset, consumer->projection.asked_ms};
		consumer->projection.probe_ms = 0;
		ac_consumer_wake(consumer);
	}
}

static void waiting_ask_leader(struct ac_consumer *consumer, struct pr_shard_offset cause)
{
	const struct ac_projection_feed_request ask = {
		.only = &cause, .shard_count = ac_consumer_shard_count(consumer), .limit = 1};
	consumer->projection.asked = cause;
	consumer->projection.asked_ms = rt_clock_wall_ms();
	ac_request_feed(&consumer->host->port, &consumer->projection.request, &ask,
		waiting_answered, consumer);
}

/* Implements ac_causes.is_missing: returns true if the cause's shard has confirmed that it has no
 * such record. If the cause is merely not read yet, makes the consumer read the feed sooner. */
static bool waiting_is_missing(void *arg, struct pr_shard_offset cause, uint64_t due_ms)
{
	struct ac_consumer *consumer = arg;
	const struct ac_consumer_shard *shard = &consumer->shards[cause.shard];
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (cause.offset <= shard->read) {
		return false;
	}
	if (ac_cause_is_absent(shard->absence, cause, due_ms)) {
		return true;
	}
	const bool may_probe = now >= consumer->projection.probe_ms &&
			       consumer->projection.request == NULL && rt_clock_wall_ms() >= due_ms;
	if (may_probe && shard->exhausted_ms >= due_ms) {
		consumer->projection.probe_ms = now + PROBE_MS;
		waiting_ask_leader(consumer, cause);
	} else if (may_probe && TAILQ_EMPTY(&shard->queue)) {
		/* Read only the shard of the awaited event. To conclude that the event does not
		 * exist, a read must reach the feed's end, which a read of all shards never does
		 * under load. */
		consumer->projection.probe_ms = now + PROBE_MS;
		consumer->stream.only = cause.shard + 1;
	}
	ac_stream_hurry(consumer);
	return false;
}

static struct ac_cause_wait *waiting_next_in(void *arg, uint32_t shard)
{
	struct ac_queued_event *first =
		TAILQ_FIRST(&((struct ac_consumer *)arg)->shards[shard].queue);
	return first != NULL ? &first->wait : NULL;
}

static struct ac_causes waiting_causes(struct ac_consumer *consumer)
{
	return (struct ac_causes){.name = consumer->entry->name,
		.shard_count = ac_consumer_shard_count(consumer),
		.arg = consumer,
		.reached = waiting_reached,
		.is_missing = waiting_is_missing,
		.next_in = waiting_next_in};
}

bool ac_waiting_is_over(
	struct ac_consumer *consumer, struct ac_queued_event *first, uint32_t limit_ms)
{
	if (first->event.depends_on.size == 0) {
		return true;
	}
	const struct ac_causes causes = waiting_causes(consumer);
	return ac_causes_met(&causes, &first->wait, first->event.depends_on, limit_ms);
}

void ac_waiting_break_cycles(struct ac_consumer *consumer)
{
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (now >= consumer->projection.cycles_ms) {
		const struct ac_causes causes = waiting_causes(consumer);
		consumer->projection.cycles_ms = now + AC_CAUSE_CYCLES_MS;
		ac_causes_break_cycles(&causes);
	}
}

bool ac_waiting_skip(struct ac_consumer *consumer)
{
	const struct ac_causes causes = waiting_causes(consumer);
	bool found = false;
	for (uint32_t i = 0; i < causes.shard_count; i++) {
		struct ac_cause_wait *wait = ac_causes_waiting_in(&causes, i);
		if (wait != NULL) {
			ac_cause_wait_skip(wait);
			ac_consumer_wake(consumer);
			found = true;
		}
	}
	return found;
}
