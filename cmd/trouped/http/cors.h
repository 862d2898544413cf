/*
 * cors.h - requests from browsers: the Host check, pages of other origins, and CORS.
 *
 * rpc/origins.h has the settings. An allowed origin never gets credentials: its pages send a
 * token in Authorization, and the cookie stays with the node's own pages.
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_CORS_H
#define CMD_TROUPED_HTTP_CORS_H

#include <stdbool.h>

struct pr_buffer;
struct td_request;

struct td_cors {
	const char *allowed; /* the value of Access-Control-Allow-Origin, or NULL */
	bool foreign;        /* a page sent it whose origin is neither the node's nor allowed */
	bool unknown_host; /* a health check under a name that is not allowed; it gets no details */
};

/* Fills request->cors from the headers, also from those of a malformed request. */
void td_cors_begin(struct td_request *request);
/* Runs before routing. Returns false if it has made the response: a 403, or that to a preflight. */
bool td_cors_admit(struct td_request *request);
/* Runs once the caller is known, so that the audit trail sees a misused cookie first. Returns false,
 * having responded with 403, if a foreign page writes. */
bool td_cors_admit_write(struct td_request *request);
/* Appends the CORS headers that every response has. */
void td_cors_add_headers(const struct td_request *request, struct pr_buffer *out);

#endif
