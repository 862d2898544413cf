#include "cmd/trouped/http/token_limits.h"

#include <stdio.h>
#include <string.h>

#include "actors/contract/timer_calls.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/sse.h"
#include "proto/troupe.pb-c.h"

static void limits_reject(struct td_request *request, const char *why, uint32_t retry_after_ms)
{
	ac_exchange_begin(&request->http);
	request->http.headers = NULL;
	if (td_request_follows(request)) {
		td_stream_put_off(request, why);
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
	snprintf(why, sizeof(why), TD_SHARE_EXCEEDED, td_caller_name(&request->who.caller), what);
	limits_reject(request, why, 0);
}

/* A connection counts for the first token that it shows. */
static bool limits_admit_connection(struct td_request *request)
{
	struct td_client *client = request->client;
	const struct td_seats *seats = &request->gateway->seats;
	struct td_principal *owner = td_share_owner(&request->who.caller);
	if (owner == NULL || client->owner != NULL || client->seat != TD_SEAT_REQUESTS) {
		return true;
	}
	if (td_share_has_descriptor(owner, (uint64_t)seats->ceiling) &&
		td_share_take(owner, TD_SHARE_HTTP_CONNECTIONS, 1, seats->most[TD_SEAT_REQUESTS])) {
		client->owner = owner;
		return true;
	}
	client->ends = true;
	td_seats_know(client, false);
	td_limits_reject_share(request, "connections");
	return false;
}

static bool limits_admit_rate(struct td_request *request)
{
	const struct td_route *route = request->routed.route;
	char why[TD_RATE_TEXT];
	if (route != NULL && route->native != NULL && route->native->open) {
		return true;
	}
	uint32_t wait_ms = td_auth_prepay(&request->who.caller, why);
	if (wait_ms > 0) {
		limits_reject(request, why, wait_ms);
	}
	return wait_ms == 0;
}

/* The routes of an application may make any call or none, so their permissions are only known once
 * they run. The node's own routes that read a body are checked here. */
static bool limits_admit_command(struct td_request *request)
{
	const struct td_route *route = request->routed.route;
	const char *const *path = request->routed.path;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND, .json = true};
	if (request->front.whole || request->http.want != AC_EXCHANGE_NOTHING ||
		route->native == NULL) {
		return true;
	}
	if (route->native->handle == td_timers_add_schedule) {
		in.type = rt_bytes_str(AC_TIMERS_TYPE);
		in.id = rt_bytes_str(AC_TIMERS_ALL);
		in.name = rt_bytes_str("Add");
	} else if (route->native->handle == td_v1_command && path[0][0] != '$') {
		/* For the types that begin with $ the permission depends on the payload. */
		in.type = rt_bytes_str(path[0]);
		in.id = rt_bytes_str(path[1]);
		in.name = rt_bytes_str(path[2]);
	} else {
		return true;
	}
	struct td_auth *auth = request->gateway->options.auth;
	if (td_auth_may(auth, &request->who.caller, &in)) {
		return true;
	}
	request->call = (struct ac_call){.in = in};
	td_auth_deny(auth, &request->who.caller, &request->call);
	return !td_answer_failed(request);
}

bool td_limits_admit(struct td_request *request, bool identified)
{
	if (request->who.caller.principal == NULL || (!identified && request->http.status != 403)) {
		return identified;
	}
	/* A foreign page must not use up the rate of the cookie that the browser adds. */
	return limits_admit_connection(request) && identified && limits_admit_rate(request) &&
	       limits_admit_command(request);
}
