/*
 * route_parts.h - prepares the transaction that a route's handler sends with troupe_http_together,
 * and gives the results to that handler. Both functions do nothing for other calls.
 *
 * Threads: the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_ROUTE_PARTS_H
#define CMD_TROUPED_HTTP_ROUTE_PARTS_H

struct td_request;

/* Moves the expected sequence number (from If-Match) from the transaction's call to the first
 * command within the transaction. */
void td_route_parts_expect(struct td_request *request);
/* Fills request->in with the result of each command in the completed transaction, and adds the
 * commands' entities to the X-Position header. */
void td_route_parts_decode(struct td_request *request);

#endif
