/* token_limits.c - enforces a token's connection share, rate limit and command permission before a
 * request's body is read. */
#include "cmd/trouped/http/token_limits.h"

#include <stdio.h>

#include "actors/call/timer_calls.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/sse.h"
#include "proto/troupe.pb-c.h"

static void limits_reject(struct td_request *request, const char *why, uint32_t retry_after_ms)
{
	ac_exchange_begin(&request->http);
	request->http.headers = NULL;
	if (td_request_wants_sse(request)) {
		td_sse_respond_retry(request, why);
		request->limited = true;
	} else {
		td_answer_refuse(request, &(struct pr_answer){.code = TROUPE__CODE__CODE_BUSY,
						  .retry_after_ms = retry_after_ms,
						  .error = rt_bytes_str(why)});
	}
}

void td_limits_reject_share(struct td_request *request, const char *what)
{
	char why[200];
	snprintf(why, sizeof(why), TD_SHARE_EXCEEDED, td_caller_name(&request->identity.caller),
		what);
	limits_reject(request, why, 0);
}

/* Counts the connection against the fair share of the first token that it presents. Returns false,
 * and rejects the request, if that token has used up its share. */
static bool limits_admit_connection(struct td_request *request)
{
	struct td_http_conn *conn = request->conn;
	const struct td_net_limits *limits = &request->server->net.options.limits;
	struct td_principal *owner = td_share_owner(&request->identity.caller);
	if (owner == NULL || conn->owner != NULL || conn->base.slot != TD_SLOT_ADMITTED) {
		return true;
	}
	if (td_share_has_descriptor(owner, (uint64_t)limits->ceiling) &&
		td_share_take(owner, TD_SHARE_HTTP_CONNECTIONS, 1, limits->connections)) {
		conn->owner = owner;
		return true;
	}
	conn->close_after = true;
	td_http_conn_set_trusted(conn, false);
	td_limits_reject_share(request, "connections");
	return false;
}

static bool limits_admit_rate(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	char why[TD_RATE_TEXT];
	if (route != NULL && route->builtin != NULL && route->builtin->open) {
		return true;
	}
	uint32_t wait_ms = td_auth_prepay(&request->identity.caller, why);
	if (wait_ms > 0) {
		limits_reject(request, why, wait_ms);
	}
	return wait_ms == 0;
}

/* Checks the permission before the body is read, for built-in routes that send a command. An
 * application's route may make any call or none, so it can only be checked when it runs. */
static bool limits_admit_command(struct td_request *request)
{
	const struct td_route *route = request->match.route;
	const char *const *path = request->match.path;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND, .json = true};
	if (request->head.complete || request->http.want != AC_EXCHANGE_NOTHING ||
		route->builtin == NULL) {
		return true;
	}
	if (route->builtin->handle == td_timers_add_schedule) {
		in.type = rt_bytes_str(AC_TIMERS_TYPE);
		in.id = rt_bytes_str(AC_TIMERS_ALL);
		in.name = rt_bytes_str("Add");
	} else if (route->builtin->handle == td_v1_command && path[0][0] != '$') {
		/* System types, whose names begin with $, are not checked here: their permission
		 * depends on the payload. */
		in.type = rt_bytes_str(path[0]);
		in.id = rt_bytes_str(path[1]);
		in.name = rt_bytes_str(path[2]);
	} else {
		return true;
	}
	struct td_auth *auth = request->server->options.auth;
	if (td_auth_may(auth, &request->identity.caller, &in)) {
		return true;
	}
	request->call = (struct ac_call){.in = in};
	td_auth_deny(auth, &request->identity.caller, &request->call);
	return !td_answer_failed(request);
}

bool td_limits_admit(struct td_request *request, bool identified)
{
	if (request->identity.caller.principal == NULL ||
		(!identified && request->http.status != 403)) {
		return identified;
	}
	/* Checks `identified` before the rate limit: a cross-site page must not use up the rate
	 * limit of the token in the browser's cookie. */
	return limits_admit_connection(request) && identified && limits_admit_rate(request) &&
	       limits_admit_command(request);
}
