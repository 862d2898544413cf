/* http_server.c - the HTTP server's life cycle, the registration of its routes, and the hand-over
 * of calls to and from the node. */
#include "cmd/trouped/http/http_server.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "actors/call/operations.h"
#include "actors/catalog/example_names.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/route_groups.h"
#include "cmd/trouped/http/upload.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

#define HANDSHAKE_QUEUE_NS (5 * RT_NS_PER_MS) /* time for the handshake queue per loop iteration */

/* ---- calls ---- */

static bool http_server_needs_accept_loop(const struct td_request *request)
{
	return request->conn->light_requests == 0 || request->server->net.stopping;
}

static size_t http_server_result_bytes(const struct td_request *request)
{
	size_t size = request->call.out.payload.size;
	for (uint32_t i = 0; i < request->batch.count; i++) {
		size += request->batch.calls[i].out.payload.size;
	}
	return size;
}

/* Runs the request's next step if its connection is served on this thread. Otherwise posts the
 * request to the connection again, to run once the connection has finished moving or closing. */
static void http_server_deliver(struct rt_thread *here, struct rt_post *post)
{
	struct td_request *request = RT_CONTAINER(post, struct td_request, post);
	struct td_http_conn *conn = request->conn;
	struct td_http_loop *loop = td_http_loop_of(conn);
	if (loop->base.thread != here || conn->base.state == TD_NET_MOVING) {
		td_net_post(&conn->base, post);
		return;
	}
	if (request->stream != NULL || http_server_result_bytes(request) > TD_LIGHT_BYTES) {
		conn->light_requests = 0;
	}
	if (!td_net_loop_accepts(&loop->base) && http_server_needs_accept_loop(request)) {
		td_net_conn_move(&conn->base);
		td_net_post(&conn->base, post);
		return;
	}
	td_http_loop_read_clock(loop);
	td_http_metrics_count_call(request);
	td_request_answered(request);
	td_http_conn_continue(conn);
}

/* The `done` callback of request->call. Runs on any thread, possibly inside td_http_submit_call. */
static void http_server_finished(struct ac_call *call)
{
	struct td_request *request = call->owner;
	request->post = (struct rt_post){.run = http_server_deliver};
	td_net_post(&request->conn->base, &request->post);
}

struct ac_call *td_http_deferred_call(struct td_request *request)
{
	struct ac_call *call = &request->call;
	request->state = TD_CALLING;
	*call = (struct ac_call){.done = http_server_finished, .owner = request};
	return call;
}

/* Forwards a read from a node without the write role to the nodes that store the events. Returns
 * false for any other call: the error for a command names a node to send it to. */
static bool http_server_forward(const struct td_client *client, struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	if (client->remote == NULL ||
		(in->kind != TROUPE__KIND__KIND_QUERY && in->kind != TROUPE__KIND__KIND_EVENTS &&
			in->kind != TROUPE__KIND__KIND_STATE &&
			in->kind != TROUPE__KIND__KIND_FEED)) {
		return false;
	}
	/* Calls about consumers and runs are not forwarded: the consumer's session would be opened
	 * with this node's token, which may be allowed to read more than the caller's token. */
	if ((ac_call_server(call) == AC_BY_CONSUMERS && call->operation != AC_OP_CONSUMERS_LIST) ||
		ac_call_server(call) == AC_BY_RUNS) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"this node only serves views; call %.*s at a node that has the events",
			RT_BYTES_ARG(in->type));
		call->done(call);
	} else {
		td_client_forward(client, call);
	}
	return true;
}

/* Authorizes a call. Returns the call to submit, or NULL, as td_auth_admit does. */
static struct ac_call *http_server_admit(struct td_request *request, struct ac_call *call, bool own)
{
	struct td_http_server *server = request->server;
	if (server->net.stopping) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND &&
		   !request->identity.trusted_origin) {
		/* Prevents CSRF: a route may write on a GET, which any web page can trigger. */
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN, TD_NOT_OUR_PAGE);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && request->cors.foreign &&
		   request->identity.caller.principal == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
			"a link on a page of another origin may not send a command; see "
			"--allowed-origins");
	} else {
		call = td_auth_admit(server->options.auth,
			own ? &server->internal_caller : &request->identity.caller, call);
		request->identity.caller.prepaid &= own;
		return call;
	}
	call->done(call);
	return NULL;
}

/* Authorizes and submits the calls. All calls of requests go through here. Those for the node go as
 * one list, which keeps their order and wakes each shard thread once. */
static void http_server_submit(
	struct td_request *request, struct ac_call *calls, uint32_t count, bool own)
{
	const struct td_http_server_options *options = &request->server->options;
	struct ac_calls for_node = {0};
	request->called_ns = own ? 0 : td_http_loop_of(request->conn)->now_ns;
	for (uint32_t i = 0; i < count; i++) {
		struct ac_call *call = http_server_admit(request, &calls[i], own);
		if (call == NULL) {
			continue;
		}
		if (options->node != NULL && ac_call_server(call) != AC_BY_VIEWS) {
			ac_calls_add(&for_node, call);
		} else if (!http_server_forward(&options->client, call)) {
			options->views.take(options->views.arg, call);
		}
	}
	if (for_node.first != NULL) {
		sh_node_submit(options->node, for_node.first);
	}
}

void td_http_submit_call(struct td_request *request, uint32_t within_ms, bool own)
{
	struct ac_call *call = &request->call;
	request->state = TD_CALLING;
	call->deadline_ms = rt_clock_now_ms() + within_ms;
	call->next = NULL;
	call->done = http_server_finished;
	call->owner = request;
	call->heap = NULL;
	call->out = (struct pr_answer){0};
	call->auth.limited = false;
	http_server_submit(request, call, 1, own);
}

/* The `done` callback of a batch's calls. Runs on any thread. */
static void http_server_part_finished(struct ac_call *call)
{
	struct td_request *request = call->owner;
	if (atomic_fetch_sub(&request->batch.in_flight, 1) == 1) {
		http_server_finished(&request->call);
	}
}

void td_http_submit_batch(struct td_request *request, struct ac_call *calls, uint32_t count)
{
	const uint64_t deadline_ms = rt_clock_now_ms() + TD_DEADLINE_MS;
	(void)td_http_deferred_call(request);
	request->batch =
		(struct td_request_batch){.calls = calls, .count = count, .in_flight = count};
	for (uint32_t i = 0; i < count; i++) {
		calls[i].deadline_ms = deadline_ms;
		calls[i].done = http_server_part_finished;
		calls[i].owner = request;
	}
	http_server_submit(request, calls, count, false);
}

/* ---- loops ---- */
void td_http_loop_init(struct td_net_loop *base)
{
	struct td_http_loop *loop = RT_CONTAINER(base, struct td_http_loop, base);
	uint64_t seed = rt_clock_now_ns();
	(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
	rt_random_seed(&loop->random, seed);
	loop->thread_counters = td_counters_add_thread(td_http_server_of(base)->metrics.counters);
}

void td_http_loop_clear(struct td_net_loop *base)
{
	struct td_http_loop *loop = RT_CONTAINER(base, struct td_http_loop, base);
	while (loop->idle != NULL) {
		struct td_request *request = loop->idle;
		loop->idle = request->next;
		td_request_free(request);
	}
	pr_buffer_clear(&loop->head_text);
}

/* Serves the handshake queue for as long as the accept loop spent on its sockets in this iteration,
 * up to a limit. So a busy loop still admits new clients, and a flood of new clients delays other
 * requests only a little. */
static void http_server_serve_handshakes(uv_check_t *after_poll)
{
	struct td_http_server *server = RT_CONTAINER(after_poll, struct td_http_server, after_poll);
	uint64_t now_ns = rt_clock_now_ns(), polled_ns = uv_now(after_poll->loop) * RT_NS_PER_MS;
	uint64_t until_ns = now_ns + MIN(now_ns - polled_ns, HANDSHAKE_QUEUE_NS);
	while (rt_handshake_queue_serve(&server->net.handshakes) && rt_clock_now_ns() < until_ns) {
	}
}

static void http_server_set_up_thread(struct td_net_loop *accept_loop, void *after_poll)
{
	pthread_setname_np(pthread_self(), "http");
	(void)uv_check_init(rt_thread_loop(accept_loop->thread), after_poll);
	(void)uv_check_start(after_poll, http_server_serve_handshakes);
}

/* ---- life cycle ---- */
static rt_err add_applications(struct td_http_server *server, struct rt_errinfo *info)
{
	const struct ac_registry *registry = server->options.registry;
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_application *application =
			ac_registry_application_at(registry, i);
		uint32_t group = ac_example_state_of_application(registry, application->name) !=
						 AC_EXAMPLE_NONE
					 ? TD_GROUP_EXAMPLES
					 : TD_GROUP_APPLICATION;
		const struct troupe_route *route =
			(server->groups & group) != 0 ? application->routes : NULL;
		for (; route != NULL && route->method != NULL; route++) {
			const struct td_route given = {
				.application = application->name, .route = route};
			RT_TRY(td_router_add(server->router, &given, info));
		}
	}
	return RT_OK;
}

/* Returns RT_E_EXISTS if an application's route takes the built-in route's place. */
static rt_err add_builtin(
	struct td_router *router, const struct td_builtin_route *builtin, struct rt_errinfo *info)
{
	const struct td_route given = {.route = &builtin->route, .builtin = builtin};
	struct td_route_match match = {0};
	if (builtin->yields_to_patterns) {
		struct rt_arena arena;
		rt_arena_init(&arena, 0, 0);
		td_router_find(
			router, NULL, given.route->method, given.route->path, &arena, &match);
		rt_arena_done(&arena);
	}
	return match.route != NULL ? RT_E_EXISTS : td_router_add(router, &given, info);
}

static rt_err add_routes(struct td_http_server *server, struct rt_errinfo *info)
{
	RT_TRY(td_groups_read(server->options.routes, &server->groups, info));
	if (server->options.applications_only) {
		server->groups &= TD_GROUP_APPLICATION | TD_GROUP_EXAMPLES;
	}
	RT_TRY(add_applications(server, info));
	if (ac_registry_find(server->options.registry, rt_bytes_str("views")) != NULL) {
		rt_log(RT_LOG_WARN, "http",
			"a module has an aggregate named views: its queries and events cannot be "
			"read under /v1, since /v1/views is the route of views");
	}
	for (const struct td_builtin_route *builtin = td_builtin_routes;
		builtin->route.method != NULL; builtin++) {
		rt_err err = (server->groups & builtin->group) == builtin->group
				     ? add_builtin(server->router, builtin, info)
				     : RT_OK;
		if (err == RT_E_EXISTS && builtin->group == TD_GROUP_PAGES) {
			rt_log(RT_LOG_WARN, "http",
				"an application has %s as a route, so users cannot sign in to "
				"the web UI",
				builtin->route.path);
		} else if (err == RT_E_EXISTS && builtin->yields) {
			rt_log(RT_LOG_WARN, "http",
				"an application has %s as a route, so the built-in route with "
				"that path is not served",
				builtin->route.path);
		} else if (err != RT_OK) {
			return err;
		}
	}
	const struct td_upload_route *const *upload =
		(server->groups & TD_GROUP_EXAMPLES) != 0 ? server->options.uploads : NULL;
	for (; upload != NULL && *upload != NULL; upload++) {
		const struct td_route given = {.route = &(*upload)->route, .upload = *upload};
		RT_TRY(td_router_add(server->router, &given, info));
	}
	return RT_OK;
}

/* The server's own calls have the permissions of a client of the node's local socket. */
static void http_server_init_caller(struct td_http_server *server)
{
	struct td_auth_state auth_state = {.caller.local = true};
	struct pr_answer refusal;
	enum td_auth_result found = td_auth_identify(server->options.auth, &auth_state,
		(struct rt_bytes){0}, true, &server->internal_caller, &refusal);
	RT_ASSERT(found == TD_AUTH_OK);
}

static rt_err http_server_listen(struct td_http_server *server, struct rt_errinfo *info)
{
	const struct td_http_server_options *options = &server->options;
	uint32_t wanted = options->connections_max;
	const struct td_net_options net = {.ops = &td_http_net_ops,
		.limits = td_net_limits_for_http(wanted != 0 ? wanted : TD_CONNECTIONS_MAX),
		.tls = options->tls,
		.queues = options->tls != NULL || td_auth_required(options->auth),
		.evicts = true};
	RT_TRY(td_net_init(&server->net, &net, info));
	const char *address = options->address;
	int port = 0;
	rt_err err =
		td_listen_address(&server->net.sockets, address, options->any_port, &port, info);
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "http");
	}
	snprintf(server->url, sizeof(server->url), "%s://%.*s:%d",
		options->tls != NULL ? "https" : "http", (int)(strrchr(address, ':') - address),
		address, port);
	return RT_OK;
}

static rt_err http_server_start(struct td_http_server *server, struct rt_errinfo *info)
{
	http_server_init_caller(server);
	RT_TRY(add_routes(server, info));
	if (server->options.client.urls != NULL) {
		RT_TRY(td_client_open(&server->options.client, info));
	}
	td_http_metrics_init(server);
	RT_TRY(http_server_listen(server, info));
	RT_TRY(td_http_metrics_start(server, info));
	if (server->options.requests_max == 0) {
		server->options.requests_max = server->net.options.limits.connections;
	}
	RT_TRY(td_net_start(&server->net, info));
	td_net_run(server->net.accept_loop, http_server_set_up_thread, &server->after_poll);
	return RT_OK;
}

rt_err td_http_server_open(const struct td_http_server_options *options,
	struct td_http_server **out, struct rt_errinfo *info)
{
	struct td_http_server *server = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*server)));
	memset(server, 0, sizeof(*server));
	server->options = *options;
	server->idempotency = td_idempotency_new();
	if (options->spool_dir != NULL) {
		td_files_sweep(options->spool_dir);
	}
	ac_codec_init(&server->codec, options->registry);
	server->router = td_router_new();
	rt_err err = http_server_start(server, info);
	if (err != RT_OK) {
		td_http_server_close(server);
		return err;
	}
	*out = server;
	return RT_OK;
}

const char *td_http_server_url(const struct td_http_server *server)
{
	return server->url;
}

void td_http_server_use_threads(struct td_http_server *server, struct rt_system *threads)
{
	td_net_use_threads(&server->net, threads);
}

void td_http_server_stop(struct td_http_server *server)
{
	if (!server->net.stopping) {
		td_net_stop(&server->net);
		td_metrics_stop(server->metrics.metrics);
	}
}

void td_http_server_close(struct td_http_server *server)
{
	if (server == NULL) {
		return;
	}
	td_http_server_stop(server);
	/* Closing the client completes the calls that wait for events of other nodes. */
	td_client_close(&server->options.client);
	td_net_stop_accepting(&server->net);
	if (server->net.running) {
		td_net_run(server->net.accept_loop, td_http_conn_begin_closing, NULL);
		while (server->in_flight > 0 || td_net_has_unsent(&server->net)) {
			uv_sleep(1);
		}
	}
	td_net_close(&server->net);
	while (server->in_flight > 0) {
		/* Wait for the requests that began just before their connections were closed. */
		uv_sleep(1);
	}
	td_net_done(&server->net);
	td_metrics_free(server->metrics.metrics);
	td_counters_free(server->metrics.counters);
	td_idempotency_free(server->idempotency);
	free(server->sse_cursor);
	td_router_free(server->router);
	ac_codec_done(&server->codec);
	free(server);
}
