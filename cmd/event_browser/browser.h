/*
 * browser.h - the event browser: a projection that stores every event of every aggregate as a row,
 * searchable by entity, type, tag and time. The payload is stored as JSON if this node knows the
 * event's type.
 *
 * Lists are newest first and use keyset pagination: for the next page, pass the time, shard, pos
 * and idx of the last row as the `before_` parameters.
 */
#ifndef CMD_EVENT_BROWSER_BROWSER_H
#define CMD_EVENT_BROWSER_BROWSER_H

#include <troupe/projection.h>

extern const struct troupe_projection browser_projection;

#endif
