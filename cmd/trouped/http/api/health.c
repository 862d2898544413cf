/*
 * health.c - the probes for load balancers and process supervisors: /health/started, /health/live
 * and /health/ready.
 *
 * Readiness depends on the status of the shard threads. A thread that is stuck in a defective
 * aggregate never responds. So the silence is timed from the first unanswered status call, and once
 * it has lasted too long, probes fail without making a call. The alerts (alerts/alerts.h) detect
 * such a thread without any probe.
 */
#include <jansson.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/http/api/builtin_routes.h"
#include "cmd/trouped/http/http_core.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

#define SILENT_MS 2000u /* a node whose shard thread is silent for longer is not ready */
/* how long the readiness result is cached for callers who may not see why a node is not ready */
#define FRESH_MS  100u
/* how long readiness is cached, instead of FRESH_MS, while the shard threads are being asked for
 * their status */
#define STALE_MS  1000u
#define STUCK_MS  30000u /* a node whose shard thread is silent for longer needs a restart */

static uint64_t silent_ms(const struct td_http_server *server)
{
	uint64_t now = rt_clock_now_ms();
	uint64_t asked = server->status_asked_ms == 0 || now < server->status_asked_ms
				 ? 0
				 : now - server->status_asked_ms;
	uint64_t seen = td_alerts_silent_ms(server->options.alerts);
	return asked > seen ? asked : seen;
}

static void health_unavailable(struct td_request *request, const char *why)
{
	troupe_http_header(&request->http, "Retry-After", "1");
	troupe_http_fail(&request->http, 503, "%s", why);
}

/* Responds with 503, and returns true, while the node has no data yet or is opening its store,
 * which may take minutes. The node has no shard threads to ask during that time. */
static bool health_fail_not_open(struct td_request *request)
{
	struct sh_node *node = request->server->options.node;
	char why[1024];
	bool shut = node != NULL && sh_node_unavailable(node, why, sizeof(why));
	if (shut) {
		health_unavailable(request, why);
	}
	return shut;
}

static bool health_may_see(const struct td_request *request)
{
	return !request->cors.unknown_host &&
	       td_http_auth_may(request, TROUPE__KIND__KIND_STATUS, "", "", "");
}

/* Hides the reason for a 503 from callers who lack the status permission. */
static void health_redact(struct td_request *request)
{
	struct troupe_http *http = &request->http;
	if (http->want == AC_EXCHANGE_RESPONSE && http->status == 503 && !health_may_see(request)) {
		ac_exchange_begin(http);
		troupe_http_fail(http, 503,
			"not ready; to see why, send a token with the status permission");
	}
}

bool td_health_is_path(const char *path)
{
	return strcmp(path, "/health/started") == 0 || strcmp(path, "/health/live") == 0 ||
	       strcmp(path, "/health/ready") == 0;
}

void td_health_started(struct td_request *request)
{
	const struct sh_node *node = request->server->options.node;
	if (node != NULL && !sh_node_started(node) && health_fail_not_open(request)) {
		health_redact(request);
		return;
	}
	troupe_http_respond_text(&request->http, 200, NULL, "{\"started\":true}", 16);
}

void td_health_live(struct td_request *request)
{
	if (silent_ms(request->server) > STUCK_MS) {
		health_unavailable(request, "a shard thread has not responded for more than 30 s");
		health_redact(request);
	} else {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"live\":true}", 13);
	}
}

/* ---- ready ---- */

/* A node whose process manager has stopped is not ready, because that manager's commands are not
 * sent. */
static bool health_fail_halted(struct td_request *request, const json_t *status)
{
	size_t i, j;
	json_t *thread, *process;
	json_array_foreach(json_object_get(status, PR_FIELD(threads)), i, thread)
	{
		json_array_foreach(json_object_get(thread, PR_FIELD(processes)), j, process)
		{
			if (cmd_text_of(process, PR_FIELD(halted))[0] != '\0') {
				troupe_http_fail(&request->http, 503,
					"the process manager %s has stopped: %s",
					cmd_text_of(process, PR_FIELD(name)),
					td_auth_may_see_process(&request->identity.caller,
						cmd_text_of(process, PR_FIELD(name)))
						? cmd_text_of(process, PR_FIELD(halted))
						: "the reason needs a token with the preset "
						  "operate");
				return true;
			}
		}
	}
	return false;
}

/* Returns true for the states in which a projection silently serves stale data. A pause does not
 * count, because an operator chose it, nor does a missing database, which makes every query
 * fail. */
static bool health_is_stalled(const char *state)
{
	return strcmp(state, "stopped") == 0 || strcmp(state, "outdated") == 0 ||
	       strcmp(state, "waiting for the feed") == 0;
}

static bool health_fail_stalled(struct td_request *request)
{
	const struct td_view_hooks *views = &request->server->options.views;
	struct pr_buffer text = {0};
	if (views->status == NULL) {
		return false;
	}
	views->status(views->arg, &text);
	json_t *list = json_loadb(text.data, text.size, 0, NULL);
	json_t *view;
	size_t i;
	bool stalled = false;
	json_array_foreach(list, i, view)
	{
		stalled = health_is_stalled(cmd_text_of(view, PR_FIELD(state)));
		if (stalled) {
			troupe_http_fail(&request->http, 503, "the view %s is stalled: %s",
				cmd_text_of(view, PR_FIELD(name)),
				cmd_text_of(view, PR_FIELD(state)));
			break;
		}
	}
	json_decref(list);
	pr_buffer_clear(&text);
	return stalled;
}

/* Fails the probe if a shard has no known leader. The count comes from `status`, because asking the
 * shard threads again would block if one is stuck. */
static bool health_fail_leaderless(struct td_request *request, const json_t *status)
{
	uint64_t sum = cmd_sum_of(json_object_get(status, PR_FIELD(threads)), PR_FIELD(leaderless));
	if (sum > 0) {
		health_unavailable(request, "this node knows no leader for some shards");
	}
	return sum > 0;
}

/* A node with a full disk accepts no commands. In a cluster, other nodes take over its shards. */
static bool health_fail_disk_full(struct td_request *request, const json_t *status)
{
	const json_t *store = json_object_get(status, PR_FIELD(store));
	bool low = cmd_flag_of(store, PR_FIELD(spaceLow));
	if (low) {
		troupe_http_fail(&request->http, 503,
			"disk space is low: %lld MiB are free, and this node takes no commands",
			(long long)cmd_number_of(store, PR_FIELD(freeBytes)) >> 20);
	}
	return low;
}

/* Fails the probe if the node is being refilled after data loss, or if its disk is faulty and it
 * leads no shard. A node whose shards no other node can take over stays ready, or the load balancer
 * would have no node left. */
static bool health_fail_sick(struct td_request *request, const json_t *status)
{
	const json_t *store = json_object_get(status, PR_FIELD(store));
	const json_t *threads = json_object_get(status, PR_FIELD(threads));
	if (cmd_text_of(store, PR_FIELD(refilling))[0] != '\0') {
		troupe_http_fail(&request->http, 503,
			"the node has lost data, and the other nodes refill it");
		return true;
	}
	bool fails = cmd_flag_of(store, PR_FIELD(sick));
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *groups =
			json_object_get(json_array_get(threads, i), PR_FIELD(groups));
		fails = fails && cmd_number_of(groups, PR_FIELD(led)) == 0;
	}
	if (fails) {
		troupe_http_fail(&request->http, 503, "the node's disk is sick: %s",
			cmd_text_of(store, PR_FIELD(ailment)));
	}
	return fails;
}

static void health_evaluate(struct td_request *request, bool writes, bool views)
{
	const struct td_http_server_options *options = &request->server->options;
	const struct troupe_http_answer *answer = &request->in.answer;
	json_t *status = json_loadb(answer->json, answer->json_size, 0, NULL);
	if (cmd_number_of(status, PR_FIELD(silentMs)) > SILENT_MS &&
		json_object_get(status, PR_FIELD(threads)) == NULL) {
		health_unavailable(request, "a shard thread is not responding");
	} else if (health_fail_leaderless(request, status) || health_fail_sick(request, status)) {
		/* One of these two checks has responded with 503, so skip the others. */
	} else if (views && options->caught_up != NULL && !options->caught_up(options->views.arg)) {
		health_unavailable(request, "the views have not caught up");
	} else if (!(writes && (health_fail_disk_full(request, status) ||
				       health_fail_halted(request, status))) &&
		   !(views && health_fail_stalled(request))) {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"ready\":true}", 14);
	}
	json_decref(status);
}

/* The probe needs no token, so frequent probes get a cached result and cannot keep the shard
 * threads busy. */
static bool health_respond_cached(struct td_request *request, const struct td_ready_cache *last)
{
	const struct td_http_server *server = request->server;
	if (last->at_ms == 0 || health_may_see(request) ||
		td_http_loop_of(request->conn)->now_ms - last->at_ms >=
			(server->status_asked_ms != 0 ? STALE_MS : FRESH_MS)) {
		return false;
	}
	if (last->ready) {
		troupe_http_respond_text(&request->http, 200, NULL, "{\"ready\":true}", 14);
	} else {
		health_unavailable(request, "");
	}
	return true;
}

void td_health_ready(struct td_request *request)
{
	struct td_http_server *server = request->server;
	const char *role = td_fields_find(request->head.parameters, "role");
	bool writes = role == NULL || strcmp(role, "write") == 0;
	bool views = role == NULL || strcmp(role, "view") == 0;
	struct td_ready_cache *cached = &server->ready_cache[writes && views ? 0 : writes ? 1 : 2];
	if (!writes && !views) {
		troupe_http_invalid(&request->http, "role", "expected write or view");
	} else if (request->in.step > 0) {
		health_evaluate(request, writes, views);
		*cached = (struct td_ready_cache){
			td_http_loop_of(request->conn)->now_ms, request->http.status == 200};
	} else if (health_fail_not_open(request) || health_respond_cached(request, cached)) {
		/* health_fail_not_open or health_respond_cached has set the response. */
	} else if (!td_auth_ready(server->options.auth)) {
		health_unavailable(request, "this node has not loaded the cluster's tokens yet");
		/* Skip health_redact: no token can be checked yet, so every caller sees this
		 * reason. */
		return;
	} else if (silent_ms(server) > SILENT_MS) {
		health_unavailable(request, "a shard thread is not responding");
	} else {
		server->status_asked_ms =
			server->status_asked_ms != 0 ? server->status_asked_ms : rt_clock_now_ms();
		td_v1_call(request, TROUPE__KIND__KIND_STATUS, "", "", PR_FIELD(threads), NULL);
	}
	health_redact(request);
}
