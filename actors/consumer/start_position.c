/* start_position.c - finds the end of the feed and, from there, the position of a given time, by a
 * binary search in each shard. Times grow within a shard unless a clock was set back; the search
 * then finds one of the offsets at which the times cross the given time. An imported
 * event counts from its import. */
#include "actors/consumer/consumers_core.h"

#define RETRY_MS 100u

struct ac_start {
	struct ac_consumer *consumer;
	struct ac_request *request;
	uint64_t time_ms, retry_ms;
	bool has_end;
	/* The position sought in this shard is between `low` and offsets[shard], inclusive. */
	uint32_t shard;
	uint64_t low, probe;
	uint64_t offsets[];
};

struct ac_start *ac_start_new(struct ac_consumer *consumer, uint64_t time_ms)
{
	struct ac_start *start = RT_MUST(
		calloc(1, sizeof(*start) + ac_consumer_shard_count(consumer) * sizeof(uint64_t)));
	start->consumer = consumer;
	start->time_ms = time_ms;
	return start;
}

void ac_start_free(struct ac_start **start)
{
	if (*start != NULL) {
		ac_request_cancel(&(*start)->request);
		free(*start);
		*start = NULL;
	}
}

static void start_answered(void *owner, const struct ac_call *call)
{
	struct ac_start *start = owner;
	struct rt_bytes bytes = call->out.payload;
	struct pr_page page;
	struct pr_event event;
	ac_consumer_wake(start->consumer);
	if (call->out.code != TROUPE__CODE__CODE_OK || !pr_page_read(bytes, &page)) {
		start->retry_ms = ac_consumers_now_ms(start->consumer->host) + RETRY_MS;
	} else if (!start->has_end) {
		start->has_end = ac_stream_page_end(
			&page, ac_consumer_shard_count(start->consumer), start->offsets, NULL);
	} else if (pr_page_next(&bytes, &event) == 1 &&
		   pr_event_logged_ms(&event) < start->time_ms) {
		uint64_t high = start->offsets[start->shard];
		start->low = event.offset < high ? event.offset : high;
	} else {
		start->offsets[start->shard] = start->probe;
	}
}

/* Reads the feed's end or, once that is known, the first event after the middle of the range that
 * is left. */
static void start_ask(struct ac_start *start)
{
	struct ac_projection_feed_request ask = {
		.shard_count = ac_consumer_shard_count(start->consumer), .limit = 1};
	struct pr_shard_offset middle = {.shard = start->shard};
	if (start->has_end) {
		middle.offset = start->probe =
			start->low + (start->offsets[start->shard] - start->low) / 2;
		ask.only = &middle;
	} else {
		/* No type has this name, so the position is the end even if an event comes now. */
		ask.type = AC_CONSUMERS_TYPE;
	}
	ac_request_feed(&start->consumer->host->port, &start->request, &ask, start_answered, start);
}

const uint64_t *ac_start_run(struct ac_start *start)
{
	uint32_t count = ac_consumer_shard_count(start->consumer);
	while (start->has_end && start->shard < count &&
		(start->time_ms == 0 || start->low >= start->offsets[start->shard])) {
		start->shard++;
		start->low = 0;
	}
	if (start->shard == count) {
		return start->offsets;
	}
	if (start->request == NULL &&
		ac_consumers_now_ms(start->consumer->host) >= start->retry_ms) {
		start_ask(start);
	}
	return NULL;
}
