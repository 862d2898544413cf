/* authentication.c - finds and checks the token of an HTTP request, hides tokens from applications,
 * and implements signing in and out with a cookie. */
#include "cmd/trouped/http/authentication.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/pages.h"
#include "cmd/trouped/http/route_groups.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"

#define COOKIE       "troupe-token"
/* browsers accept such a cookie only over https and for this exact host */
#define SECURE       "__Host-"
#define COOKIE_CHARS 32u
#define COOKIE_MAX   4000u /* browsers store 4,096 bytes (RFC 6265, 6.1) */

/* ---- finding the token ---- */

/* Puts the port into the cookie's name. Browsers do not separate cookies by port, and the node at
 * another port may belong to another cluster. */
static void cookie_name(const struct td_request *request, bool secure, char out[COOKIE_CHARS])
{
	const char *host = request->head.known[TD_HEADER_HOST];
	const char *port = host == NULL ? NULL : strrchr(host, ':');
	size_t digits = port == NULL ? 0 : strspn(port + 1, "0123456789");
	bool has = digits > 0 && digits <= 5 && port[1 + digits] == '\0';
	snprintf(out, COOKIE_CHARS, "%s" COOKIE "%s%.5s", secure ? SECURE : "", has ? "-" : "",
		has ? port + 1 : "");
}

/* Returns the next NAME=VALUE, or empty bytes after the last one. */
static struct rt_bytes cookie_next(const char **rest)
{
	const char *begin = *rest + strspn(*rest, "; \t");
	size_t size = strcspn(begin, ";");
	*rest = begin + size;
	return rt_bytes_of(begin, size);
}

static bool cookie_begins(struct rt_bytes cookie, const char *name)
{
	return cookie.size > strlen(name) && memcmp(cookie.data, name, strlen(name)) == 0;
}

static struct rt_bytes cookie_find(const struct td_request *request, bool secure)
{
	char name[COOKIE_CHARS] = "";
	for (const struct td_field *at = request->head.headers; at != NULL; at = at->next) {
		const char *rest = strcasecmp(at->name, "Cookie") == 0 ? at->value : "";
		for (struct rt_bytes one; (one = cookie_next(&rest)).size > 0;) {
			if (name[0] == '\0') {
				cookie_name(request, secure, name);
			}
			size_t size = strlen(name);
			if (cookie_begins(one, name) && one.data[size] == '=') {
				return rt_bytes_of(one.data + size + 1, one.size - size - 1);
			}
		}
	}
	return (struct rt_bytes){0};
}

/* Finds the token in Authorization, or else in the cookie, since Authorization may belong to a
 * proxy or the application. The secure cookie counts even without TLS, which a proxy may have
 * terminated. */
static void http_auth_find_token(struct td_request *request)
{
	struct td_http_identity *identity = &request->identity;
	struct rt_bytes other = {0};
	for (const struct td_field *at = request->head.headers; at != NULL; at = at->next) {
		if ((at->name[0] | 0x20) != 'a' || strcasecmp(at->name, "Authorization") != 0) {
			continue;
		}
		bool bearer = strncasecmp(at->value, "Bearer ", 7) == 0;
		struct rt_bytes text = rt_bytes_str(at->value + (bearer ? 7 : 0));
		if (pr_token_is_meant(text)) {
			identity->ambiguous |=
				identity->token.size > 0 && !rt_bytes_equal(identity->token, text);
			identity->token = text;
		}
		other = bearer ? text : other;
	}
	if (identity->token.size > 0) {
		return;
	}
	identity->token = cookie_find(request, true);
	if (identity->token.size == 0 && request->conn->base.stream.tls == NULL) {
		identity->token = cookie_find(request, false);
	}
	identity->by_cookie =
		identity->token.size > 0 &&
		!td_jwt_names_issuer(td_auth_issuers(request->server->options.auth), other);
	identity->token = identity->by_cookie ? identity->token : other;
}

/* ---- what applications see ---- */
/* Returns the cookies other than the login cookie, or NULL if there are none. */
static char *http_auth_other_cookies(struct td_request *request, const char *rest)
{
	char *others = RT_MUST(rt_arena_alloc(&request->arena, 2 * strlen(rest) + 1));
	size_t size = 0;
	for (struct rt_bytes one; (one = cookie_next(&rest)).size > 0;) {
		if (!cookie_begins(one, COOKIE) && !cookie_begins(one, SECURE COOKIE)) {
			memcpy(others + size, "; ", 2);
			memcpy(others + size + 2, one.data, one.size);
			size += one.size + 2;
		}
	}
	others[size] = '\0';
	return size == 0 ? NULL : others + 2;
}

static bool http_auth_has_token(const struct td_http_identity *identity, const char *value)
{
	return pr_token_find(value, PR_TOKEN_DIGITS) != NULL ||
	       (td_caller_subject(&identity->caller) != NULL &&
		       memmem(value, strlen(value), identity->token.data, identity->token.size) !=
			       NULL);
}

/* If the header occurs several times with different values, they are joined (RFC 9110, 5.3). Values
 * that contain a token are left out. */
const char *td_http_auth_redacted_header(struct td_request *request, const char *name)
{
	bool cookie = strcasecmp(name, "Cookie") == 0, differ = false;
	struct td_field *lines = NULL, **end = &lines;
	for (const struct td_field *at = request->head.headers; at != NULL; at = at->next) {
		char *value = strcasecmp(at->name, name) == 0 ? at->value : NULL;
		if (value != NULL && cookie && strstr(value, COOKIE) != NULL) {
			value = http_auth_other_cookies(request, value);
		}
		if (value != NULL && !http_auth_has_token(&request->identity, value)) {
			*end = RT_MUST(rt_arena_alloc(&request->arena, sizeof(**end)));
			**end = (struct td_field){.name = at->name, .value = value};
			end = &(*end)->next;
			differ = differ || strcmp(lines->value, value) != 0;
		}
	}
	return differ          ? td_fields_join(lines, name, cookie ? "; " : ", ", &request->arena)
	       : lines != NULL ? lines->value
			       : NULL;
}

/* ---- rejections ---- */
void td_http_auth_challenge(struct td_request *request, int status)
{
	troupe_http_header(&request->http, "WWW-Authenticate",
		status == 403 ? "Bearer realm=\"troupe\", error=\"insufficient_scope\""
		: request->identity.token.size > 0
			? "Bearer realm=\"troupe\", error=\"invalid_token\""
			: "Bearer realm=\"troupe\"");
}

/* The audit log gets the route's pattern, not the path as sent, which may contain anything, even a
 * token. */
static void http_auth_reject(struct td_request *request, const struct pr_answer *refusal)
{
	const struct td_route *route = request->match.route;
	char what[200] = "HTTP, no such route";
	if (route != NULL) {
		snprintf(what, sizeof(what), "%s %s", route->route->method, route->route->path);
	}
	td_auth_audit_denial(
		request->server->options.auth, &request->identity.caller, what, refusal);
	ac_exchange_begin(&request->http);
	request->http.headers = NULL;
	td_answer_refuse(request, refusal);
}

static void http_auth_reject_text(struct td_request *request, uint32_t code, const char *text)
{
	const struct pr_answer refusal = {.code = code, .error = rt_bytes_str(text)};
	http_auth_reject(request, &refusal);
}

void td_http_auth_forbid(struct td_request *request, const char *permission)
{
	char text[400];
	const char *name = td_caller_name(&request->identity.caller);
	snprintf(text, sizeof(text), "the token %s lacks the permission \"%s\"",
		name == NULL ? "" : name, permission);
	http_auth_reject_text(request, TROUPE__CODE__CODE_FORBIDDEN, text);
}

bool td_http_auth_may(const struct td_request *request, uint32_t kind, const char *type,
	const char *id, const char *name)
{
	const struct pr_call in = {.kind = kind,
		.type = rt_bytes_str(type),
		.id = rt_bytes_str(id),
		.name = rt_bytes_str(name)};
	return td_auth_may(request->server->options.auth, &request->identity.caller, &in);
}

/* ---- identifying the caller ---- */

/* The CSRF check. Returns false if the request comes from a page of another origin, or is a write
 * of unknown origin. Browsers send Sec-Fetch-Site over https and on loopback, and Origin with every
 * write. */
static bool http_auth_check_page(struct td_request *request)
{
	const char *site = request->head.known[TD_HEADER_FETCH_SITE];
	const char *origin = request->head.known[TD_HEADER_ORIGIN];
	const char *host = request->head.known[TD_HEADER_HOST];
	bool ours = origin != NULL && td_origins_same(origin, host) &&
		    (request->conn->base.stream.tls == NULL || strncmp(origin, "https:", 6) == 0);
	const char *method = request->head.method;
	request->identity.trusted_origin = site != NULL ? strcmp(site, "same-origin") == 0 : ours;
	return request->identity.trusted_origin ||
	       ((strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0) && origin == NULL &&
		       (site == NULL || strcmp(site, "none") == 0));
}

/* Returns true if the request has to wait for a token lookup. */
static bool http_auth_check_token(struct td_request *request, struct pr_answer *out_refusal)
{
	struct td_http_server *server = request->server;
	struct td_http_identity *identity = &request->identity;
	struct td_auth_state *auth_state = &request->conn->auth_state;
	bool waited =
		identity->awaits || server->awaiting >= TD_AWAITING_MAX || server->net.stopping;
	enum td_auth_result found = td_auth_identify(server->options.auth, auth_state,
		identity->token, waited, &identity->caller, out_refusal);
	if (found == TD_AUTH_DENIED && !identity->awaits && auth_state->awaited != NULL) {
		/* The JWT may have a new key, for which the request could not wait. */
		out_refusal->code = TROUPE__CODE__CODE_UNAVAILABLE;
	}
	identity->awaits = found == TD_AUTH_PENDING;
	if (identity->awaits) {
		server->awaiting++;
		td_auth_await(server->options.auth, auth_state, td_http_deferred_call(request));
	} else if (found == TD_AUTH_OK) {
		out_refusal->code = TROUPE__CODE__CODE_OK;
	}
	return identity->awaits;
}

/* Returns true if a login route must report this authentication error. A page that is told that
 * nobody is signed in discards its cookie, which must not happen for a transient failure. */
static bool login_reports_error(const struct td_builtin_route *builtin, uint32_t code)
{
	return code != TROUPE__CODE__CODE_OK &&
	       (builtin->handle == td_login_begin ||
		       (builtin->handle == td_login_show &&
			       code != TROUPE__CODE__CODE_UNAUTHENTICATED &&
			       code != TROUPE__CODE__CODE_FORBIDDEN));
}

bool td_http_authenticate(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	struct td_http_identity *identity = &request->identity;
	struct pr_answer refusal = {0};
	bool required = td_auth_required(request->server->options.auth);
	if (!identity->awaits) {
		http_auth_find_token(request);
	}
	if (identity->ambiguous) {
		ac_exchange_begin(&request->http);
		td_request_fail(request, 400,
			"the header Authorization is given twice, with different tokens");
		return false;
	}
	if (http_auth_check_token(request, &refusal)) {
		return true;
	}
	/* To test that the token is valid, ask whether it may make a KIND_TYPES call. Every token
	 * may, except an invitation (the token with which a new node joins). */
	bool good = refusal.code == TROUPE__CODE__CODE_OK &&
		    td_http_auth_may(request, TROUPE__KIND__KIND_TYPES, "", "", "");
	td_http_conn_set_trusted(request->conn, good || !required);
	identity->trusted_origin = !identity->by_cookie;
	if (route != NULL && route->builtin != NULL && route->builtin->open) {
		identity->refusal = refusal.error.size == 0
					    ? NULL
					    : rt_arena_copy(&request->arena, refusal.error.data,
						      refusal.error.size);
		if (!login_reports_error(route->builtin, refusal.code)) {
			if (!good) {
				td_caller_done(&identity->caller);
			}
			return true;
		}
	}
	if (refusal.code != TROUPE__CODE__CODE_OK) {
		http_auth_reject(request, &refusal);
	} else if (!good && identity->caller.principal != NULL) {
		http_auth_reject_text(request, TROUPE__CODE__CODE_FORBIDDEN,
			"this token is an invitation, which can only be used to join the cluster");
	} else if (!good) {
		http_auth_reject_text(request, TROUPE__CODE__CODE_UNAUTHENTICATED,
			"this node needs a token: send Authorization: Bearer TOKEN");
	} else if (identity->by_cookie && !http_auth_check_page(request)) {
		http_auth_reject_text(request, TROUPE__CODE__CODE_FORBIDDEN, TD_NOT_OUR_PAGE);
	} else {
		return true;
	}
	return false;
}

/* ---- signing in and out ---- */
static void login_set_cookie(struct td_request *request, const char *token, bool secure)
{
	char name[COOKIE_CHARS], text[COOKIE_MAX + 128];
	cookie_name(request, secure, name);
	snprintf(text, sizeof(text), "%s=%s; Path=/; HttpOnly; SameSite=Strict%s%s", name, token,
		secure ? "; Secure" : "", token[0] == '\0' ? "; Max-Age=0" : "");
	troupe_http_header(&request->http, "Set-Cookie", text);
	explicit_bzero(text, sizeof(text));
}

static bool login_is_secure(const struct td_request *request)
{
	const char *origin = request->head.known[TD_HEADER_ORIGIN];
	return request->conn->base.stream.tls != NULL ||
	       (origin != NULL && strncmp(origin, "https:", 6) == 0);
}

void td_login_show(struct td_request *request)
{
	struct pr_buffer text = {0};
	td_auth_describe(request->server->options.auth, &request->identity.caller, &text);
	text.size--; /* removes the closing brace */
	if (request->identity.refusal != NULL) {
		pr_buffer_str(&text, ",\"refusal\":");
		pr_buffer_json_string(&text, rt_bytes_str(request->identity.refusal));
	}
	if (td_auth_issuers(request->server->options.auth) != NULL) {
		pr_json_key(&text, "logins");
		td_issuers_print_logins(td_auth_issuers(request->server->options.auth), &text);
	}
	pr_buffer_str(&text, ",\"routes\":");
	uint32_t absent = td_pages_have_examples(request->server) ? 0 : TD_GROUP_EXAMPLES;
	td_groups_print(request->server->groups & ~absent, &text);
	pr_buffer_str(&text, "}");
	troupe_http_header(&request->http, "Cache-Control", "no-store");
	troupe_http_respond_text(&request->http, 200, NULL, text.data, text.size);
	pr_buffer_clear(&text);
}

void td_login_begin(struct td_request *request)
{
	const struct td_http_identity *identity = &request->identity;
	const struct rt_bytes bare = pr_token_bare(identity->token);
	const bool is_jwt = td_caller_subject(&identity->caller) != NULL;
	char token[COOKIE_MAX + 1];
	if (is_jwt &&
		snprintf(token, sizeof(token), "%.*s", RT_BYTES_ARG(bare)) > (int)COOKIE_MAX) {
		td_request_fail(request, 400,
			"the JWT has more than the 4,000 characters that fit into a cookie; let "
			"the provider put fewer claims into it");
		return;
	}
	if (identity->by_cookie || identity->caller.principal == NULL ||
		(!is_jwt && pr_token_read(identity->token, token) != NULL)) {
		http_auth_reject_text(request, TROUPE__CODE__CODE_UNAUTHENTICATED,
			"signing in needs a token from troupe token add; send it as Authorization: "
			"Bearer TOKEN");
		return;
	}
	login_set_cookie(request, token, login_is_secure(request));
	explicit_bzero(token, sizeof(token));
	td_login_show(request);
}

void td_login_end(struct td_request *request)
{
	login_set_cookie(request, "", login_is_secure(request));
	troupe_http_respond(&request->http, 204, NULL);
}
