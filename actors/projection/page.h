/*
 * page.h - a page of the feed as a table of events.
 *
 * Nothing is allocated for an event or a field of one. Strings stay where they lie and end with a
 * zero byte, written over the tag of the next field, which was read by then. So a page is taken
 * apart once, and its bytes are of no other use afterwards.
 *
 * Memory:  the page owns its bytes and tables; the tables grow and stay for the next page.
 */
#ifndef ACTORS_PROJECTION_PAGE_H
#define ACTORS_PROJECTION_PAGE_H

#include "proto/event_page.h"

struct ac_projection_event {
	const char *type, *id, *manifest;
	const char *depends_on;  /* "": nothing */
	const char *by;          /* "" or NULL: no token */
	const char *traceparent; /* "" or NULL: none */
	const char *const *tags;
	size_t tag_count;
	struct rt_bytes payload, command_id;
	uint64_t seq, offset, time_ms;
	uint32_t shard, version;
	uint32_t index; /* among the events of its record */
};

struct ac_projection_page {
	struct ac_projection_event *events;
	size_t count;
	const char *position; /* "" when it has none */
	bool more;
	/* Set by the runner or model that applies the page. */
	uint64_t *from, *upto; /* positions */
	uint32_t *marks;       /* of upto */
	size_t at;             /* next event */
	bool again;            /* a second walk, for shards that were held back */

	uint8_t *bytes;
	size_t event_cap;
	const char **tags;
	size_t tag_count, tag_cap;
};

/* Moves the bytes in (malloc'd, room for one more byte behind size) and takes them apart.
 * RT_E_PROTO (it is empty then), RT_E_NOMEM. A zeroed struct is an empty page. */
RT_NODISCARD rt_err ac_projection_page_read(
	struct ac_projection_page *page, uint8_t *bytes, size_t size);
/* False: an event is of a shard that a cluster of so many does not have. */
bool ac_projection_page_fits(const struct ac_projection_page *page, uint32_t shard_count);
void ac_projection_page_done(struct ac_projection_page *page);

#endif
