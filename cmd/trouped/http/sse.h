/*
 * sse.h - server-sent events: a response that follows the feed.
 *
 * A stream reads one page of events, writes it, and reads the next only when the client has taken
 * it. So each client holds one page and one long poll, and a slow client delays only itself. A poll
 * that returns nothing within STREAM_WAIT_MS produces a comment or an id, which also detects a
 * client that has gone. An event's id is the feed's position after it; the events of one record
 * share the id of the last. The first id precedes all events, so a client that loses a quiet stream
 * resumes from there.
 *
 * A browser's EventSource never reconnects after a status other than 200. So a transient failure is
 * reported as a stream that ends at once.
 *
 * Threads: a stream may start on a shard thread, but its pages are formatted on the accept loop.
 */
#ifndef CMD_TROUPED_HTTP_SSE_H
#define CMD_TROUPED_HTTP_SSE_H

#include "cmd/trouped/http/request.h"

/* Starts a stream with the filter in http.feed, from Last-Event-ID, else from `position`, else from
 * the feed's end. The response begins only when the feed has confirmed the starting point, so no
 * later event is missed. */
void td_sse_start(struct td_request *request, const char *position);
/* Formats the page of events that the feed has returned as the next part of the response. */
void td_sse_answered(struct td_request *request);
/* Requests the stream's next page from the feed. */
void td_sse_fetch(struct td_request *request);
bool td_sse_ends(const struct td_request *request);
/* Responds with a stream that only tells the client when to reconnect, and ends. */
void td_sse_respond_retry(struct td_request *request, const char *why);
/* Frees the request's stream, if it has one. */
void td_sse_free(struct td_request *request);

#endif
