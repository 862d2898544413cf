#include "cmd/trouped/http/metrics.h"

#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/route_groups.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"
#include "runtime/base/latency.h"

/* Routes of the tally; those of the router follow. */
enum {
	NO_ROUTE,
	PAGE,
	FIRST_ROUTE
};

/* ---- on the thread of the metrics ---- */
static void figures_status(void *arg, struct ac_call *call)
{
	const struct td_gateway_options *options = &((struct td_gateway *)arg)->options;
	if (options->node != NULL) {
		sh_node_submit(options->node, call);
	} else {
		options->views.take(options->views.arg, call);
	}
}

static void figures_views(void *arg, struct pr_text *out)
{
	const struct td_listener_views *views = &((struct td_gateway *)arg)->options.views;
	if (views->status != NULL) {
		views->status(views->arg, out);
	} else {
		pr_text_str(out, "[]");
	}
}

static void figures_doors(void *arg, struct td_server_stats *out)
{
	const struct td_gateway *gateway = arg;
	const struct td_figures *figures = &gateway->figures;
	struct td_listener_stats rpc = {0};
	if (gateway->options.listener != NULL) {
		td_listener_stats(gateway->options.listener, &rpc);
	}
	*out = (struct td_server_stats){
		.rpc = {rpc.connections, rpc.connections_max, rpc.refused_connections},
		.http = {figures->connections,
			gateway->seats.most[TD_SEAT_REQUESTS] + gateway->seats.most[TD_SEAT_STREAM],
			figures->refused_connections},
		.streams = figures->streams,
		.malformed = rpc.malformed};
}

uint64_t td_gateway_busy(const struct td_gateway *gateway)
{
	const struct td_figures *figures = &gateway->figures;
	return td_counters_busy(figures->counters) + figures->refused_connections +
	       figures->unrouted;
}

/* ---- life ---- */
rt_err td_figures_open(struct td_gateway *gateway, struct rt_errinfo *info)
{
	const struct td_gateway_options *given = &gateway->options;
	struct td_figures *figures = &gateway->figures;
	figures->counters = td_counters_new("http", given->registry);
	figures->thread_counters = td_counters_add_thread(figures->counters);
	td_counters_add_route(figures->counters, "", "none");
	td_counters_add_route(figures->counters, "GET", "page");
	for (uint32_t i = 0; i < td_router_count(gateway->router); i++) {
		const struct troupe_route *route = td_router_at(gateway->router, i)->route;
		td_counters_add_route(figures->counters, route->method, route->path);
	}
	const struct td_metrics_options options = {.node = given->node,
		.alerts = given->alerts,
		.status = figures_status,
		.views = figures_views,
		.server_stats = figures_doors,
		.arg = gateway,
		.all_counters = {figures->counters,
			given->listener != NULL ? td_listener_tally(given->listener) : NULL}};
	return (gateway->groups & TD_GROUP_OPERATIONS) == 0
		       ? RT_OK
		       : td_metrics_open(&options, &figures->metrics, info);
}

void td_figures_stop(struct td_gateway *gateway)
{
	td_metrics_stop(gateway->figures.metrics);
}

void td_figures_close(struct td_gateway *gateway)
{
	td_metrics_free(gateway->figures.metrics);
	td_counters_free(gateway->figures.counters);
}

/* ---- counting ---- */
void td_figures_turn(struct td_gateway *gateway)
{
	const uint32_t *taken = gateway->seats.taken;
	atomic_store_explicit(&gateway->figures.connections,
		taken[TD_SEAT_REQUESTS] + taken[TD_SEAT_STREAM], memory_order_relaxed);
	atomic_store_explicit(&gateway->figures.streams, gateway->streams, memory_order_relaxed);
}

void td_figures_answered(struct td_request *request)
{
	struct td_gateway *gateway = request->gateway;
	if (request->called_ns != 0) {
		td_thread_counters_calls(gateway->figures.thread_counters, &request->call, 1,
			gateway->now_ns - request->called_ns);
	}
	request->called_ns = 0;
}

/* The clock is read only for a response in the turn of its request: the work on it would be lost. */
void td_figures_responded(struct td_request *request, int status)
{
	struct td_gateway *gateway = request->gateway;
	const struct td_route *route = request->routed.route;
	if (request->began_ns == 0) {
		return;
	}
	uint64_t now_ns =
		request->began_ns == gateway->now_ns ? rt_clock_now_ns() : gateway->now_ns;
	uint32_t index = status < 400 && request->stream == NULL ? PAGE : NO_ROUTE;
	if (route != NULL) {
		index = FIRST_ROUTE + (uint32_t)(route - td_router_at(gateway->router, 0));
	} else if (status == 503) {
		rt_count(&gateway->figures.unrouted, 1);
	}
	td_counters_response(gateway->figures.counters, index, status, now_ns - request->began_ns);
	request->began_ns = 0;
}

/* ---- routes ---- */
static void figures_serve(struct td_request *request, enum td_metrics_form form)
{
	static const char *const types[TD_METRICS_FORMS] = {
		[TD_METRICS_OPEN] = "application/openmetrics-text; version=1.0.0; charset=utf-8",
		[TD_METRICS_TEXT] = "text/plain; version=0.0.4; charset=utf-8"};
	const struct troupe_http_answer *answer = &request->in.answer;
	if (request->in.step > 0) {
		troupe_http_header(&request->http, "Cache-Control", "no-store");
		troupe_http_respond_text(
			&request->http, 200, types[form], answer->json, answer->json_size);
	} else if (!td_caller_may(request, TROUPE__KIND__KIND_STATUS, "", "", "")) {
		td_caller_forbid(request, "status");
	} else {
		struct ac_call *call = td_server_promise(request);
		call->in.kind = TROUPE__KIND__KIND_PING; /* its answer changes nothing here */
		request->state = TD_CALLING;
		td_metrics_ask(request->gateway->figures.metrics, form, call);
	}
}

void td_figures_metrics(struct td_request *request)
{
	figures_serve(request, td_metrics_form_of(request->front.known[TD_HEADER_ACCEPT]));
}

void td_figures_history(struct td_request *request)
{
	figures_serve(request, TD_METRICS_HOUR);
}
