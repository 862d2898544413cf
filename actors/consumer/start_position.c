/* start_position.c - finds the end of the feed, or the position of a given time, by making the
 * reads that actors/consumer/feed/time_search.h asks for. */
#include "actors/consumer/consumers_core.h"
#include "actors/consumer/feed/time_search.h"

#define RETRY_MS 100u

struct ac_start {
	struct ac_consumer *consumer;
	struct ac_request *request;
	struct ac_time_search *search;
	uint64_t retry_ms;
};

struct ac_start *ac_start_new(struct ac_consumer *consumer, uint64_t time_ms)
{
	struct ac_start *start = RT_MUST(calloc(1, sizeof(*start)));
	start->consumer = consumer;
	start->search = ac_time_search_new(
		ac_consumer_shard_count(consumer), time_ms != 0 ? time_ms : AC_TIME_SEARCH_END);
	return start;
}

void ac_start_free(struct ac_start **start)
{
	if (*start != NULL) {
		ac_request_cancel(&(*start)->request);
		free((*start)->search);
		free(*start);
		*start = NULL;
	}
}

static void start_answered(void *owner, const struct ac_call *call)
{
	struct ac_start *start = owner;
	ac_consumer_wake(start->consumer);
	if (call->out.code != TROUPE__CODE__CODE_OK ||
		!ac_time_search_take(start->search, call->out.payload)) {
		start->retry_ms = ac_consumers_now_ms(start->consumer->host) + RETRY_MS;
	}
}

const uint64_t *ac_start_run(struct ac_start *start)
{
	struct ac_consumers *host = start->consumer->host;
	struct ac_projection_feed_request ask;
	const uint64_t *offsets = ac_time_search_next(start->search, &ask);
	if (offsets == NULL && start->request == NULL &&
		ac_consumers_now_ms(host) >= start->retry_ms) {
		ac_request_feed(&host->port, &start->request, &ask, start_answered, start);
	}
	return offsets;
}

bool ac_start_find_origin(struct ac_consumer *consumer)
{
	const uint64_t *offsets = consumer->start != NULL ? ac_start_run(consumer->start) : NULL;
	if (offsets == NULL) {
		return false;
	}
	for (uint32_t i = 0; i < ac_consumer_shard_count(consumer); i++) {
		consumer->shards[i].origin = offsets[i];
	}
	ac_start_free(&consumer->start);
	return true;
}
