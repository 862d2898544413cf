/*
 * request_headers.h - builds the headers of an effect's request: the effect's own headers, its
 * idempotency key, secret headers, and Standard Webhooks 1.0.0 signatures.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_EFFECTS_REQUEST_HEADERS_H
#define CMD_TROUPED_EFFECTS_REQUEST_HEADERS_H

#include <curl/curl.h>

#include "cmd/trouped/effects/secrets.h"
#include "proto/timers.pb-c.h"

struct td_headers {
	const Troupe__Timers__Task *task;
	const struct td_secrets *secrets; /* NULL if the destination has no secrets */
	struct rt_bytes body;             /* the body exactly as it is sent, for the signature */
	uint64_t now_s;                   /* Unix time in seconds */
	bool elsewhere; /* the request was redirected to another destination: omit credentials */
	bool bodiless;  /* a redirect removed the body: omit the Content-* headers */
};

/* Returns the header list for libcurl. Free it with curl_slist_free_all. */
struct curl_slist *td_headers_new(const struct td_headers *headers);

/* Returns true if the header line has this name, ignoring case. `name` may also be a whole header
 * line. */
bool td_header_is(const char *line, const char *name);
/* Returns true if a response header is a Content-Encoding that names no compression, such as
 * "UTF-8". */
bool td_header_is_false_coding(struct rt_bytes line);

#endif
