/* event_page.c - decodes and encodes event pages without protobuf-c. */
#include "proto/event_page.h"

#include "proto/field.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"

/* Field numbers of StoredEvent and EventPage. */
enum {
	EV_TYPE = 1,
	EV_ID,
	EV_SEQ,
	EV_SHARD,
	EV_OFFSET,
	EV_MANIFEST,
	EV_VERSION,
	EV_PAYLOAD,
	EV_TIME,
	EV_COMMAND_ID,
	EV_TAG,
	EV_DEPENDS_ON,
	EV_INDEX,
	EV_BY,
	EV_TRACEPARENT,
	EV_METADATA,
	EV_TOGETHER,
	EV_TOGETHER_EVENTS,
	EV_WRITTEN,
	EV_DATA_VERSION,
};
enum {
	PAGE_EVENT = 1,
	PAGE_POSITION,
	PAGE_NEXT_SEQ,
	PAGE_MORE,
	PAGE_STALE,
};

/* Extends *run, the slice of the event that holds its encoded tags, to the end of this tag. The
 * slice includes any other fields between the tags. */
static bool take_tag(const struct pr_field *field, const uint8_t *start, struct rt_bytes *run)
{
	if (field->wire != PR_WIRE_BYTES || !pr_utf8_valid(field->bytes)) {
		return false;
	}
	if (run->size == 0) {
		run->data = start;
	}
	run->size = (size_t)(field->bytes.data + field->bytes.size - run->data);
	return true;
}

static bool event_page_field(
	const struct pr_field *field, const uint8_t *start, struct pr_event *out)
{
	switch (field->number) {
	case EV_TYPE:
		return pr_field_text(field, &out->type);
	case EV_ID:
		return pr_field_text(field, &out->id);
	case EV_SEQ:
		return pr_field_u64(field, &out->seq);
	case EV_SHARD:
		return pr_field_u32(field, &out->shard);
	case EV_OFFSET:
		return pr_field_u64(field, &out->offset);
	case EV_MANIFEST:
		return pr_field_text(field, &out->manifest);
	case EV_VERSION:
		return pr_field_u32(field, &out->version);
	case EV_PAYLOAD:
		return pr_field_bytes(field, &out->payload);
	case EV_TIME:
		return pr_field_u64(field, &out->time_ms);
	case EV_COMMAND_ID:
		return pr_field_bytes(field, &out->command_id);
	case EV_TAG:
		return take_tag(field, start, &out->tags);
	case EV_DEPENDS_ON:
		return pr_field_text(field, &out->depends_on);
	case EV_INDEX:
		return pr_field_u32(field, &out->index);
	case EV_BY:
		return pr_field_text(field, &out->by);
	case EV_TRACEPARENT:
		return pr_field_text(field, &out->traceparent);
	case EV_METADATA:
		return pr_field_text(field, &out->metadata);
	case EV_TOGETHER:
		return pr_field_text(field, &out->together);
	case EV_TOGETHER_EVENTS:
		return pr_field_u32(field, &out->together_events);
	case EV_DATA_VERSION:
		return pr_field_u32(field, &out->data_version);
	case EV_WRITTEN:
		return pr_field_u64(field, &out->written_ms);
	default:
		return true;
	}
}

/* The fast path of pr_field_next: decodes a field with a one-byte tag, and either a varint or a
 * one-byte length. For any other field, returns false and leaves the cursor unchanged. */
static inline bool take_plain(struct rt_bytes *cursor, struct pr_field *out)
{
	const uint8_t *at = cursor->data;
	const uint8_t *end = at + cursor->size;
	if (cursor->size < 2 || at[0] >= 0x80 || at[0] < 8) {
		return false;
	}
	out->number = at[0] >> 3;
	out->wire = at[0] & 7;
	if (out->wire == PR_WIRE_BYTES && at[1] < 0x80 && at[1] <= end - at - 2) {
		out->bytes = rt_bytes_of(at + 2, at[1]);
		at += 2 + at[1];
	} else if (out->wire == PR_WIRE_VARINT) {
		at = pr_varint_get(at + 1, end, &out->value);
		if (at == NULL) {
			return false;
		}
	} else {
		return false;
	}
	*cursor = rt_bytes_of(at, (size_t)(end - at));
	return true;
}

bool pr_event_read(struct rt_bytes body, struct pr_event *out)
{
	*out = (struct pr_event){0};
	while (body.size > 0) {
		struct pr_field field = {0};
		const uint8_t *start = body.data;
		if (!take_plain(&body, &field) && pr_field_next(&body, &field) <= 0) {
			return false;
		}
		if (!event_page_field(&field, start, out)) {
			return false;
		}
	}
	return true;
}

int pr_page_next(struct rt_bytes *cursor, struct pr_event *out)
{
	struct rt_bytes body;
	int got = pr_item_next(cursor, PAGE_EVENT, &body);
	return got > 0 && !pr_event_read(body, out) ? -1 : got;
}

static bool page_field(const struct pr_field *field, struct pr_page *out)
{
	switch (field->number) {
	case PAGE_EVENT:
		out->events++;
		return field->wire == PR_WIRE_BYTES;
	case PAGE_POSITION:
		return pr_field_text(field, &out->position);
	case PAGE_NEXT_SEQ:
		return pr_field_u64(field, &out->next_seq);
	case PAGE_MORE:
		return pr_field_bool(field, &out->more);
	case PAGE_STALE:
		return pr_field_bool(field, &out->stale);
	default:
		return true;
	}
}

bool pr_page_read(struct rt_bytes page, struct pr_page *out)
{
	*out = (struct pr_page){0};
	struct pr_field field = {0};
	int got;
	while ((got = pr_field_next(&page, &field)) > 0) {
		if (!page_field(&field, out)) {
			return false;
		}
	}
	return got == 0;
}

bool pr_event_next_tag(struct rt_bytes *cursor, struct rt_bytes *out_tag)
{
	return pr_item_next(cursor, EV_TAG, out_tag) > 0;
}

/* Copies the encoded tags in `run`, and changes their field number to EV_TAG. */
static uint8_t *tags_put(uint8_t *at, struct rt_bytes run)
{
	struct pr_field field = {0};
	uint8_t *end = at + run.size;
	while (run.size > 0) {
		int got = pr_field_next(&run, &field);
		RT_ASSERT(got > 0 && field.wire == PR_WIRE_BYTES);
		at = pr_item_put(at, EV_TAG, field.bytes);
	}
	RT_ASSERT(at == end);
	return at;
}

size_t pr_event_body_size(const struct pr_event *event)
{
	return pr_bytes_size(event->type) + pr_bytes_size(event->id) + pr_number_size(event->seq) +
	       pr_number_size(event->shard) + pr_number_size(event->offset) +
	       pr_bytes_size(event->manifest) + pr_number_size(event->version) +
	       pr_bytes_size(event->payload) + pr_number_size(event->time_ms) +
	       pr_bytes_size(event->command_id) + event->tags.size +
	       pr_bytes_size(event->depends_on) + pr_number_size(event->index) +
	       pr_bytes_size(event->by) + pr_bytes_size(event->traceparent) +
	       pr_wide_bytes_size(event->metadata) + pr_wide_bytes_size(event->together) +
	       pr_wide_number_size(event->together_events) +
	       pr_wide_number_size(event->written_ms) + pr_wide_number_size(event->data_version);
}

uint8_t *pr_event_put(uint8_t *at, const struct pr_event *event, size_t body_size)
{
	at = pr_item_begin(at, PAGE_EVENT, body_size);
	at = pr_bytes_put(at, EV_TYPE, event->type);
	at = pr_bytes_put(at, EV_ID, event->id);
	at = pr_number_put(at, EV_SEQ, event->seq);
	at = pr_number_put(at, EV_SHARD, event->shard);
	at = pr_number_put(at, EV_OFFSET, event->offset);
	at = pr_bytes_put(at, EV_MANIFEST, event->manifest);
	at = pr_number_put(at, EV_VERSION, event->version);
	at = pr_bytes_put(at, EV_PAYLOAD, event->payload);
	at = pr_number_put(at, EV_TIME, event->time_ms);
	at = pr_bytes_put(at, EV_COMMAND_ID, event->command_id);
	at = tags_put(at, event->tags);
	at = pr_bytes_put(at, EV_DEPENDS_ON, event->depends_on);
	at = pr_number_put(at, EV_INDEX, event->index);
	at = pr_bytes_put(at, EV_BY, event->by);
	at = pr_bytes_put(at, EV_TRACEPARENT, event->traceparent);
	at = pr_wide_bytes_put(at, EV_METADATA, event->metadata);
	at = pr_wide_bytes_put(at, EV_TOGETHER, event->together);
	at = pr_wide_number_put(at, EV_TOGETHER_EVENTS, event->together_events);
	at = pr_wide_number_put(at, EV_WRITTEN, event->written_ms);
	return pr_wide_number_put(at, EV_DATA_VERSION, event->data_version);
}

size_t pr_page_rest_size(const struct pr_page *page)
{
	return pr_bytes_size(page->position) + pr_number_size(page->next_seq) +
	       pr_number_size(page->more) + pr_number_size(page->stale);
}

uint8_t *pr_page_rest_put(uint8_t *at, const struct pr_page *page)
{
	at = pr_bytes_put(at, PAGE_POSITION, page->position);
	at = pr_number_put(at, PAGE_NEXT_SEQ, page->next_seq);
	at = pr_number_put(at, PAGE_MORE, page->more);
	return pr_number_put(at, PAGE_STALE, page->stale);
}
