/* page.c - parses an EventPage in place into an array of events. */
#include "actors/consumer/feed/page.h"

#include <stdlib.h>

#include "runtime/base/array.h"

static char nothing[] = ""; /* stands for every absent string; never written */

/* Returns `text` as a C string, by overwriting the byte after it with a NUL. */
static const char *projection_page_ended(struct rt_bytes text)
{
	if (text.size == 0) {
		return nothing;
	}
	((uint8_t *)(uintptr_t)text.data)[text.size] = '\0';
	return (const char *)text.data;
}

/* Appends an event's tags to the page's table. A tag is NUL-terminated only after the next tag has
 * been parsed, because the NUL overwrites the first byte of the next field. */
static rt_err projection_page_add_tags(struct ac_projection_page *page, struct rt_bytes cursor)
{
	struct rt_bytes tag;
	struct rt_bytes before = {0};
	while (pr_event_next_tag(&cursor, &tag)) {
		if (!RT_ARRAY_RESERVE(page->tags, page->tag_cap, page->tag_count + 1)) {
			return RT_E_NOMEM;
		}
		(void)projection_page_ended(before);
		before = tag;
		page->tags[page->tag_count++] = tag.size == 0 ? nothing : (const char *)tag.data;
	}
	(void)projection_page_ended(before);
	return RT_OK;
}

static rt_err projection_page_add(struct ac_projection_page *page, const struct pr_event *view)
{
	if (!RT_ARRAY_RESERVE(page->events, page->event_cap, page->count + 1)) {
		return RT_E_NOMEM;
	}
	size_t first_tag = page->tag_count;
	/* Parse the tags first. The other strings are NUL-terminated in place, which may overwrite
	 * the first byte of the encoded tags. */
	RT_TRY(projection_page_add_tags(page, view->tags));
	page->events[page->count++] =
		(struct ac_projection_event){.type = projection_page_ended(view->type),
			.id = projection_page_ended(view->id),
			.manifest = projection_page_ended(view->manifest),
			.depends_on = projection_page_ended(view->depends_on),
			.by = projection_page_ended(view->by),
			.traceparent = projection_page_ended(view->traceparent),
			.metadata = projection_page_ended(view->metadata),
			.together = projection_page_ended(view->together),
			.together_events = view->together_events,
			.tag_count = page->tag_count - first_tag,
			.payload = view->payload,
			.command_id = view->command_id,
			.seq = view->seq,
			.offset = view->offset,
			.time_ms = view->time_ms,
			.logged_ms = pr_event_logged_ms(view),
			.shard = view->shard,
			.version = view->version,
			.index = view->index};
	return RT_OK;
}

/* Points each event to its tags. Call it once the table of tags can no longer be reallocated. */
static void give_tags(struct ac_projection_page *page)
{
	const char **at = page->tags;
	for (size_t i = 0; i < page->count; i++) {
		page->events[i].tags = at;
		at += page->events[i].tag_count;
	}
}

/* Parses the page's events. An event is added only after the next one has been parsed, because the
 * NUL of its last string overwrites the first byte of the next event. */
static rt_err projection_page_take_apart(struct ac_projection_page *page, struct rt_bytes cursor)
{
	struct pr_event views[2];
	unsigned turn = 0;
	int got = pr_page_next(&cursor, &views[0]);
	while (got > 0) {
		unsigned this = turn;
		turn = 1 - turn;
		got = pr_page_next(&cursor, &views[turn]);
		RT_TRY(projection_page_add(page, &views[this]));
	}
	return got < 0 ? RT_E_PROTO : RT_OK;
}

rt_err ac_projection_page_read(struct ac_projection_page *page, uint8_t *bytes, size_t size)
{
	struct pr_page rest;
	free(page->bytes);
	page->bytes = bytes;
	page->count = page->tag_count = page->at = 0;
	page->again = false;
	rt_err err = pr_page_read(rt_bytes_of(bytes, size), &rest) ? RT_OK : RT_E_PROTO;
	if (err == RT_OK) {
		err = projection_page_take_apart(page, rt_bytes_of(bytes, size));
	}
	page->more = err == RT_OK && rest.more;
	page->position = err == RT_OK ? projection_page_ended(rest.position) : nothing;
	page->count = err == RT_OK ? page->count : 0;
	give_tags(page);
	return err;
}

bool ac_projection_page_fits(const struct ac_projection_page *page, uint32_t shard_count)
{
	for (size_t i = 0; i < page->count; i++) {
		if (page->events[i].shard >= shard_count) {
			return false;
		}
	}
	return true;
}

void ac_projection_page_done(struct ac_projection_page *page)
{
	free(page->events);
	free(page->bytes);
	free(page->tags);
	free(page->from);
	free(page->upto);
	free(page->marks);
	*page = (struct ac_projection_page){0};
}
