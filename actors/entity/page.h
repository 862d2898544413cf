/*
 * page.h - builds an EventPage message from stored records, for reads of an entity's events and of
 * the feed.
 *
 * The page is protobuf. Each event's payload is included as it was stored or, if the caller wants
 * JSON, as JSON text (ac_codec_print).
 *
 * Threads: not thread-safe. Any thread may build a page, using its own codec for JSON.
 * Limits:  a page ends at `limit` events or at about max_bytes. A read of one entity may end in the
 *          middle of a record, and the next page resumes there by sequence number. A feed page
 *          always takes whole records.
 */
#ifndef ACTORS_ENTITY_PAGE_H
#define ACTORS_ENTITY_PAGE_H

#include "actors/call/call.h"
#include "actors/module/codec.h"

#define AC_PAGE_BYTES  (384u * 1024u)
#define AC_PAGE_EVENTS 2000u

struct ac_page {
	uint8_t *bytes; /* the events so far, packed as the repeated field 1 of EventPage */
	size_t size, cap;
	size_t max_bytes;
	uint32_t count, limit;
	bool json, more, stale;
	bool notices; /* include the tombstone events of deleted entities */
	uint64_t next_seq;
	char *position; /* the feed position to return; malloc'd, or NULL */
};

struct ac_page_row {
	uint32_t shard;
	uint64_t offset;
	const struct ps_record *record;
	struct rt_bytes tag; /* include only events with this tag; empty includes all events */
};

/* Initializes an empty page. A `limit` of 0 means AC_PAGE_EVENTS, which is also the maximum. Sets
 * max_bytes to AC_PAGE_BYTES. The caller may change both fields afterwards. */
void ac_page_init(struct ac_page *page, bool json, uint32_t limit);
void ac_page_done(struct ac_page *page);
static inline bool ac_page_full(const struct ac_page *page)
{
	return page->count >= page->limit || page->size >= page->max_bytes;
}
/* Adds the events of a record, which need not have been validated. `codec` is used for JSON. If
 * `from_seq` is not NULL, skips events below *from_seq and advances it. Returns RT_E_FULL if the
 * page is now full; with `from_seq`, some of the record's events may then be left out. Returns
 * RT_E_CORRUPT, and adds nothing, if the record is malformed. */
rt_err ac_page_add(struct ac_page *page, struct ac_codec *codec, const struct ac_page_row *row,
	uint64_t *from_seq);
/* Adds the event PS_CHANGED_EVENT for a patch record, which must have been decoded. */
void ac_page_add_patch(struct ac_page *page, const struct ac_page_row *row);
/* Appends an event to `text` as JSON, or {"unreadable": reason} if it cannot be decoded. Allocates
 * from the codec's arena. */
void ac_page_event_json(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *text);
/* Appends the events of `other` to `page`. */
void ac_page_join(struct ac_page *page, const struct ac_page *other);
/* Appends `count` events that are already packed, each as field 1 of an EventPage. */
void ac_page_add_packed(struct ac_page *page, struct rt_bytes events, uint32_t count);
/* Turns the ascending events of one entity into a page of a backward read: drops the events after
 * `upto_seq`, reverses the others, and sets `next_seq` and `more`. The page must have been read
 * from `limit` events before `upto_seq`, so that fewer events mean that there are no older ones. */
void ac_page_reverse(struct ac_page *page, uint64_t upto_seq);
/* Completes the page and moves it into the call's response. */
void ac_page_answer(struct ac_page *page, struct ac_call *call);

#endif
