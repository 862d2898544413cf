/* committed_events.c - filters the events of a committed record by a process manager's types and
 * tag. */
#include "actors/consumer/process/committed_events.h"

#include <string.h>

#include "actors/call/call.h"
#include "actors/call/sweep_calls.h"
#include "persistence/together.h"
#include "runtime/base/assert.h"

static bool is_of_type(const struct troupe_process *process, struct rt_bytes pid)
{
	for (const char *const *type = process->types; *type != NULL; type++) {
		/* Compare the first byte first: this runs for every record, and few match. */
		if (pid.size == 0 || pid.data[0] != (uint8_t)(*type)[0]) {
			continue;
		}
		size_t size = strlen(*type);
		if (pid.size > size && pid.data[size] == '|' &&
			memcmp(pid.data, *type, size) == 0) {
			return true;
		}
	}
	return false;
}

static const char *committed_ended(struct ac_committed *committed, struct rt_bytes text)
{
	return RT_MUST(rt_arena_copy(&committed->texts, text.data, text.size));
}

static void committed_show_together(struct ac_committed *committed)
{
	const struct rt_bytes packed = committed->record->together;
	struct ps_together together;
	char id[2 * PR_TOGETHER_ID];
	if (packed.size > 0 && ps_together_unpack(packed, &together)) {
		rt_put_hex(id, rt_bytes_of(together.id, PR_TOGETHER_ID));
		committed->event.together = committed_ended(committed, rt_bytes_of(id, sizeof(id)));
		committed->event.together_events = together.events;
	}
}

static void committed_show(struct ac_committed *committed, const struct ps_event *stored)
{
	const struct ps_record *record = committed->record;
	struct ac_projection_event *event = &committed->event;
	rt_arena_reset(&committed->texts);
	const char **tags =
		RT_MUST(rt_arena_alloc(&committed->texts, (PS_TAGS_MAX + 1) * sizeof(*tags)));
	struct rt_bytes cursor = stored->tags;
	struct rt_bytes tag;
	event->tags = tags;
	event->tag_count = 0;
	while (ps_record_next_tag(&cursor, &tag)) {
		tags[event->tag_count++] = committed_ended(committed, tag);
	}
	struct rt_bytes type, id;
	ac_pid_split(record->pid, &type, &id);
	event->type = committed_ended(committed, type);
	event->id = committed_ended(committed, id);
	event->manifest = committed_ended(committed, stored->manifest);
	event->depends_on = "";
	event->by = record->by.size > 0 ? committed_ended(committed, record->by) : "";
	event->traceparent =
		record->traceparent.size > 0 ? committed_ended(committed, record->traceparent) : "";
	event->metadata =
		record->metadata.size > 0 ? committed_ended(committed, record->metadata) : "";
	committed_show_together(committed);
	event->version = stored->version;
	event->payload = stored->payload;
	event->command_id = record->command_id;
	event->time_ms = record->time_ms;
}

void ac_committed_init(struct ac_committed *committed, const struct troupe_process *process)
{
	*committed = (struct ac_committed){.process = process};
	rt_arena_init(&committed->texts, 0, 0);
}

void ac_committed_done(struct ac_committed *committed)
{
	rt_arena_done(&committed->texts);
}

void ac_committed_begin(struct ac_committed *committed, uint32_t shard, uint64_t offset,
	const struct ps_record *record)
{
	bool wanted = !(record->is_untagged && committed->process->tag != NULL) &&
		      record->kind == PS_KIND_COMMAND &&
		      is_of_type(committed->process, record->pid);
	committed->record = record;
	committed->rest = wanted ? record->events : (struct rt_bytes){0};
	if (!wanted) {
		return;
	}
	committed->event = (struct ac_projection_event){.shard = shard,
		.offset = offset,
		.seq = record->first_seq - 1,
		.index = UINT32_MAX};
}

bool ac_committed_next(struct ac_committed *committed)
{
	const char *tag = committed->process->tag;
	struct ps_event stored;
	while (committed->rest.size > 0 && ps_record_next_event(&committed->rest, &stored) &&
		!ac_event_is_deleted(stored.manifest)) {
		committed->event.seq++;
		committed->event.index++;
		if (tag == NULL || ps_event_has_tag(&stored, rt_bytes_str(tag))) {
			committed_show(committed, &stored);
			return true;
		}
	}
	return false;
}
