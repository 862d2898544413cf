/*
 * event_page.h - EventPage of troupe.proto by hand: its events as views over the packed bytes, and
 * one event written straight into a page. No memory is taken in either direction.
 *
 * A page is its events (field 1, one behind the other) and a few fields of its own in any order, so
 * pages put one behind the other are one page.
 *
 * Memory: views borrow the bytes they were read from.
 * Limits: bytes are never trusted; what protobuf would not unpack is malformed here too.
 */
#ifndef PROTO_EVENT_PAGE_H
#define PROTO_EVENT_PAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

struct pr_event {
	struct rt_bytes type, id, manifest, payload, command_id, depends_on, by, traceparent;
	struct rt_bytes tags; /* as they are packed: walk with pr_event_next_tag */
	uint64_t seq, offset, time_ms;
	uint32_t shard, version, index;
};

struct pr_page {
	struct rt_bytes position; /* text, not ended by a NUL */
	uint64_t next_seq;
	uint32_t events; /* how many pr_page_next will show, if each of them can be read */
	bool more;
};

/* What a page says of itself; its events are only counted. False: malformed. */
RT_NODISCARD bool pr_page_read(struct rt_bytes page, struct pr_page *out);
/* Walks the events: *cursor starts as the whole page. 1: an event; 0: the end; -1: malformed. */
int pr_page_next(struct rt_bytes *cursor, struct pr_event *out);
/* One event: all of its bytes, without the tag and length in front. */
RT_NODISCARD bool pr_event_read(struct rt_bytes body, struct pr_event *out);
/* *cursor starts as event->tags; false at the end. */
bool pr_event_next_tag(struct rt_bytes *cursor, struct rt_bytes *out_tag);

/* One event inside a page, with tag and length. event->tags: a run of length-delimited fields whose
 * tags are one byte, of any number (as records have them). */
#define PR_EVENT_HEAD 11u /* more than tag and length take */
size_t pr_event_body_size(const struct pr_event *event);
/* body_size as above; up to PR_EVENT_HEAD bytes more. */
uint8_t *pr_event_put(uint8_t *at, const struct pr_event *event, size_t body_size);
size_t pr_page_rest_size(const struct pr_page *page); /* all but the events */
uint8_t *pr_page_rest_put(uint8_t *at, const struct pr_page *page);

#endif
