/*
 * sharded.h - the HTTP handlers that create, update and delete sharded notes, where each note is
 * its own entity.
 *
 * A handler runs every step of a change before it responds, so the response is final. If a crash
 * interrupts the handler, the process manager in finisher.h runs the remaining steps.
 */
#ifndef ACTORS_APPS_NOTES_SHARDED_H
#define ACTORS_APPS_NOTES_SHARDED_H

#include <troupe/route.h>

void notes_sharded_create(const struct troupe_http_request *request, struct troupe_http *http);
void notes_sharded_update(const struct troupe_http_request *request, struct troupe_http *http);
void notes_sharded_delete(const struct troupe_http_request *request, struct troupe_http *http);

#endif
