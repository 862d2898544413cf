/*
 * route_parts.h - completes the call of troupe_http_together, and gives its results to the route's
 * handler. Both functions do nothing for other calls.
 *
 * Threads: the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_ROUTE_PARTS_H
#define CMD_TROUPED_HTTP_ROUTE_PARTS_H

struct td_request;

/* Moves the call's `expected`, which If-Match has set, to the handler's first part. */
void td_route_parts_expect(struct td_request *request);
/* Fills request->in from the response of the completed call, and adds the parts to X-Position. */
void td_route_parts_decode(struct td_request *request);

#endif
