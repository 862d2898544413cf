/* page.c - packs the events of stored records into an EventPage. */
#include "actors/entity/page.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "actors/catalog/declared.h"
#include "persistence/sweep/patch.h"
#include "persistence/together.h"
#include "proto/event_page.h"
#include "runtime/base/array.h"

#define BYTES_MIN 2048u

void ac_page_init(struct ac_page *page, bool json, uint32_t limit)
{
	*page = (struct ac_page){.json = json, .max_bytes = AC_PAGE_BYTES};
	page->limit = limit == 0 || limit > AC_PAGE_EVENTS ? AC_PAGE_EVENTS : limit;
}

void ac_page_done(struct ac_page *page)
{
	free(page->bytes);
	free(page->position);
	*page = (struct ac_page){0};
}

static uint8_t *page_reserve(struct ac_page *page, size_t size)
{
	size_t wanted = page->size + size;
	RT_ARRAY_GROW(page->bytes, page->cap, wanted < BYTES_MIN ? BYTES_MIN : wanted);
	return page->bytes + page->size;
}

void ac_page_event_json(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *text)
{
	struct rt_errinfo info = {0};
	if (ac_codec_print(codec, type_name, stored, text, &info) != RT_OK) {
		pr_buffer_str(text, "{");
		pr_json_text(text, "unreadable", info.text);
		pr_buffer_str(text, "}");
	}
}

static void page_put(struct ac_page *page, const struct pr_event *event)
{
	size_t body = pr_event_body_size(event);
	uint8_t *end = pr_event_put(page_reserve(page, body + PR_EVENT_HEAD), event, body);
	page->size = (size_t)(end - page->bytes);
	page->count++;
}

/* Returns the version to which the node upcasts the event when it prints it, or 0. */
static uint32_t page_data_version(const struct ac_codec *codec, const struct pr_event *event)
{
	const struct ac_type *type = ac_codec_is_json(event->payload)
					     ? NULL
					     : ac_registry_known(codec->registry, event->type);
	const int index = type != NULL && ac_type_declaration(type) == NULL
				  ? ac_type_event(type, event->manifest)
				  : -1;
	const uint32_t version = index >= 0 ? ac_type_aggregate(type)->events[index].version : 0;
	return version > event->version ? version : 0;
}

static void put_json(struct ac_page *page, struct ac_codec *codec, struct pr_event *event,
	const struct ps_event *stored)
{
	struct pr_buffer text = {0};
	codec->id = event->id;
	event->data_version = page_data_version(codec, event);
	ac_page_event_json(codec, event->type, stored, &text);
	event->payload = rt_bytes_of(text.data, text.size);
	page_put(page, event);
	pr_buffer_clear(&text);
	rt_arena_reset(&codec->arena);
}

/* Returns an event with the fields that all events of the record share. */
static struct pr_event page_common(const struct ac_page_row *row, char id[2 * PR_TOGETHER_ID])
{
	struct ps_together together;
	struct pr_event event = {.shard = row->shard,
		.offset = row->offset,
		.seq = row->record->first_seq,
		.time_ms = row->record->time_ms,
		.command_id = row->record->command_id,
		.depends_on = row->record->depends_on,
		.by = row->record->by,
		.traceparent = row->record->traceparent,
		.metadata = row->record->metadata};
	const uint64_t written_ms = ac_copy_written_ms(row->record);
	event.written_ms = written_ms != event.time_ms ? written_ms : 0;
	ac_pid_split(row->record->pid, &event.type, &event.id);
	if (row->record->together.size > 0 &&
		ps_together_unpack(row->record->together, &together)) {
		rt_put_hex(id, rt_bytes_of(together.id, PR_TOGETHER_ID));
		event.together = rt_bytes_of(id, 2 * PR_TOGETHER_ID);
		event.together_events = together.events;
	}
	return event;
}

rt_err ac_page_add(struct ac_page *page, struct ac_codec *codec, const struct ac_page_row *row,
	uint64_t *from_seq)
{
	struct rt_bytes cursor = row->record->events;
	char together[2 * PR_TOGETHER_ID];
	struct pr_event event = page_common(row, together);
	struct ps_event stored;
	size_t size = page->size;
	uint32_t count = page->count;
	int got;
	for (; (got = ps_record_step(&cursor, &stored)) == 1; event.seq++, event.index++) {
		const bool is_wanted =
			ac_event_is_deleted(stored.manifest)
				? page->notices
				: row->tag.size == 0 || ps_event_has_tag(&stored, row->tag);
		if (!is_wanted || (from_seq != NULL && event.seq < *from_seq)) {
			continue;
		}
		if (from_seq != NULL && ac_page_full(page)) {
			return RT_E_FULL;
		}
		event.manifest = stored.manifest;
		event.version = stored.version;
		event.payload = stored.payload;
		event.tags = stored.tags;
		if (page->json) {
			put_json(page, codec, &event, &stored);
		} else {
			page_put(page, &event);
		}
		if (from_seq != NULL) {
			*from_seq = event.seq + 1;
		}
	}
	if (got < 0) {
		page->size = size;
		page->count = count;
		return RT_E_CORRUPT;
	}
	return ac_page_full(page) ? RT_E_FULL : RT_OK;
}

void ac_page_add_patch(struct ac_page *page, const struct ac_page_row *row)
{
	char together[2 * PR_TOGETHER_ID];
	struct pr_event event = page_common(row, together);
	event.manifest = rt_bytes_str(PS_CHANGED_EVENT);
	event.version = 1;
	event.payload = ps_patch_notice(row->record);
	page_put(page, &event);
}

void ac_page_add_packed(struct ac_page *page, struct rt_bytes events, uint32_t count)
{
	if (events.size > 0) {
		memcpy(page_reserve(page, events.size), events.data, events.size);
		page->size += events.size;
		page->count += count;
	}
}

void ac_page_join(struct ac_page *page, const struct ac_page *other)
{
	ac_page_add_packed(page, rt_bytes_of(other->bytes, other->size), other->count);
}

void ac_page_reverse(struct ac_page *page, uint64_t upto_seq)
{
	struct rt_bytes rest = rt_bytes_of(page->bytes, page->size);
	uint8_t *reversed = RT_MUST(malloc(page->size + 1));
	size_t size = 0;
	struct pr_event event;
	page->count = 0;
	while (pr_page_next(&rest, &event) == 1 && event.seq <= upto_seq) {
		const size_t end = page->size - rest.size;
		memcpy(reversed + rest.size, page->bytes + size, end - size);
		size = end;
		page->count++;
	}
	if (size > 0) {
		memcpy(page->bytes, reversed + page->size - size, size);
	}
	free(reversed);
	page->size = size;
	page->more = page->count == page->limit && upto_seq > page->limit;
	page->next_seq = page->more ? upto_seq - page->limit : 0;
}

void ac_page_answer(struct ac_page *page, struct ac_call *call)
{
	struct pr_page rest = {
		.position = rt_bytes_str(page->position == NULL ? "" : page->position),
		.next_seq = page->next_seq,
		.more = page->more,
		.stale = page->stale};
	uint8_t *end = pr_page_rest_put(page_reserve(page, pr_page_rest_size(&rest) + 1), &rest);
	page->size = (size_t)(end - page->bytes);
	ac_call_payload_take(call, page->bytes, page->size);
	page->bytes = NULL;
	page->size = page->cap = 0;
}
