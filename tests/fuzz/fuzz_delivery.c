/* Delivery by hand: what it takes, the guard takes too and protobuf-c unpacks with the
 * same values; walks end; the receiver's sorting survives any order of what comes. */
#include <stdlib.h>

#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sdk/c/queue/delivery.h"
#include "sdk/c/queue/queue.pb-c.h"
#include "sdk/c/queue/sequence.h"

static void sort_event(struct pr_sequence *s, const struct pr_event *event, struct rt_bytes body)
{
	struct pr_entity *e = pr_sequence_find(s, event->type, event->id);
	if (e == NULL && (e = pr_sequence_add(s, event->type, event->id, 0)) == NULL) {
		return;
	}
	uint64_t current = e->current;
	enum pr_verdict verdict = pr_sequence_event(s, e, event->seq, body, 1);
	RT_ASSERT((verdict == PR_NEXT) == (event->seq == current + 1));
	struct pr_stashed *item;
	while ((item = pr_sequence_unstash(s, e)) != NULL) {
		RT_ASSERT(item->seq == e->current);
		free(item);
	}
	RT_ASSERT(s->stash_bytes <= s->stash_bytes_max);
}

static void sort(struct pr_sequence *s, struct rt_bytes message)
{
	struct rt_bytes body, cursor = message;
	struct pr_event event;
	struct pr_head head;
	while (pr_item_next(&cursor, PR_DELIVERY_EVENT, &body) > 0) {
		RT_ASSERT(pr_event_read(body, &event));
		sort_event(s, &event, body);
	}
	cursor = message;
	while (pr_item_next(&cursor, PR_DELIVERY_HEAD, &body) > 0) {
		RT_ASSERT(pr_head_read(body, &head));
		struct pr_entity *e = pr_sequence_find(s, head.type, head.id);
		if (e != NULL) {
			pr_sequence_head(s, e, head.seq, 2);
		}
	}
}

static void fetch_all(struct pr_sequence *s)
{
	uint64_t from;
	uint32_t limit;
	struct pr_entity *e;
	for (uint32_t i = 0; i < 64 && (e = pr_sequence_fetch(s, &from, &limit)) != NULL; i++) {
		RT_ASSERT(from == e->current + 1 && limit > 0 && limit <= PR_FETCH_EVENTS);
		pr_sequence_fetched(s, e, true, 0);
	}
}

static void check_delivery(struct rt_bytes bytes)
{
	struct pr_delivery read;
	if (!pr_delivery_read(bytes, &read)) {
		return;
	}
	rt_err guard = pr_validate(&troupe__queue__delivery__descriptor, bytes, NULL);
	RT_ASSERT(guard == RT_OK || guard == RT_E_TOOLARGE);
	if (guard == RT_OK) {
		Troupe__Queue__Delivery *message =
			troupe__queue__delivery__unpack(NULL, bytes.size, bytes.data);
		RT_ASSERT(message != NULL && message->n_events == read.events &&
			  message->n_heads == read.heads && message->number == read.number);
		troupe__queue__delivery__free_unpacked(message, NULL);
	}
	struct pr_sequence s;
	RT_ASSERT(pr_sequence_init(&s, 3, 256));
	sort(&s, bytes);
	fetch_all(&s);
	sort(&s, bytes);
	pr_sequence_done(&s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_delivery(rt_bytes_of(data, size));
	return 0;
}
