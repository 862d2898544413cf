/*
 * event.h - filters and decodes an event of a feed page into the form that projections and process
 * managers receive.
 *
 * Threads: one thread at a time for each codec.
 * Memory:  the decoded message lives in the codec's arena until that is reset; all else points into
 *          the page.
 */
#ifndef ACTORS_CONSUMER_FEED_EVENT_H
#define ACTORS_CONSUMER_FEED_EVENT_H

#include <troupe/projection.h>

#include "actors/consumer/feed/page.h"
#include "actors/module/codec.h"

/* Returns true if the event's aggregate type is in `types` (a NULL-terminated list) and the event
 * has `tag`. NULL for either matches every event. */
bool ac_projection_event_is(
	const struct ac_projection_event *event, const char *const *types, const char *tag);
/* Decodes the event into *out. On an error *out is still filled, but its message is NULL. Returns
 * RT_E_VERSION if the event's version is newer than this program knows, or its aggregate type is
 * not loaded here. */
rt_err ac_projection_event_read(struct ac_codec *codec, const struct ac_projection_event *event,
	struct troupe_view_event *out, struct rt_errinfo *info);

/* Returns true if the NULL-terminated list `types`, which may be NULL, contains `notice`. `notice`
 * is TROUPE_DELETED or TROUPE_CHANGED. */
bool ac_projection_types_have(const char *const *types, const char *notice);
/* Returns the index-th aggregate type in `types`, or NULL past the last. The entries TROUPE_DELETED
 * and TROUPE_CHANGED are not types, and are skipped. */
const char *ac_projection_types_at(const char *const *types, size_t index);

#endif
