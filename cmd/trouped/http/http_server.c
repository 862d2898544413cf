/* http_server.c - the HTTP server's event loop and life cycle, the registration of its routes, and
 * the hand-over of calls to and from the node. */
#include "cmd/trouped/http/http_server.h"

#include <pthread.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <troupe/client.h>
#include <unistd.h>

#include "cmd/applications.h"
#include "cmd/trouped/http/body.h"
#include "cmd/trouped/http/http_core.h"
#include "cmd/trouped/http/proxy.h"
#include "cmd/trouped/http/route_groups.h"
#include "cmd/trouped/http/upload.h"
#include "proto/call_kinds.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define EVENTS             256 /* of a turn */
#define ANSWERS            16  /* of a turn, unless it had more events */
#define IDLE_REQUESTS      2048u
#define ARENA_BYTES        2048u
#define HANDSHAKE_QUEUE_NS (5 * RT_NS_PER_MS) /* of a turn */

enum order {
	SERVE,
	STOP,
	CLOSE
};

/* ---- turns of the loop ---- */

/* Calls of one turn reach the node as one chain. */
static void http_server_submit(struct td_http_server *server)
{
	struct ac_call *chain = server->chain;
	server->chain = NULL;
	server->chain_end = &server->chain;
	if (chain != NULL) {
		sh_node_submit(server->options.node, chain);
	}
}

/* Oldest first. */
static struct ac_call *take_finished(struct td_http_server *server)
{
	struct ac_call *newest =
		atomic_exchange_explicit(&server->finished, NULL, memory_order_acquire);
	struct ac_call *oldest = NULL;
	while (newest != NULL) {
		struct ac_call *next = newest->next;
		newest->next = oldest;
		oldest = newest;
		newest = next;
	}
	return oldest;
}

static void http_server_check_shutdown(struct td_http_server *server)
{
	int order = atomic_load(&server->order);
	if (order >= STOP && !server->stopping) {
		server->stopping = true;
		uv_sem_post(&server->stopped);
	}
	if (order == CLOSE && !server->closing) {
		server->closing = true;
		td_http_admission_close(server);
	}
}

/* Some at a time, so that the node gets new requests and works while the rest is sent. */
static void http_server_answer(struct td_http_server *server, int most)
{
	if (server->answered == NULL) {
		server->answered = take_finished(server);
	}
	for (int i = 0; i < most && server->answered != NULL; i++) {
		struct ac_call *call = server->answered;
		server->answered = call->next;
		call->next = NULL;
		td_http_metrics_count_call(call->owner);
		td_request_answered(call->owner);
	}
}

/* Whoever hands a call back after the look at `finished` sees `sleeps`, and wakes us.
 * How many events there were. */
static int http_server_poll(struct td_http_server *server, uint64_t until_ms)
{
	struct epoll_event events[EVENTS];
	int wait_ms = until_ms == UINT64_MAX ? -1 : (int)(until_ms - server->now_ms);
	wait_ms = server->answered != NULL || !TAILQ_EMPTY(&server->admission.handshakes.waiting)
			  ? 0
			  : wait_ms;
	atomic_store(&server->sleeps, wait_ms != 0);
	int count = epoll_wait(server->epoll, events, EVENTS,
		atomic_load(&server->finished) != NULL ? 0 : wait_ms);
	atomic_store(&server->sleeps, false);
	server->now_ns = rt_clock_now_ns();
	server->now_ms = server->now_ns / RT_NS_PER_MS;
	bool comes = false;
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr == &server->admission) {
			comes = true;
		} else if (events[i].data.ptr != NULL) {
			td_http_conn_ready(events[i].data.ptr, events[i].events);
		}
	}
	if (comes) { /* last: those who have left make room */
		td_http_admission_accept(server);
	}
	return count;
}

/* Serves the handshake queue for as long as the rest of this loop iteration took, up to a limit. So
 * a busy node still accepts new clients, and a flood of them delays requests only a little. */
static void http_server_serve_handshakes(struct td_http_server *server)
{
	struct rt_handshake_queue *handshakes = &server->admission.handshakes;
	if (TAILQ_EMPTY(&handshakes->waiting)) {
		return;
	}
	uint64_t now_ns = rt_clock_now_ns();
	uint64_t share_ns = now_ns - server->now_ms * RT_NS_PER_MS;
	uint64_t until_ns =
		now_ns + (share_ns < HANDSHAKE_QUEUE_NS ? share_ns : HANDSHAKE_QUEUE_NS);
	while (rt_handshake_queue_serve(handshakes) && rt_clock_now_ns() < until_ns) {
	}
}

static void http_server_run(void *arg)
{
	struct td_http_server *server = arg;
	uint64_t until_ms = UINT64_MAX;
	pthread_setname_np(pthread_self(), "http");
	while (!server->closing || server->requests.in_flight > 0 ||
		!TAILQ_EMPTY(&server->conns[TD_CONN_SENDING])) {
		int events = http_server_poll(server, until_ms);
		http_server_submit(server);
		http_server_answer(server, events > ANSWERS ? events : ANSWERS);
		http_server_serve_handshakes(server);
		uint64_t admission_ms = td_http_admission_sweep(server);
		http_server_submit(server);
		http_server_check_shutdown(server);
		until_ms = td_http_conn_sweep(server);
		/* Submits the requests that were pipelined behind a delayed rate limit response. */
		http_server_submit(server);
		until_ms = admission_ms < until_ms ? admission_ms : until_ms;
		td_http_metrics_publish(server);
	}
}

/* Each write is an edge, so nobody has to read. */
static void http_server_wake(struct td_http_server *server)
{
	(void)eventfd_write(server->wake, 1);
}

/* ---- calls ---- */

/* Runs on any thread. The thread that finds the list empty wakes the loop if it is sleeping. */
static void http_server_finished(struct ac_call *call)
{
	struct td_http_server *server = ((struct td_request *)call->owner)->server;
	atomic_fetch_add(&server->answering, 1);
	struct ac_call *newest = atomic_load_explicit(&server->finished, memory_order_relaxed);
	do {
		call->next = newest;
	} while (!atomic_compare_exchange_weak(&server->finished, &newest, call));
	if (newest == NULL && atomic_load(&server->sleeps)) {
		http_server_wake(server);
	}
	atomic_fetch_sub(&server->answering, 1);
}

struct ac_call *td_http_deferred_call(struct td_request *request)
{
	struct ac_call *call = &request->call;
	*call = (struct ac_call){.done = http_server_finished, .owner = request};
	return call;
}

static void http_server_pass_on(struct td_http_server *server, struct ac_call *call)
{
	const struct td_http_server_options *options = &server->options;
	if (options->node != NULL && pr_kind_of(call->in.kind)->by != PR_BY_VIEWS) {
		call->next = NULL;
		*server->chain_end = call;
		server->chain_end = &call->next;
	} else if (td_proxy_forward(server->elsewhere, call)) {
		return;
	} else {
		options->views.take(options->views.arg, call);
	}
}

void td_http_submit_call(struct td_request *request, bool own)
{
	struct td_http_server *server = request->server;
	struct ac_call *call = &request->call;
	call->next = NULL;
	call->done = http_server_finished;
	call->owner = request;
	call->heap = NULL;
	call->out = (struct pr_answer){0};
	call->auth.limited = false;
	request->called_ns = own ? 0 : server->now_ns;
	if (server->stopping) {
		call->out.retry_after_ms = 1000;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		http_server_finished(call);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND &&
		   !request->identity.trusted_origin) {
		/* An application may write at a GET, which any page can have a browser send. */
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN, TD_NOT_OUR_PAGE);
		http_server_finished(call);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && request->cors.foreign &&
		   request->identity.caller.principal == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
			"a link on a page of another origin may not send a command; see "
			"--allowed-origins");
		http_server_finished(call);
	} else {
		call = td_auth_admit(server->options.auth,
			own ? &server->internal_caller : &request->identity.caller, call);
		request->identity.caller.prepaid &= own;
		if (call != NULL) {
			http_server_pass_on(server, call);
		}
	}
}

/* ---- requests ---- */
struct td_request *td_http_request_acquire(struct td_http_server *server)
{
	struct td_request *request = server->requests.idle;
	if (request != NULL) {
		server->requests.idle = request->next;
		server->requests.idle_count--;
	} else {
		request = RT_MUST(aligned_alloc(_Alignof(struct td_request), sizeof(*request)));
		memset(request, 0, sizeof(*request));
		rt_arena_init(&request->arena, ARENA_BYTES, 0);
		request->server = server;
	}
	server->requests.in_flight++;
	request->began_ns = server->now_ns;
	return request;
}

void td_http_request_release(struct td_request *request)
{
	struct td_http_server *server = request->server;
	server->requests.in_flight--;
	if (server->requests.idle_count == IDLE_REQUESTS) {
		td_request_free(request);
		return;
	}
	td_request_reset(request);
	request->next = server->requests.idle;
	server->requests.idle = request;
	server->requests.idle_count++;
}

/* ---- life ---- */
static rt_err add_applications(struct td_http_server *server, struct rt_errinfo *info)
{
	const struct ac_registry *registry = server->options.registry;
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_application *application =
			ac_registry_application_at(registry, i);
		uint32_t group = cmd_applications_is_example(application) ? TD_GROUP_EXAMPLES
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
			"read "
			"under /v1, since /v1/views is the route of views");
	}
	for (const struct td_builtin_route *builtin = td_builtin_routes;
		builtin->route.method != NULL; builtin++) {
		const struct td_route given = {.route = &builtin->route, .builtin = builtin};
		rt_err err = (server->groups & builtin->group) == builtin->group
				     ? td_router_add(server->router, &given, info)
				     : RT_OK;
		if (err == RT_E_EXISTS && builtin->group == TD_GROUP_PAGES) {
			rt_log(RT_LOG_WARN, "http", "an application has %s: pages cannot sign in",
				builtin->route.path);
		} else if (err == RT_E_EXISTS && builtin->yields) {
			rt_log(RT_LOG_WARN, "http",
				"an application has %s: the node's own is not served",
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

/* As at the node's own socket. */
static void http_server_init_caller(struct td_http_server *server)
{
	struct td_auth_state auth_state = {.caller.local = true};
	struct pr_answer refusal;
	enum td_auth_result found = td_auth_identify(server->options.auth, &auth_state,
		(struct rt_bytes){0}, true, &server->internal_caller, &refusal);
	RT_ASSERT(found == TD_AUTH_OK);
}

static rt_err http_server_start(struct td_http_server *server, struct rt_errinfo *info)
{
	struct epoll_event woken = {.events = EPOLLIN | EPOLLET};
	http_server_init_caller(server);
	RT_TRY(add_routes(server, info));
	if (server->options.elsewhere != NULL) {
		RT_TRY(td_proxy_open(server->options.elsewhere, &server->elsewhere, info));
	}
	server->epoll = epoll_create1(EPOLL_CLOEXEC);
	server->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (epoll_ctl(server->epoll, EPOLL_CTL_ADD, server->wake, &woken) != 0) {
		return rt_errinfo_set(info, RT_E_IO, "http: no descriptors for its loop");
	}
	RT_TRY(td_http_admission_open(server, info));
	RT_TRY(td_http_metrics_open(server, info));
	if (server->options.requests_max == 0) {
		server->options.requests_max = server->admission.most[TD_SLOT_REQUESTS];
	}
	server->runs = uv_thread_create(&server->thread, http_server_run, server) == 0;
	return server->runs ? RT_OK : rt_errinfo_set(info, RT_E_NOMEM, "http: no thread");
}

rt_err td_http_server_open(const struct td_http_server_options *options,
	struct td_http_server **out, struct rt_errinfo *info)
{
	struct td_http_server *server = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*server)));
	memset(server, 0, sizeof(*server));
	server->options = *options;
	server->chain_end = &server->chain;
	server->epoll = server->wake = server->admission.fd = server->admission.spare = -1;
	TAILQ_INIT(&server->admission.overflow);
	rt_handshake_queue_init(&server->admission.handshakes, NULL, td_http_conn_serve_queued);
	for (enum td_http_conn_state state = 0; state < TD_CONN_STATES; state++) {
		TAILQ_INIT(&server->conns[state]);
	}
	int failed = uv_sem_init(&server->stopped, 0);
	RT_ASSERT(failed == 0);
	uint64_t seed = rt_clock_now_ns();
	(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
	rt_random_seed(&server->random, seed);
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

bool td_http_server_serves(const struct td_http_server *server, const char *group)
{
	const char *const words[] = {group, NULL};
	uint32_t bit = 0;
	return td_groups_read(words, &bit, NULL) == RT_OK && (server->groups & bit) != 0;
}

void td_http_server_stop(struct td_http_server *server)
{
	if (server->runs && atomic_load(&server->order) == SERVE) {
		atomic_store(&server->order, STOP);
		http_server_wake(server);
		uv_sem_wait(&server->stopped);
		td_http_metrics_stop(server);
	}
}

static void http_server_close_loop(struct td_http_server *server)
{
	for (enum td_http_conn_state state = 0; state < TD_CONN_CLOSED; state++) {
		while (!TAILQ_EMPTY(&server->conns[state])) {
			td_http_conn_close(TAILQ_FIRST(&server->conns[state]));
		}
	}
	(void)td_http_conn_sweep(server);
	td_http_admission_close(server);
	if (server->wake >= 0) {
		close(server->wake);
	}
	if (server->epoll >= 0) {
		close(server->epoll);
	}
	uv_sem_destroy(&server->stopped);
}

void td_http_server_close(struct td_http_server *server)
{
	if (server == NULL) {
		return;
	}
	if (server->runs) {
		td_http_server_stop(server);
		/* This answers the calls that wait for events of other nodes. */
		troupe_client_close(server->elsewhere);
		server->elsewhere = NULL;
		atomic_store(&server->order, CLOSE);
		http_server_wake(server);
		uv_thread_join(&server->thread);
		while (atomic_load(&server->answering) > 0) {
			sched_yield(); /* the call was taken before its sender had woken us */
		}
	}
	http_server_close_loop(server);
	td_http_metrics_close(server);
	while (server->requests.idle != NULL) {
		struct td_request *request = server->requests.idle;
		server->requests.idle = request->next;
		td_request_free(request);
	}
	troupe_client_close(server->elsewhere);
	free(server->idempotency);
	free(server->sse_cursor);
	pr_buffer_clear(&server->head_text);
	td_router_free(server->router);
	ac_codec_done(&server->codec);
	free(server);
}
