/*
 * authentication.h - who sends a request: the token in its Authorization header, or in the cookie of the
 * pages. What the caller may do is asked call by call, in td_http_submit_call.
 *
 * A browser sends the cookie whichever page asks it to, also one at another port of the same host.
 * So the cookie is good for writing only where the browser says that the page is one of ours.
 *
 * Threads: the gateway's.
 * Limits:  TD_AWAITING_MAX requests wait for the cluster to say whether their token is new.
 */
#ifndef CMD_TROUPED_HTTP_AUTHENTICATION_H
#define CMD_TROUPED_HTTP_AUTHENTICATION_H

#include "cmd/trouped/auth/auth.h"

#define TD_AWAITING_MAX 1024u
#define TD_LOGIN_PATH   "/.troupe/session"
#define TD_NOT_OUR_PAGE                                                                           \
	"the cookie is good only for this node's own pages; programs send Authorization: Bearer " \
	"TOKEN"

struct td_request;

struct td_http_identity {
	struct td_caller caller;
	struct rt_bytes token; /* as it came; empty: none */
	const char *refusal;   /* on a route that needs none: why the token does not count */
	bool by_cookie;
	bool ambiguous;      /* it shows two different tokens */
	bool trusted_origin; /* by a header that no page of another site can send */
	bool awaits;
};

/* When the route is found, and once more if this has left the request CALLING. A refusal takes the
 * place of any other response. False: refused. */
bool td_http_authenticate(struct td_request *request);
/* For what is served without a call. */
bool td_http_auth_may(const struct td_request *request, uint32_t kind, const char *type,
	const char *id, const char *name);
/* 403, in the trail too; `right` is the one that is missing. */
void td_http_auth_forbid(struct td_request *request, const char *permission);
/* 401 and 403 with WWW-Authenticate. */
void td_http_auth_challenge(struct td_request *request, int status);
/* A header as the route of an application gets it: without tokens. */
const char *td_http_auth_redacted_header(struct td_request *request, const char *name);

/* Handles of TD_LOGIN_PATH. */
void td_login_show(struct td_request *request);
void td_login_begin(struct td_request *request);
void td_login_end(struct td_request *request);

#endif
