/*
 * cors.h - checks requests from browsers: the Host header, cross-origin requests, and CORS.
 *
 * rpc/origins.h has the settings. An allowed origin never gets credentials: its pages send a token
 * in Authorization, and the cookie stays with the node's own pages.
 *
 * Threads: the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_CORS_H
#define CMD_TROUPED_HTTP_CORS_H

struct pr_buffer;
struct td_request;

struct td_cors {
	const char *allowed; /* the value of Access-Control-Allow-Origin, or NULL */
	/* The request comes from a page whose origin is neither the node's nor an allowed one. */
	bool foreign;
	/* The request is a health check under a host name that is not allowed, so its response has
	 * no details. */
	bool unknown_host;
};

/* Fills request->cors from the headers, also from those of a malformed request. */
void td_cors_begin(struct td_request *request);
/* Checks the host and the origin before routing. Returns false if it has set the response: a 403,
 * or the response to a CORS preflight. */
bool td_cors_admit(struct td_request *request);
/* Returns false, and responds with 403, if a page of a foreign origin tries to write. It runs after
 * authentication, so that the audit log records a misused cookie first. */
bool td_cors_admit_write(struct td_request *request);
/* Appends the CORS headers that every response has. */
void td_cors_add_headers(const struct td_request *request, struct pr_buffer *out);

#endif
