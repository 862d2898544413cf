/* copy.c - copies a decoded event into an arena. */
#include "sdk/c/queue/copy.h"

static bool copy_text(struct rt_arena *arena, struct rt_bytes text, const char **out)
{
	*out = rt_arena_copy(arena, text.data, text.size);
	return *out != NULL;
}

static size_t copy_count_tags(struct rt_bytes run)
{
	struct rt_bytes tag;
	size_t count = 0;
	while (pr_event_next_tag(&run, &tag)) {
		count++;
	}
	return count;
}

static bool copy_tags(
	struct rt_arena *arena, const struct pr_event *event, struct troupe_queue_event *out)
{
	size_t count = copy_count_tags(event->tags);
	const char **tags = rt_arena_alloc(arena, count * sizeof(*tags));
	struct rt_bytes run = event->tags, tag;
	bool good = tags != NULL;
	for (size_t i = 0; good && i < count && pr_event_next_tag(&run, &tag); i++) {
		good = copy_text(arena, tag, &tags[i]);
	}
	out->tags = tags;
	out->tag_count = count;
	return good;
}

bool pr_copy_event(
	struct rt_arena *arena, const struct pr_event *event, struct troupe_queue_event *out)
{
	*out = (struct troupe_queue_event){.seq = event->seq,
		.version = event->version,
		.shard = event->shard,
		.offset = event->offset,
		.time_ms = event->time_ms,
		.payload_size = event->payload.size,
		.command_id_size = event->command_id.size};
	out->payload = rt_arena_copy(arena, event->payload.data, event->payload.size);
	out->command_id = rt_arena_copy(arena, event->command_id.data, event->command_id.size);
	return copy_text(arena, event->type, &out->type) && copy_text(arena, event->id, &out->id) &&
	       copy_text(arena, event->manifest, &out->manifest) && copy_tags(arena, event, out) &&
	       out->payload != NULL && out->command_id != NULL;
}
