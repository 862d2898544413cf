/*
 * authentication.h - identifies the sender of an HTTP request by the token in its Authorization
 * header or in the login cookie of the web pages. Each call is authorized later, in
 * td_http_submit_call.
 *
 * A browser sends the cookie for any page, even one at another port of the same host. To prevent
 * cross-site request forgery, the cookie permits writes only if the browser says that the page is
 * one of the node's own.
 *
 * Threads: the thread of the request's connection.
 * Limits:  at most TD_AWAITING_MAX requests wait for the cluster to look up an unknown token.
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
	struct rt_bytes token; /* the token as sent; empty if there is none */
	/* On a route that needs no token: why the token that was sent is not valid. Otherwise
	 * NULL. */
	const char *refusal;
	bool by_cookie;
	bool ambiguous; /* The request has two different tokens. */
	/* The request cannot have been forged by another site: it uses no cookie, or a header that
	 * pages cannot set shows the same origin. */
	bool trusted_origin;
	bool awaits;
};

/* Authenticates the request once its route is known. If the token must be looked up, it leaves the
 * request in TD_CALLING and is called again afterwards. Returns false if the request is rejected;
 * the rejection replaces any other response. */
bool td_http_authenticate(struct td_request *request);
/* Returns true if the caller has the permission for such a call. For routes that respond without
 * making a call. */
bool td_http_auth_may(const struct td_request *request, uint32_t kind, const char *type,
	const char *id, const char *name);
/* Responds with 403 for the missing `permission`, and records the denial in the audit log. */
void td_http_auth_forbid(struct td_request *request, const char *permission);
/* Adds the WWW-Authenticate header to a response with status 401 or 403. */
void td_http_auth_challenge(struct td_request *request, int status);
/* Returns a request header as the routes of applications see it, with tokens removed. Returns NULL
 * if the header is absent. */
const char *td_http_auth_redacted_header(struct td_request *request, const char *name);

/* The handlers of GET, POST and DELETE on TD_LOGIN_PATH: show the caller, sign in, sign out. */
void td_login_show(struct td_request *request);
void td_login_begin(struct td_request *request);
void td_login_end(struct td_request *request);

#endif
