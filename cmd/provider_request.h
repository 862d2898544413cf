/*
 * provider_request.h - one HTTP request to an OpenID provider, whose response is a JSON object.
 *
 * Threads:  any.
 * Blocking: for up to 5 seconds.
 */
#ifndef CMD_PROVIDER_REQUEST_H
#define CMD_PROVIDER_REQUEST_H

#include <jansson.h>

#include "runtime/base/err.h"

struct cmd_provider_request {
	const char *url;
	const char *form;    /* the URL-encoded body of a POST; NULL for a GET */
	const char *ca_file; /* NULL for the system's CAs */
	const char *bearer;  /* may be NULL */
};

/* Returns true for an https URL, and for an http URL of this machine. */
bool cmd_provider_url_is_safe(const char *url);
/* Fails unless the URL is safe and the status is 200. Follows no redirect. The caller releases *out
 * whatever the result; it is the response's object, which may describe an error, or NULL. */
rt_err cmd_provider_request(
	const struct cmd_provider_request *request, json_t **out, struct rt_errinfo *info);

#endif
