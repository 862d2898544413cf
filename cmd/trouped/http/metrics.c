/* metrics.c - counts HTTP connections, calls and responses, and serves /metrics and /v1/history. */
#include "cmd/trouped/http/metrics.h"

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/route_groups.h"
#include "proto/troupe.pb-c.h"

/* The indexes under which responses are counted: requests that match no route, static pages, and
 * from FIRST_ROUTE on the router's routes. */
enum {
	NO_ROUTE,
	PAGE,
	FIRST_ROUTE
};

/* ---- callbacks on the metrics thread ---- */
static void http_metrics_status(void *arg, struct ac_call *call)
{
	const struct td_http_server_options *options = &((struct td_http_server *)arg)->options;
	if (options->node != NULL) {
		sh_node_submit(options->node, call);
	} else {
		options->views.take(options->views.arg, call);
	}
}

static void http_metrics_views(void *arg, struct pr_buffer *out)
{
	const struct td_view_hooks *views = &((struct td_http_server *)arg)->options.views;
	if (views->status != NULL) {
		views->status(views->arg, out);
	} else {
		pr_buffer_str(out, "[]");
	}
}

static void http_metrics_connections(void *arg, struct td_server_stats *out)
{
	const struct td_http_server *server = arg;
	const struct td_net_limits *limits = &server->net.options.limits;
	uint32_t streams = server->streams;
	struct td_rpc_server_stats rpc = {0};
	if (server->options.rpc_server != NULL) {
		td_rpc_server_stats(server->options.rpc_server, &rpc);
	}
	*out = (struct td_server_stats){
		.rpc = {rpc.connections, rpc.connections_max, rpc.refused_connections},
		.http = {server->net.connections + streams, limits->connections + limits->streams,
			server->metrics.refused_connections},
		.streams = streams,
		.malformed = rpc.malformed};
}

uint64_t td_http_server_busy(const struct td_http_server *server)
{
	const struct td_http_metrics *metrics = &server->metrics;
	return td_counters_busy(metrics->counters) + metrics->refused_connections +
	       metrics->unrouted;
}

/* ---- life cycle ---- */
void td_http_metrics_init(struct td_http_server *server)
{
	struct td_http_metrics *metrics = &server->metrics;
	metrics->counters = td_counters_new("http", server->options.registry);
	td_counters_add_route(metrics->counters, "", "none");
	td_counters_add_route(metrics->counters, "GET", "page");
	for (uint32_t i = 0; i < td_router_count(server->router); i++) {
		const struct troupe_route *route = td_router_at(server->router, i)->route;
		td_counters_add_route(metrics->counters, route->method, route->path);
	}
}

rt_err td_http_metrics_start(struct td_http_server *server, struct rt_errinfo *info)
{
	const struct td_http_server_options *given = &server->options;
	struct td_http_metrics *metrics = &server->metrics;
	const struct td_metrics_options options = {.node = given->node,
		.alerts = given->alerts,
		.status = http_metrics_status,
		.views = http_metrics_views,
		.server_stats = http_metrics_connections,
		.arg = server,
		.all_counters = {metrics->counters,
			given->rpc_server != NULL ? td_rpc_server_counters(given->rpc_server)
						  : NULL}};
	return (server->groups & TD_GROUP_OPERATIONS) == 0
		       ? RT_OK
		       : td_metrics_open(&options, &metrics->metrics, info);
}

/* ---- counting ---- */
void td_http_metrics_count_call(struct td_request *request)
{
	const struct td_http_loop *loop = td_http_loop_of(request->conn);
	const struct td_request_batch *batch = &request->batch;
	if (request->called_ns != 0) {
		td_thread_counters_calls(loop->thread_counters,
			batch->count > 0 ? batch->calls : &request->call,
			batch->count > 0 ? batch->count : 1, loop->now_ns - request->called_ns);
	}
	request->called_ns = 0;
}

/* Counts a response and its latency. The end time is the event loop's cached time, unless the
 * request began in this same callback: the latency would then be 0, so the clock is read. */
void td_http_metrics_count_response(struct td_request *request, int status)
{
	struct td_http_server *server = request->server;
	const struct td_http_loop *loop = td_http_loop_of(request->conn);
	const struct td_route *route = request->match.route;
	if (request->began_ns == 0) {
		return;
	}
	uint64_t now_ns = request->began_ns == loop->now_ns ? rt_clock_now_ns() : loop->now_ns;
	uint32_t index = status < 400 && request->stream == NULL ? PAGE : NO_ROUTE;
	if (route != NULL) {
		index = FIRST_ROUTE + (uint32_t)(route - td_router_at(server->router, 0));
	} else if (status == 503) {
		server->metrics.unrouted++;
	}
	td_thread_counters_response(
		loop->thread_counters, index, status, now_ns - request->began_ns);
	request->began_ns = 0;
}

/* ---- routes ---- */
static void http_metrics_respond(struct td_request *request, enum td_metrics_form form)
{
	static const char *const types[TD_METRICS_FORMS] = {
		[TD_METRICS_OPEN] = "application/openmetrics-text; version=1.0.0; charset=utf-8",
		[TD_METRICS_TEXT] = "text/plain; version=0.0.4; charset=utf-8"};
	const struct troupe_http_answer *answer = &request->in.answer;
	if (request->in.step > 0) {
		troupe_http_header(&request->http, "Cache-Control", "no-store");
		troupe_http_respond_text(
			&request->http, 200, types[form], answer->json, answer->json_size);
	} else if (!td_http_auth_may(request, TROUPE__KIND__KIND_STATUS, "", "", "")) {
		td_http_auth_forbid(request, "status");
	} else {
		struct ac_call *call = td_http_deferred_call(request);
		/* The call only carries the metrics back. Its kind is PING because the completion
		 * of a PING has no side effects on the HTTP request. */
		call->in.kind = TROUPE__KIND__KIND_PING;
		td_metrics_ask(request->server->metrics.metrics, form, call);
	}
}

void td_http_metrics_serve(struct td_request *request)
{
	http_metrics_respond(request, td_metrics_form_of(request->head.known[TD_HEADER_ACCEPT]));
}

void td_http_metrics_serve_history(struct td_request *request)
{
	http_metrics_respond(request, TD_METRICS_HOUR);
}
