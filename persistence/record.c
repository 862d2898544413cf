/* record.c - the hand-written protobuf codec for log records. */
#include "persistence/record.h"

#include "persistence/record_fields.h"
#include "persistence/timer.h"
#include "proto/field.h"
#include "runtime/base/assert.h"

#define ALWAYS_INLINE __attribute__((always_inline)) inline

#define SENDER_BYTES 12u

/* The field numbers of troupe.Event. */
enum {
	EV_MANIFEST = 1,
	EV_VERSION,
	EV_PAYLOAD,
	EV_TAG,
};

struct field {
	uint32_t number, wire;
	uint64_t number_value;
	struct rt_bytes bytes;
	const uint8_t *start; /* the field's first byte, which is its tag */
};

static bool take_varint_slowly(const uint8_t **at, const uint8_t *end, uint64_t *out)
{
	const uint8_t *next = pr_varint_get(*at, end, out);
	if (next == NULL) {
		return false;
	}
	*at = next;
	return true;
}

/* Nearly all varints have one byte. This fast path is why the file does not use pr_field_next. */
static inline bool take_varint(const uint8_t **at, const uint8_t *end, uint64_t *out)
{
	if (*at < end && **at < 0x80) {
		*out = *(*at)++;
		return true;
	}
	return take_varint_slowly(at, end, out);
}

static ALWAYS_INLINE bool record_take_field(
	const uint8_t **at, const uint8_t *end, struct field *out)
{
	uint64_t tag;
	out->start = *at;
	if (!take_varint(at, end, &tag) || tag >> 3 == 0 || tag >> 3 > 536870911u) {
		return false;
	}
	out->number = (uint32_t)(tag >> 3);
	out->wire = (uint32_t)(tag & 7);
	out->number_value = 0;
	uint64_t size;
	switch (out->wire) {
	case PR_WIRE_VARINT:
		out->bytes = (struct rt_bytes){0};
		return take_varint(at, end, &out->number_value);
	case PR_WIRE_BYTES:
		if (!take_varint(at, end, &size)) {
			return false;
		}
		break;
	case PR_WIRE_64:
		size = 8;
		break;
	case PR_WIRE_32:
		size = 4;
		break;
	default:
		return false;
	}
	if (size > (uint64_t)(end - *at)) {
		return false;
	}
	out->bytes = rt_bytes_of(*at, (size_t)size);
	*at += size;
	return true;
}

/* Returns true if field numbers ascend; only the repeated field may recur. A record thus has only
 * one encoding, so decoding and encoding it again gives the same bytes. */
static bool in_order(uint32_t last, uint32_t number, uint32_t repeated)
{
	return number > last || (number == last && number == repeated);
}

static void record_extend(struct rt_bytes *run, const struct field *f, const uint8_t *end)
{
	if (run->size == 0) {
		run->data = f->start;
	}
	run->size = (size_t)(end - run->data);
}

static bool record_is_text(const struct field *f, size_t max)
{
	return f->wire == PR_WIRE_BYTES && f->bytes.size > 0 && f->bytes.size <= max &&
	       memchr(f->bytes.data, 0, f->bytes.size) == NULL;
}

static bool record_event_field(struct ps_event *event, const struct field *f, const uint8_t *end)
{
	switch (f->number) {
	case EV_MANIFEST:
		event->manifest = f->bytes;
		return record_is_text(f, PS_MANIFEST_MAX);
	case EV_VERSION:
		event->version = (uint32_t)f->number_value;
		return f->wire == PR_WIRE_VARINT && f->number_value <= UINT32_MAX;
	case EV_PAYLOAD:
		event->payload = f->bytes;
		return f->wire == PR_WIRE_BYTES;
	case EV_TAG:
		record_extend(&event->tags, f, end);
		return record_is_text(f, PS_TAG_MAX);
	default:
		return true;
	}
}

static bool parse_event(struct rt_bytes bytes, struct ps_event *event)
{
	const uint8_t *at = bytes.data;
	const uint8_t *end = at + bytes.size;
	uint32_t last = 0;
	uint32_t tags = 0;
	memset(event, 0, sizeof(*event));
	while (at < end) {
		struct field f;
		if (!record_take_field(&at, end, &f) || !in_order(last, f.number, EV_TAG) ||
			!record_event_field(event, &f, at)) {
			return false;
		}
		last = f.number;
		tags += f.number == EV_TAG;
	}
	return event->manifest.size > 0 && tags <= PS_TAGS_MAX;
}

static bool record_rare_field(struct ps_record *record, const struct field *f)
{
	switch (f->number) {
	case PS_FIELD_CATALOG_MARK:
		record->catalog_mark = f->number_value;
		return f->wire == PR_WIRE_VARINT;
	case PS_FIELD_BOUNDARY:
		record->boundary = (uint32_t)f->number_value;
		return f->wire == PR_WIRE_VARINT && f->number_value <= PS_BOUNDARY_BEGINS;
	case PS_FIELD_NEEDS_SWEEP:
		record->needs_sweep = f->number_value;
		return f->wire == PR_WIRE_VARINT;
	case PS_FIELD_PATCHES:
	case PS_FIELD_STRIPPED:
		*(f->number == PS_FIELD_PATCHES ? &record->patches : &record->stripped) =
			(uint32_t)f->number_value;
		return f->wire == PR_WIRE_VARINT && f->number_value <= UINT32_MAX;
	case PS_FIELD_TOGETHER:
	case PS_FIELD_OWNERS:
		*(f->number == PS_FIELD_TOGETHER ? &record->together : &record->owners) = f->bytes;
		return f->wire == PR_WIRE_BYTES;
	default:
		return true;
	}
}

static bool record_take_event(struct ps_record *record, const struct field *f)
{
	struct ps_event event;
	if (f->wire != PR_WIRE_BYTES || ++record->event_count > PS_EVENTS_MAX ||
		!parse_event(f->bytes, &event)) {
		return false;
	}
	record->is_untagged =
		event.tags.size == 0 && (record->is_untagged || record->event_count == 1);
	return true;
}

static bool record_field(struct ps_record *record, const struct field *f, const uint8_t *end)
{
	switch (f->number) {
	case PS_FIELD_TERM:
		record->term = f->number_value;
		return f->wire == PR_WIRE_VARINT;
	case PS_FIELD_KIND:
		record->kind = (uint32_t)f->number_value;
		return f->wire == PR_WIRE_VARINT && f->number_value <= 255;
	case PS_FIELD_TIME:
		record->time_ms = f->number_value;
		return f->wire == PR_WIRE_VARINT;
	case PS_FIELD_PID:
		record->pid = f->bytes;
		return record_is_text(f, PS_PID_MAX);
	case PS_FIELD_FIRST_SEQ:
		record->first_seq = f->number_value;
		return f->wire == PR_WIRE_VARINT;
	case PS_FIELD_COMMAND_ID:
		record->command_id = f->bytes;
		return f->wire == PR_WIRE_BYTES && f->bytes.size <= PS_COMMAND_ID_MAX;
	case PS_FIELD_EVENT:
		record_extend(&record->events, f, end);
		return record_take_event(record, f);
	case PS_FIELD_ANSWER:
		record->answer = f->bytes;
		return f->wire == PR_WIRE_BYTES;
	case PS_FIELD_DEPENDS:
		record->depends_on = f->bytes;
		return record_is_text(f, PS_DEPENDS_MAX);
	case PS_FIELD_BY:
		record->by = f->bytes;
		return record_is_text(f, PS_BY_MAX);
	case PS_FIELD_TRACE:
		record->traceparent = f->bytes;
		return record_is_text(f, PS_TRACE_MAX);
	case PS_FIELD_METADATA:
		record->metadata = f->bytes;
		return record_is_text(f, PR_METADATA_MAX);
	case PS_FIELD_TIMERS:
		record->timers = f->bytes;
		return f->wire == PR_WIRE_BYTES && ps_timers_check(f->bytes);
	case PS_FIELD_REFUSAL:
		record->refusal = f->bytes;
		return record_is_text(f, PS_REFUSAL_MAX);
	case PS_FIELD_SENDER:
		/* If the field has another wire type or size, a later release wrote it. Skip it
		 * like an unknown field. */
		if (f->wire == PR_WIRE_BYTES && f->bytes.size == SENDER_BYTES) {
			record->permissions = (uint32_t)rt_get_le(f->bytes.data, 4);
			record->fingerprint = rt_get_le(f->bytes.data + 4, 8);
		}
		return true;
	case PS_FIELD_CONTENT:
		if (f->wire != PR_WIRE_32) {
			return false;
		}
		record->content = (uint32_t)rt_get_le(f->bytes.data, 4);
		return true;
	default:
		return record_rare_field(record, f);
	}
}

static bool record_makes_sense(const struct ps_record *record)
{
	if (record->kind == 0 ||
		(record->boundary != PS_BOUNDARY_NONE && record->event_count == 0)) {
		return false;
	}
	if ((record->kind != PS_KIND_COMMAND || record->refusal.size > 0) &&
		record->event_count > 0) {
		return false;
	}
	if (record->kind != PS_KIND_COMMAND) {
		return record->timers.size == 0 &&
		       (record->kind != PS_KIND_PATCH || record->pid.size > 0);
	}
	return record->pid.size > 0 && record->first_seq > 0 &&
	       record->first_seq <= PS_SEQ_MAX - record->event_count;
}

/* Decodes the fields with numbers up to `upto`, and leaves the later ones in *rest. Returns false
 * if a field is malformed or out of order. */
static inline bool record_take_fields(
	struct rt_bytes *rest, uint32_t upto, struct ps_record *record)
{
	const uint8_t *at = rest->data;
	const uint8_t *end = at + rest->size;
	uint32_t last = 0;
	while (at < end) {
		struct field f;
		if (!record_take_field(&at, end, &f) || !in_order(last, f.number, PS_FIELD_EVENT)) {
			return false;
		}
		if (f.number > upto) {
			at = f.start;
			break;
		}
		if (!record_field(record, &f, at)) {
			return false;
		}
		last = f.number;
	}
	*rest = rt_bytes_of(at, (size_t)(end - at));
	return true;
}

rt_err ps_record_decode(struct rt_bytes bytes, struct ps_record *out)
{
	struct ps_record record = {0};
	if (bytes.size == 0 || bytes.size > PS_RECORD_MAX ||
		!record_take_fields(&bytes, UINT32_MAX, &record) || !record_makes_sense(&record)) {
		return RT_E_CORRUPT;
	}
	*out = record;
	return RT_OK;
}

rt_err ps_record_peek(struct rt_bytes bytes, struct ps_record *out)
{
	struct ps_record record = {0};
	const uint8_t *at = bytes.data;
	const uint8_t *end = at + bytes.size;
	uint32_t last = 0;
	while (at < end && last < PS_FIELD_FIRST_SEQ) {
		struct field f;
		if (!record_take_field(&at, end, &f) || !in_order(last, f.number, 0)) {
			return RT_E_CORRUPT;
		}
		if (f.number > PS_FIELD_FIRST_SEQ) {
			break;
		}
		if (!record_field(&record, &f, at)) {
			return RT_E_CORRUPT;
		}
		last = f.number;
	}
	if (record.kind == 0 || (record.kind == PS_KIND_COMMAND && record.pid.size == 0)) {
		return RT_E_CORRUPT;
	}
	*out = record;
	return RT_OK;
}

/* Decodes the record's fields that are stored after its events and that feed readers get, such as
 * depends_on and metadata. Skips the events without parsing them. */
static void record_find_causes(struct ps_record *record, const uint8_t *at, const uint8_t *end)
{
	struct field f;
	while (at < end && record_take_field(&at, end, &f) && f.number <= PS_FIELD_TOGETHER) {
		if (f.number == PS_FIELD_ANSWER && f.wire == PR_WIRE_BYTES) {
			record->answer = f.bytes;
		} else if (f.number == PS_FIELD_DEPENDS && record_is_text(&f, PS_DEPENDS_MAX)) {
			record->depends_on = f.bytes;
		} else if (f.number == PS_FIELD_BY && record_is_text(&f, PS_BY_MAX)) {
			record->by = f.bytes;
		} else if (f.number == PS_FIELD_TRACE && record_is_text(&f, PS_TRACE_MAX)) {
			record->traceparent = f.bytes;
		} else if (f.number == PS_FIELD_METADATA && record_is_text(&f, PR_METADATA_MAX)) {
			record->metadata = f.bytes;
		} else if (f.number == PS_FIELD_TOGETHER && f.wire == PR_WIRE_BYTES) {
			record->together = f.bytes;
		}
	}
}

rt_err ps_record_begin(struct rt_bytes bytes, struct ps_record *out)
{
	struct ps_record record = {0};
	if (bytes.size > PS_RECORD_MAX ||
		!record_take_fields(&bytes, PS_FIELD_COMMAND_ID, &record) ||
		!record_makes_sense(&record)) {
		return RT_E_CORRUPT;
	}
	record.events = bytes;
	record_find_causes(&record, bytes.data, bytes.data + bytes.size);
	*out = record;
	return RT_OK;
}

int ps_record_step(struct rt_bytes *cursor, struct ps_event *out)
{
	const uint8_t *at = cursor->data;
	const uint8_t *end = at + cursor->size;
	struct field f = {0};
	if (cursor->size == 0) {
		return 0;
	}
	if (!record_take_field(&at, end, &f)) {
		return -1;
	}
	if (f.number != PS_FIELD_EVENT) {
		return 0;
	}
	*cursor = rt_bytes_of(at, (size_t)(end - at));
	return f.wire == PR_WIRE_BYTES && parse_event(f.bytes, out) ? 1 : -1;
}

bool ps_record_next_event(struct rt_bytes *cursor, struct ps_event *out)
{
	if (cursor->size == 0) {
		return false;
	}
	int found = ps_record_step(cursor, out);
	RT_ASSERT(found == 1); /* ps_record_decode has validated all events */
	return true;
}

bool ps_record_next_tag(struct rt_bytes *cursor, struct rt_bytes *out_tag)
{
	if (cursor->size == 0) {
		return false;
	}
	const uint8_t *at = cursor->data;
	const uint8_t *end = at + cursor->size;
	struct field f;
	bool good = record_take_field(&at, end, &f);
	RT_ASSERT(good);
	*out_tag = f.bytes;
	*cursor = rt_bytes_of(at, (size_t)(end - at));
	return true;
}

static size_t event_size(const struct ps_event_out *event)
{
	size_t size = pr_bytes_size(event->manifest) + pr_number_size(event->version) +
		      pr_bytes_size(event->payload);
	for (uint32_t i = 0; i < event->tag_count; i++) {
		size += pr_bytes_size(event->tags[i]);
	}
	return size;
}

size_t ps_record_size(const struct ps_record *head, const struct ps_event_out *events)
{
	size_t size = pr_number_size(head->term) + pr_number_size(head->kind) +
		      pr_number_size(head->time_ms) + pr_bytes_size(head->pid) +
		      pr_number_size(head->first_seq) + pr_bytes_size(head->command_id) +
		      pr_bytes_size(head->answer) + pr_bytes_size(head->depends_on) +
		      pr_bytes_size(head->refusal) + (head->content == 0 ? 0 : 5) +
		      pr_bytes_size(head->by) + pr_bytes_size(head->traceparent) +
		      pr_bytes_size(head->timers) +
		      (head->permissions == 0 ? 0 : 2 + SENDER_BYTES) +
		      pr_wide_bytes_size(head->metadata) + pr_wide_number_size(head->catalog_mark) +
		      pr_wide_number_size(head->boundary) + pr_wide_number_size(head->needs_sweep) +
		      pr_wide_number_size(head->stripped) + pr_wide_bytes_size(head->together) +
		      pr_wide_bytes_size(head->owners);
	for (uint32_t i = 0; i < head->event_count; i++) {
		size_t body = event_size(&events[i]);
		size += 1 + pr_varint_size(body) + body;
	}
	return size;
}

static uint8_t *record_put_event(uint8_t *at, const struct ps_event_out *event)
{
	at = pr_item_begin(at, PS_FIELD_EVENT, event_size(event));
	at = pr_bytes_put(at, EV_MANIFEST, event->manifest);
	at = pr_number_put(at, EV_VERSION, event->version);
	at = pr_bytes_put(at, EV_PAYLOAD, event->payload);
	for (uint32_t i = 0; i < event->tag_count; i++) {
		at = pr_bytes_put(at, EV_TAG, event->tags[i]);
	}
	return at;
}

static uint8_t *put_content(uint8_t *at, uint32_t content)
{
	if (content == 0) {
		return at;
	}
	*at++ = (uint8_t)(PS_FIELD_CONTENT << 3 | PR_WIRE_32);
	return rt_put_le(at, content, 4);
}

uint8_t *ps_record_encode(
	uint8_t *at, const struct ps_record *head, const struct ps_event_out *events)
{
	const uint8_t *start = at;
	at = pr_number_put(at, PS_FIELD_TERM, head->term);
	at = pr_number_put(at, PS_FIELD_KIND, head->kind);
	at = pr_number_put(at, PS_FIELD_TIME, head->time_ms);
	at = pr_bytes_put(at, PS_FIELD_PID, head->pid);
	at = pr_number_put(at, PS_FIELD_FIRST_SEQ, head->first_seq);
	at = pr_bytes_put(at, PS_FIELD_COMMAND_ID, head->command_id);
	for (uint32_t i = 0; i < head->event_count; i++) {
		at = record_put_event(at, &events[i]);
	}
	at = pr_bytes_put(at, PS_FIELD_ANSWER, head->answer);
	at = pr_bytes_put(at, PS_FIELD_DEPENDS, head->depends_on);
	at = pr_bytes_put(at, PS_FIELD_REFUSAL, head->refusal);
	at = put_content(at, head->content);
	at = pr_bytes_put(at, PS_FIELD_BY, head->by);
	at = pr_bytes_put(at, PS_FIELD_TRACE, head->traceparent);
	at = pr_bytes_put(at, PS_FIELD_TIMERS, head->timers);
	if (head->permissions != 0) {
		at = pr_item_begin(at, PS_FIELD_SENDER, SENDER_BYTES);
		at = rt_put_le(rt_put_le(at, head->permissions, 4), head->fingerprint, 8);
	}
	at = pr_wide_bytes_put(at, PS_FIELD_METADATA, head->metadata);
	at = pr_wide_number_put(at, PS_FIELD_CATALOG_MARK, head->catalog_mark);
	at = pr_wide_number_put(at, PS_FIELD_BOUNDARY, head->boundary);
	at = pr_wide_number_put(at, PS_FIELD_NEEDS_SWEEP, head->needs_sweep);
	at = pr_wide_number_put(at, PS_FIELD_STRIPPED, head->stripped);
	at = pr_wide_bytes_put(at, PS_FIELD_TOGETHER, head->together);
	at = pr_wide_bytes_put(at, PS_FIELD_OWNERS, head->owners);
	RT_DASSERT((size_t)(at - start) == ps_record_size(head, events));
	return at;
}
