/* Any bytes: a page of events or refused; what is read can be walked and, written again, is read as
 * the same. */
#include <stdlib.h>

#include "proto/event_page.h"
#include "runtime/base/assert.h"

static void same(struct rt_bytes a, struct rt_bytes b)
{
	RT_ASSERT(rt_bytes_equal(a, b));
}

/* Without its tags, which may have other fields between them here. */
static void write_again(struct pr_event event)
{
	event.tags = (struct rt_bytes){0};
	size_t body = pr_event_body_size(&event);
	uint8_t *bytes = malloc(body + PR_EVENT_HEAD);
	RT_ASSERT(bytes != NULL);
	size_t size = (size_t)(pr_event_put(bytes, &event, body) - bytes);
	RT_ASSERT(size > body && size <= body + PR_EVENT_HEAD);
	struct rt_bytes cursor = rt_bytes_of(bytes, size);
	struct pr_event again;
	RT_ASSERT(pr_page_next(&cursor, &again) == 1 && cursor.size == 0);
	same(again.type, event.type);
	same(again.id, event.id);
	same(again.manifest, event.manifest);
	same(again.payload, event.payload);
	same(again.command_id, event.command_id);
	same(again.depends_on, event.depends_on);
	same(again.by, event.by);
	same(again.traceparent, event.traceparent);
	same(again.metadata, event.metadata);
	RT_ASSERT(again.seq == event.seq && again.offset == event.offset &&
		  again.time_ms == event.time_ms && again.shard == event.shard &&
		  again.version == event.version && again.index == event.index);
	free(bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct rt_bytes cursor = rt_bytes_of(data, size);
	struct pr_page page;
	bool good = pr_page_read(cursor, &page);
	struct pr_event event;
	uint32_t events = 0;
	int got;
	while ((got = pr_page_next(&cursor, &event)) == 1) {
		struct rt_bytes tag;
		size_t tags = 0;
		for (struct rt_bytes run = event.tags; pr_event_next_tag(&run, &tag);) {
			tags += tag.size;
		}
		RT_ASSERT(tags <= event.tags.size);
		write_again(event);
		events++;
	}
	RT_ASSERT(!good || got != 0 || events == page.events);
	return 0;
}
