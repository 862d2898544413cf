/*
 * event_page.h - a hand-written codec for EventPage of troupe.proto. It decodes events as slices of
 * the serialized bytes, and encodes an event directly into a page. Neither direction allocates
 * memory.
 *
 * A page consists of its events (field 1, repeated) and a few other fields in any order, so the
 * concatenation of several pages is a valid page.
 *
 * Memory: decoded events and pages borrow the bytes that they were read from.
 * Limits: input is never trusted. Bytes that protobuf would not unpack are malformed here too.
 */
#ifndef PROTO_EVENT_PAGE_H
#define PROTO_EVENT_PAGE_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct pr_event {
	struct rt_bytes type, id, manifest, payload, command_id, depends_on, by, traceparent;
	struct rt_bytes metadata, together;
	uint32_t together_events;
	struct rt_bytes tags; /* the encoded tags; iterate with pr_event_next_tag */
	uint64_t seq, offset, time_ms;
	uint64_t written_ms; /* 0 unless the event was imported or copied */
	uint32_t shard, version, index;
	uint32_t data_version; /* 0 unless the payload was upcast from `version` */
};

/* Returns when the event entered this cluster's log. Unlike time_ms, this time increases within a
 * shard even after an import. */
static inline uint64_t pr_event_logged_ms(const struct pr_event *event)
{
	return event->written_ms != 0 ? event->written_ms : event->time_ms;
}

struct pr_page {
	struct rt_bytes position; /* the feed position as text, not NUL-terminated */
	uint64_t next_seq;
	/* How many events pr_page_next will return, unless one of them is malformed. */
	uint32_t events;
	bool more, stale;
};

/* The `from_seq` with which a backward read begins at the entity's newest event. */
#define PR_SEQ_NEWEST (UINT64_MAX / 2)
#define PR_NO_BACKWARDS \
	"reading backwards needs nodes of version 0.17.0 or later; upgrade them first"
/* Returns false if a node responded to a backward read by reading forwards, as old versions do. */
static inline bool pr_page_is_backward(const struct pr_page *page, uint64_t from_seq)
{
	return page->next_seq == 0 || page->next_seq < from_seq;
}

/* Decodes a page's own fields and counts its events, without decoding them. Returns false if the
 * page is malformed. */
[[nodiscard]] bool pr_page_read(struct rt_bytes page, struct pr_page *out);
/* Iterates over a page's events. *cursor starts as the whole page. Returns 1 for an event, 0 at the
 * end, and -1 if the page is malformed. */
int pr_page_next(struct rt_bytes *cursor, struct pr_event *out);
/* Decodes one event from its bytes, without the leading field tag and length. Returns false if the
 * event is malformed. */
[[nodiscard]] bool pr_event_read(struct rt_bytes body, struct pr_event *out);
/* Iterates over an event's tags. *cursor starts as event->tags. Returns false at the end. */
bool pr_event_next_tag(struct rt_bytes *cursor, struct rt_bytes *out_tag);

/* Encoding of one event as an item of a page, with its field tag and length. event->tags must be a
 * sequence of length-delimited fields with one-byte field tags. Their field number does not matter,
 * so the tags of a stored record can be passed as they are. */
#define PR_EVENT_HEAD 11u /* upper bound for the field tag and length before an event */
size_t pr_event_body_size(const struct pr_event *event);
/* Writes the event at `at`, and returns the end. body_size must come from pr_event_body_size. At
 * most body_size + PR_EVENT_HEAD bytes are written. */
uint8_t *pr_event_put(uint8_t *at, const struct pr_event *event, size_t body_size);
/* Returns the encoded size of all fields of a page except its events. */
size_t pr_page_rest_size(const struct pr_page *page);
uint8_t *pr_page_rest_put(uint8_t *at, const struct pr_page *page);

#endif
