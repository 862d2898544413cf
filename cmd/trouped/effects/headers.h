/*
 * headers.h - the headers of one request: the effect's, its key, the secrets, and the signatures of
 * Standard Webhooks 1.0.0.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_EFFECTS_HEADERS_H
#define CMD_TROUPED_EFFECTS_HEADERS_H

#include <curl/curl.h>

#include "cmd/trouped/effects/secrets.h"
#include "proto/timers.pb-c.h"

struct td_headers {
	const Troupe__Timers__Task *task;
	const struct td_secrets *secrets; /* NULL: none */
	struct rt_bytes body;             /* as it is sent */
	uint64_t now_s;                   /* Unix */
	bool elsewhere; /* after a redirect to another destination: without credentials */
	bool bodiless;  /* after one that took the body away: without what describes that */
};

/* For curl_slist_free_all. */
struct curl_slist *td_headers_new(const struct td_headers *headers);

/* NULL: it is "Name: value", and none that the sender alone may set. Else what is wrong, without any
 * of the text. */
const char *td_header_check(const char *line);
/* Has the line that name? name: also a whole line. */
bool td_header_is(const char *line, const char *name);
/* Returns true for a response's line Content-Encoding that names no compression, such as "UTF-8". */
bool td_header_is_false_coding(struct rt_bytes line);

#endif
