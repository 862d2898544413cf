/* events.c - converts a decoded record's events for encoding into another record. */
#include "persistence/events.h"

static bool events_take_tags(struct ps_event_out *out, struct rt_bytes tags, struct rt_arena *arena)
{
	struct rt_bytes tag;
	for (struct rt_bytes rest = tags; ps_record_next_tag(&rest, &tag);) {
		out->tag_count++;
	}
	struct rt_bytes *list = rt_arena_alloc(arena, out->tag_count * sizeof(*list) + 1);
	for (uint32_t i = 0; list != NULL && ps_record_next_tag(&tags, &tag); i++) {
		list[i] = tag;
	}
	out->tags = list;
	return list != NULL;
}

struct ps_event_out *ps_events_of(const struct ps_record *record, struct rt_arena *arena)
{
	struct ps_event_out *all = rt_arena_alloc(arena, record->event_count * sizeof(*all) + 1);
	struct rt_bytes rest = record->events;
	struct ps_event event;
	for (uint32_t i = 0; all != NULL && ps_record_next_event(&rest, &event); i++) {
		all[i] = (struct ps_event_out){.manifest = event.manifest,
			.version = event.version,
			.payload = event.payload};
		if (!events_take_tags(&all[i], event.tags, arena)) {
			return NULL;
		}
	}
	return all;
}
