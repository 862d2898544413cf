/* What balancers and those who start processes ask: /health/started, /health/live, /health/ready.
 *
 * Whether a node can be of use is known by its workers. One that is kept busy for ever by a defect
 * of an aggregate does not answer: from the first question that nobody answered on the clock runs,
 * and no other one waits for it. It is noticed without any question too (alerts.h). */
#include <jansson.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

#define SILENT_MS 2000u  /* until the node is of no use */
#define FRESH_MS  100u   /* a verdict is good so long for those who are told no reasons, */
#define STALE_MS  1000u  /* and so long while the next is asked for */
#define STUCK_MS  30000u /* until only a restart helps */

static uint64_t silent_ms(const struct td_gateway *gateway)
{
	uint64_t now = rt_clock_now_ms();
	uint64_t asked =
		gateway->asked_ms == 0 || now < gateway->asked_ms ? 0 : now - gateway->asked_ms;
	uint64_t seen = td_alerts_silent_ms(gateway->options.alerts);
	return asked > seen ? asked : seen;
}

static void respond_not(struct td_request *request, const char *why)
{
	troupe_http_header(&request->http, "Retry-After", "1");
	troupe_http_fail(&request->http, 503, "%s", why);
}

/* The node has no data yet, or opens its store, which may take minutes: it has no workers to
 * ask. */
static bool say_shut(struct td_request *request)
{
	struct sh_node *node = request->gateway->options.node;
	char why[1024];
	bool shut = node != NULL && sh_node_shut(node, why, sizeof(why));
	if (shut) {
		respond_not(request, why);
	}
	return shut;
}

static bool health_may_see(const struct td_request *request)
{
	return !request->cors.unknown_host &&
	       td_caller_may(request, TROUPE__KIND__KIND_STATUS, "", "", "");
}

/* Why not is for those who may see how the node stands. */
static void health_keep_reasons(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	if (http->want == AC_EXCHANGE_RESPONSE && http->status == 503 && !health_may_see(request)) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 503, "not now; a token with the right status is told why");
	}
}

bool td_health_is_path(const char *path)
{
	return strcmp(path, "/health/started") == 0 || strcmp(path, "/health/live") == 0 ||
	       strcmp(path, "/health/ready") == 0;
}

void td_health_started(struct td_request *request)
{
	const struct sh_node *node = request->gateway->options.node;
	if (node != NULL && !sh_node_started(node) && say_shut(request)) {
		health_keep_reasons(request);
		return;
	}
	troupe_http_respond_text(&request->http, 200, NULL, "{\"started\":true}", 16);
}

void td_health_live(struct td_request *request)
{
	if (silent_ms(request->gateway) > STUCK_MS) {
		respond_not(request, "a worker has not answered for more than 30 s");
		health_keep_reasons(request);
	} else {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"live\":true}", 13);
	}
}

/* ---- ready ---- */

/* A node whose process manager has stopped is not ready: its orders are missing. */
static bool say_halted(struct td_request *request, const json_t *status)
{
	size_t i, j;
	json_t *worker, *process;
	json_array_foreach(json_object_get(status, "workers"), i, worker)
	{
		json_array_foreach(json_object_get(worker, "processes"), j, process)
		{
			if (cmd_text_of(process, "halted")[0] != '\0') {
				troupe_http_fail(&request->http, 503,
					"the process manager %s has stopped: %s",
					cmd_text_of(process, "name"),
					td_auth_may_see_process(
						&request->who.caller, cmd_text_of(process, "name"))
						? cmd_text_of(process, "halted")
						: "a token with the role operate is told why");
				return true;
			}
		}
	}
	return false;
}

/* In these states a projection answers with old data and nobody is told. A pause was ordered by
 * somebody, and a missing database fails each question. */
static bool stands_still(const char *state)
{
	return strcmp(state, "stopped") == 0 || strcmp(state, "outdated") == 0 ||
	       strcmp(state, "waiting for the feed") == 0;
}

static bool say_still(struct td_request *request)
{
	const struct td_listener_views *views = &request->gateway->options.views;
	struct pr_text text = {0};
	if (views->status == NULL) {
		return false;
	}
	views->status(views->arg, &text);
	json_t *list = json_loadb(text.data, text.size, 0, NULL);
	json_t *view;
	size_t i;
	bool still = false;
	json_array_foreach(list, i, view)
	{
		still = stands_still(cmd_text_of(view, "state"));
		if (still) {
			troupe_http_fail(&request->http, 503, "the view %s stands still: %s",
				cmd_text_of(view, "name"), cmd_text_of(view, "state"));
			break;
		}
	}
	json_decref(list);
	pr_text_clear(&text);
	return still;
}

/* As the workers said with the rest: to ask them here would wait for one that is stuck. */
static bool say_leaderless(struct td_request *request, const json_t *status)
{
	size_t i;
	json_int_t sum = 0;
	json_t *worker;
	json_array_foreach(json_object_get(status, "workers"), i, worker)
	{
		sum += json_integer_value(json_object_get(worker, "leaderless"));
	}
	if (sum > 0) {
		respond_not(request, "not every shard has a leader that is known here");
	}
	return sum > 0;
}

/* It takes no commands; in a cluster others do, and lead its shards. */
static bool say_full(struct td_request *request, const json_t *status)
{
	const json_t *store = json_object_get(status, "store");
	bool low = json_is_true(json_object_get(store, "spaceLow"));
	if (low) {
		troupe_http_fail(&request->http, 503,
			"disk space is low: %lld MiB are free, and this node takes no commands",
			(long long)json_integer_value(json_object_get(store, "freeBytes")) >> 20);
	}
	return low;
}

static void health_look(struct td_request *request, bool writes, bool views)
{
	const struct td_gateway_options *options = &request->gateway->options;
	const struct troupe_http_answer *answer = &request->in.answer;
	json_t *status = json_loadb(answer->json, answer->json_size, 0, NULL);
	if (json_integer_value(json_object_get(status, "silentMs")) > SILENT_MS &&
		json_object_get(status, "workers") == NULL) {
		respond_not(request, "a worker does not answer");
	} else if (say_leaderless(request, status)) {
		/* Nothing else counts then. */
	} else if (views && options->settled != NULL && !options->settled(options->views.arg)) {
		respond_not(request, "the views have not caught up");
	} else if (!(writes && (say_full(request, status) || say_halted(request, status))) &&
		   !(views && say_still(request))) {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"ready\":true}", 14);
	}
	json_decref(status);
}

/* Anybody may ask, so asking often must not keep the workers busy. */
static bool health_repeats(struct td_request *request, const struct td_verdict *last)
{
	const struct td_gateway *gateway = request->gateway;
	if (last->at_ms == 0 || health_may_see(request) ||
		gateway->now_ms - last->at_ms >= (gateway->asked_ms != 0 ? STALE_MS : FRESH_MS)) {
		return false;
	}
	if (last->ready) {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"ready\":true}", 14);
	} else {
		respond_not(request, "");
	}
	return true;
}

void td_health_ready(struct td_request *request)
{
	struct td_gateway *gateway = request->gateway;
	const char *role = td_front_value(request->front.parameters, "role");
	bool writes = role == NULL || strcmp(role, "write") == 0;
	bool views = role == NULL || strcmp(role, "view") == 0;
	struct td_verdict *verdict = &gateway->verdicts[writes && views ? 0 : writes ? 1 : 2];
	if (!writes && !views) {
		troupe_http_invalid(&request->http, "role", "expected write or view");
	} else if (request->in.step > 0) {
		health_look(request, writes, views);
		*verdict = (struct td_verdict){gateway->now_ms, request->http.status == 200};
	} else if (say_shut(request) || health_repeats(request, verdict)) {
		/* No worker is asked. */
	} else if (!td_auth_ready(gateway->options.auth)) {
		respond_not(request, "the cluster's tokens are not known here");
		return; /* which everybody is told, since nobody can show a right now */
	} else if (silent_ms(gateway) > SILENT_MS) {
		respond_not(request, "a worker does not answer");
	} else {
		gateway->asked_ms = gateway->asked_ms != 0 ? gateway->asked_ms : rt_clock_now_ms();
		troupe_http_query(&request->http, "", "", "", NULL);
		request->kind = TROUPE__KIND__KIND_STATUS;
	}
	health_keep_reasons(request);
}
