/* causes.c - delivers an event to a projection only after the events that its `depends_on` names.
 * These causes must come earlier in the same transaction, or in one that has committed at any
 * worker. */
#include "actors/consumer/consumers_core.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define CYCLES_MS 100u
#define PROBE_MS  100u

static uint64_t causes_reached(const struct ac_consumer_shard *shard)
{
	return !shard->building        ? ac_consumer_reached(shard)
	       : shard->cursor != NULL ? shard->cursor->event.offset - 1
				       : shard->read;
}

static bool causes_is_lacking(const struct ac_consumer *consumer, struct pr_shard_offset cause)
{
	return cause.offset > causes_reached(&consumer->shards[cause.shard]);
}

static void causes_give_up(const struct ac_consumer *consumer, struct ac_queued_event *pending)
{
	char label[AC_EVENT_LABEL];
	ac_event_label(&pending->event, label);
	rt_log(RT_LOG_WARN, "consumer",
		"projection %s gets %s, although the event at %u:%llu that it depends on is "
		"missing",
		consumer->entry->name, label, pending->projection.awaited.shard,
		(unsigned long long)pending->projection.awaited.offset);
	pending->projection.ignored |= UINT64_C(1) << pending->projection.awaited_index;
	pending->projection.awaited.offset = 0;
}

/* Returns true if the awaited cause has been looked for long enough. If it has not been read yet,
 * hurries the stream. */
static bool causes_is_missing(
	struct ac_consumer *consumer, const struct ac_queued_event *pending, uint32_t wait_ms)
{
	struct pr_shard_offset cause = pending->projection.awaited;
	const struct ac_consumer_shard *shard = &consumer->shards[cause.shard];
	uint64_t due_ms = pending->projection.born_ms + wait_ms;
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (cause.offset <= shard->read) {
		return false;
	}
	if (shard->exhausted_ms >= due_ms) {
		return true;
	}
	/* Under load a read of all shards never comes to an end, but one of a single shard does. */
	if (now >= consumer->projection.probe_ms && TAILQ_EMPTY(&shard->queue) &&
		rt_clock_wall_ms() >= due_ms) {
		consumer->projection.probe_ms = now + PROBE_MS;
		consumer->stream.only = cause.shard + 1;
	}
	ac_stream_hurry(consumer);
	return false;
}

bool ac_causes_met(struct ac_consumer *consumer, struct ac_queued_event *first, uint32_t wait_ms)
{
	struct pr_shard_offsets causes;
	if (first->event.depends_on.size == 0) {
		return true;
	}
	if (causes_is_lacking(consumer, first->projection.awaited) &&
		!causes_is_missing(consumer, first, wait_ms)) {
		return false;
	}
	if (pr_shard_offsets_parse(
		    first->event.depends_on, ac_consumer_shard_count(consumer), &causes) != NULL) {
		return true; /* They are of a store with other shards. */
	}
	for (uint32_t i = 0; i < causes.count; i++) {
		if (causes.at[i].shard == first->event.shard ||
			(first->projection.ignored >> i & 1) != 0 ||
			!causes_is_lacking(consumer, causes.at[i])) {
			continue;
		}
		first->projection.awaited = causes.at[i];
		first->projection.awaited_index = i;
		if (!causes_is_missing(consumer, first, wait_ms)) {
			return false;
		}
		causes_give_up(consumer, first);
	}
	return true;
}

/* The shard's first event, if it waits for a cause. */
static struct ac_queued_event *causes_waiting_in(const struct ac_consumer *consumer, uint32_t shard)
{
	struct ac_queued_event *first = TAILQ_FIRST(&consumer->shards[shard].queue);
	return first != NULL && causes_is_lacking(consumer, first->projection.awaited) ? first
										       : NULL;
}

static uint64_t causes_distance(
	const struct ac_consumer *consumer, const struct ac_queued_event *pending)
{
	struct pr_shard_offset cause = pending->projection.awaited;
	return cause.offset - ac_consumer_reached(&consumer->shards[cause.shard]);
}

/* A command in the cycle has named its own future. That is the oldest one; within one millisecond,
 * the one whose cause is furthest ahead. */
static void causes_break(const struct ac_consumer *consumer, struct ac_queued_event *start)
{
	struct ac_queued_event *oldest = start, *pending = start;
	while ((pending = causes_waiting_in(consumer, pending->projection.awaited.shard)) !=
		start) {
		if (pending->event.time_ms < oldest->event.time_ms ||
			(pending->event.time_ms == oldest->event.time_ms &&
				causes_distance(consumer, pending) >
					causes_distance(consumer, oldest))) {
			oldest = pending;
		}
	}
	causes_give_up(consumer, oldest);
}

void ac_causes_break_cycles(struct ac_consumer *consumer)
{
	uint32_t count = ac_consumer_shard_count(consumer);
	uint64_t now = ac_consumers_now_ms(consumer->host);
	if (now < consumer->projection.cycles_ms) {
		return;
	}
	consumer->projection.cycles_ms = now + CYCLES_MS;
	for (uint32_t i = 0; i < count; i++) {
		consumer->shards[i].visit = 0;
	}
	/* Each shard waits for at most one other, so a walk that meets its own trail is a cycle. */
	for (uint32_t walk = 1; walk <= count; walk++) {
		uint32_t at = walk - 1;
		struct ac_queued_event *pending;
		while ((pending = causes_waiting_in(consumer, at)) != NULL &&
			consumer->shards[at].visit == 0) {
			consumer->shards[at].visit = walk;
			at = pending->projection.awaited.shard;
		}
		if (pending != NULL && consumer->shards[at].visit == walk) {
			causes_break(consumer, pending);
		}
	}
}
