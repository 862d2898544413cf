/*
 * page.h - a page of the feed, parsed into an array of events.
 *
 * Parsing allocates nothing for individual events or fields. Strings stay in the page's bytes, and
 * each is terminated by overwriting the protobuf tag of the next field, which has been read by
 * then. So a page can be parsed only once, and its bytes are unusable afterwards.
 *
 * Memory: the page owns its bytes and arrays. The arrays grow as needed and are reused for the next
 *         page.
 */
#ifndef ACTORS_CONSUMER_FEED_PAGE_H
#define ACTORS_CONSUMER_FEED_PAGE_H

#include "proto/event_page.h"

struct ac_projection_event {
	const char *type, *id, *manifest;
	/* The position that the event's command depends on; "" if none. */
	const char *depends_on;
	/* The name of the token that sent the command; "" or NULL if there was none. */
	const char *by;
	/* The W3C traceparent of the command; "" or NULL if there was none. */
	const char *traceparent;
	/* The metadata of the command as JSON; "" or NULL if there was none. */
	const char *metadata;
	/* The id of the command's transaction in hex; "" or NULL if the command was sent alone. */
	const char *together;
	uint32_t together_events;
	const char *const *tags;
	size_t tag_count;
	struct rt_bytes payload, command_id;
	uint64_t seq, offset, time_ms;
	uint64_t logged_ms; /* see pr_event_logged_ms */
	uint32_t shard, version;
	/* The event's index among the events of its record (one command's events). */
	uint32_t index;
};

struct ac_projection_page {
	struct ac_projection_event *events;
	size_t count;
	/* The position token of the page's end; "" if the page has none. */
	const char *position;
	bool more;
	/* The runner or model that applies the page sets the next five fields. */
	/* The positions at which the page starts and ends, as arrays of offsets. */
	uint64_t *from, *upto;
	uint32_t *marks; /* for each offset in `upto`, the mark that identifies the log's history */
	size_t at;       /* index of the next event to apply */
	/* True if events of this page may have been seen before, as in a second pass for shards
	 * that were held back. Events that are already applied are then not counted as
	 * duplicates. */
	bool again;

	uint8_t *bytes;
	size_t event_cap;
	const char **tags;
	size_t tag_count, tag_cap;
};

/* Parses `bytes` into the page, which takes ownership of them. They must be malloc'd, with space
 * for one more byte after `size`. A zeroed struct is a valid empty page. Returns RT_E_PROTO if the
 * bytes are malformed, which leaves the page empty, or RT_E_NOMEM. */
rt_err ac_projection_page_read(struct ac_projection_page *page, uint8_t *bytes, size_t size);
/* Returns false if some event's shard number is shard_count or higher. */
bool ac_projection_page_fits(const struct ac_projection_page *page, uint32_t shard_count);
void ac_projection_page_done(struct ac_projection_page *page);

#endif
