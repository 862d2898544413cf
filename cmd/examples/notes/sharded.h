/*
 * sharded.h - the HTTP handlers that create, update and delete sharded notes, where each note is
 * its own entity.
 *
 * A note's subject line is reserved in an entity of the type "subject". Changing a note is one
 * transaction: it reserves the new subject, writes the note and releases the old subject. Until the
 * feature "together" is on, these commands are sent one by one, and after a crash a process manager
 * sends the rest (finisher.c). A request that finds its subject reserved by such an interrupted
 * change does not wait: it completes that change itself, or releases the reservation.
 */
#ifndef CMD_EXAMPLES_NOTES_SHARDED_H
#define CMD_EXAMPLES_NOTES_SHARDED_H

#include <troupe/route.h>

void notes_sharded_create(const struct troupe_http_request *request, struct troupe_http *http);
/* Updates the note, or deletes it if the route has no body. */
void notes_sharded_change(const struct troupe_http_request *request, struct troupe_http *http);

#endif
