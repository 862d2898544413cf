/*
 * sse.h - server-sent events: a response that follows the feed of events.
 *
 * A page of events is asked for, written out, and only when the client has taken it the next one is
 * asked for: each client holds one page and one waiting read, and a slow one delays only itself.
 * A read that brings nothing within STREAM_WAIT_MS becomes a comment or an id, which also finds out
 * whether the client has gone. The id of an event is the feed's position behind it; a record's
 * events share the last one's. The first id comes before any event: a client that loses a quiet
 * stream goes on from there.
 *
 * A browser's EventSource never comes again after any status but 200: what can be otherwise in a
 * moment is answered with a stream that ends at once.
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_SSE_H
#define CMD_TROUPED_HTTP_SSE_H

#include "cmd/trouped/http/request.h"

/* Starts with http.feed, from Last-Event-ID, `position` or now on. The response begins when the
 * feed has said where that is, so what happens after it is not missed. */
void td_sse_start(struct td_request *request, const char *position);
/* A page has come, or the first one. */
void td_sse_answered(struct td_request *request);
/* Asks for the next page, unless it ends. */
void td_sse_fetch(struct td_request *request);
bool td_sse_ends(const struct td_request *request);
/* Responds with a stream that says when to come again, and ends. */
void td_sse_respond_retry(struct td_request *request, const char *why);
void td_sse_free(struct td_request *request); /* if there is one */

#endif
