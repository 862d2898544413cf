/*
 * page.h - builds an EventPage from stored records, for streams and feeds.
 *
 * The page is protobuf. Each event's payload is as it was stored or, when the caller wants JSON,
 * JSON text (ac_codec_print).
 *
 * Threads: one at a time; any, with a codec of its own for JSON.
 * Limits:  a page ends at `limit` events or about max_bytes. A stream takes a record in part, by
 *          sequence number, and the next page goes on inside it; a feed takes it whole.
 */
#ifndef ACTORS_ENTITY_PAGE_H
#define ACTORS_ENTITY_PAGE_H

#include "actors/contract/call.h"
#include "actors/contract/codec.h"

#define AC_PAGE_BYTES  (384u * 1024u)
#define AC_PAGE_EVENTS 2000u

struct ac_page {
	uint8_t *bytes; /* repeated field 1 of EventPage so far */
	size_t size, cap;
	size_t max_bytes;
	uint32_t count, limit;
	bool json, more;
	uint64_t next_seq;
	char *position; /* malloc'd, or NULL */
};

struct ac_page_row {
	uint32_t shard;
	uint64_t offset;
	const struct ps_record *record;
	struct rt_bytes tag; /* only events with it; size 0: all */
};

/* limit 0: AC_PAGE_EVENTS, which is the most. max_bytes is AC_PAGE_BYTES; the caller may change
 * both. */
void ac_page_init(struct ac_page *page, bool json, uint32_t limit);
void ac_page_done(struct ac_page *page);
static inline bool ac_page_full(const struct ac_page *page)
{
	return page->count >= page->limit || page->size >= page->max_bytes;
}
/* Adds the record's events, which need not have been checked. codec: for JSON. from_seq (may be
 * NULL): skips events below it and moves it on. RT_E_FULL: the page is full and, with from_seq, did
 * not take (all of) it. RT_E_CORRUPT: nothing was added. */
RT_NODISCARD rt_err ac_page_add(struct ac_page *page, struct ac_codec *codec,
	const struct ac_page_row *row, uint64_t *from_seq);
/* An event as JSON, or {"unreadable": why}. Uses the codec's arena. */
void ac_page_event_json(struct ac_codec *codec, struct rt_bytes type_name,
	const struct ps_event *stored, struct pr_buffer *text);
/* The events of another page behind those of this one. */
void ac_page_join(struct ac_page *page, const struct ac_page *other);
/* Likewise so many that are packed already, as field 1 of an EventPage each. */
void ac_page_add_packed(struct ac_page *page, struct rt_bytes events, uint32_t count);
/* Puts the page into the call's answer. */
void ac_page_answer(struct ac_page *page, struct ac_call *call);

#endif
