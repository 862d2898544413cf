#include "cmd/trouped/gateway/gateway.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <troupe/client.h>
#include <unistd.h>

#include "cmd/trouped/gateway/body.h"
#include "cmd/trouped/gateway/elsewhere.h"
#include "cmd/trouped/gateway/server.h"
#include "cmd/trouped/gateway/upload.h"
#include "proto/call_kinds.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define CONNECTION_BYTES 32768u /* of the library: a header, with positions of 1,024 shards */
#define IDLE_S           60u    /* nothing at all is heard or said */
#define BACKLOG          1024
#define IDLE_REQUESTS    1024u

enum order {
	SERVE,
	STOP,
	CLOSE
};

/* ---- turns of the loop ---- */

/* Calls of one turn reach the node as one chain. */
static void gateway_submit(struct td_gateway *gateway)
{
	struct ac_call *chain = gateway->chain;
	gateway->chain = NULL;
	gateway->chain_end = &gateway->chain;
	if (chain != NULL) {
		sh_node_submit(gateway->options.node, chain);
	}
}

static void gateway_on_timer(uv_timer_t *timer);

/* Runs the daemon and finds out when it wants to run next, whatever its descriptors say: it reads
 * them edge by edge. */
static void run_daemon(struct td_gateway *gateway)
{
	MHD_UNSIGNED_LONG_LONG wait_ms = 0;
	(void)MHD_run(gateway->daemon);
	gateway_submit(gateway);
	if (MHD_get_timeout(gateway->daemon, &wait_ms) == MHD_YES) {
		uv_timer_start(&gateway->timer, gateway_on_timer, wait_ms, 0);
	} else {
		uv_timer_stop(&gateway->timer);
	}
	if (gateway->ending && gateway->requests.under_way == 0) {
		uv_stop(&gateway->loop);
	}
}

static void gateway_on_poll(uv_poll_t *poll, int status, int events)
{
	(void)status;
	(void)events;
	run_daemon(poll->data);
}

static void gateway_on_timer(uv_timer_t *timer)
{
	run_daemon(timer->data);
}

/* Oldest first. */
static struct ac_call *take_finished(struct td_gateway *gateway)
{
	struct ac_call *newest =
		atomic_exchange_explicit(&gateway->finished, NULL, memory_order_acquire);
	struct ac_call *oldest = NULL;
	while (newest != NULL) {
		struct ac_call *next = newest->next;
		newest->next = oldest;
		oldest = newest;
		newest = next;
	}
	return oldest;
}

static void gateway_obey(struct td_gateway *gateway)
{
	int order = atomic_load(&gateway->order);
	if (order >= STOP && !gateway->refusing) {
		gateway->refusing = true;
		uv_sem_post(&gateway->stopped);
	}
	if (order == CLOSE && !gateway->ending) {
		gateway->ending = true;
		int fd = MHD_quiesce_daemon(gateway->daemon);
		if (fd >= 0) {
			close(fd);
		}
	}
}

static void gateway_on_wake(void *arg)
{
	struct td_gateway *gateway = arg;
	struct ac_call *call = take_finished(gateway);
	while (call != NULL) {
		struct ac_call *next = call->next;
		call->next = NULL;
		td_request_answered(call->owner);
		call = next;
	}
	gateway_obey(gateway);
	run_daemon(gateway);
}

/* ---- calls ---- */

/* Any thread. Release: the answer is written before the gateway sees the call. The thread that
 * finds the list empty wakes the gateway. */
static void gateway_finished(struct ac_call *call)
{
	struct td_gateway *gateway = ((struct td_request *)call->owner)->gateway;
	atomic_fetch_add(&gateway->answering, 1);
	struct ac_call *newest = atomic_load_explicit(&gateway->finished, memory_order_relaxed);
	do {
		call->next = newest;
	} while (!atomic_compare_exchange_weak_explicit(
		&gateway->finished, &newest, call, memory_order_release, memory_order_relaxed));
	if (newest == NULL) {
		rt_wake_send(&gateway->wake);
	}
	atomic_fetch_sub(&gateway->answering, 1);
}

struct ac_call *td_server_promise(struct td_request *request)
{
	struct ac_call *call = &request->call;
	*call = (struct ac_call){.done = gateway_finished, .owner = request};
	return call;
}

void td_server_call(struct td_gateway *gateway, struct ac_call *call)
{
	const struct td_gateway_options *options = &gateway->options;
	bool of_views = options->node == NULL || pr_kind_of(call->in.kind)->by == PR_BY_VIEWS;
	call->next = NULL;
	call->done = gateway_finished;
	call->heap = NULL;
	call->out = (struct pr_answer){0};
	if (gateway->refusing) {
		call->out.retry_after_ms = 1000;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		gateway_finished(call);
	} else if (!of_views) {
		*gateway->chain_end = call;
		gateway->chain_end = &call->next;
	} else if (td_elsewhere_take(gateway->elsewhere, call)) {
		return;
	} else if (options->views.take != NULL) {
		options->views.take(options->views.arg, call);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"this node has the write role only; ask one that runs projections");
		gateway_finished(call);
	}
}

/* ---- requests ---- */
struct td_request *td_server_request(struct td_gateway *gateway)
{
	struct td_request *request = gateway->requests.idle;
	if (gateway->requests.under_way == gateway->options.requests_max) {
		return NULL;
	}
	if (request != NULL) {
		gateway->requests.idle = request->next;
		gateway->requests.idle_count--;
	} else {
		request = RT_MUST(aligned_alloc(_Alignof(struct td_request), sizeof(*request)));
		memset(request, 0, sizeof(*request));
		rt_arena_init(&request->arena, 0, 0);
		request->gateway = gateway;
	}
	gateway->requests.under_way++;
	return request;
}

enum MHD_Result td_server_refuse(struct td_gateway *gateway, struct MHD_Connection *connection)
{
	const char *accept =
		MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ACCEPT);
	bool follows = accept != NULL && strstr(accept, "text/event-stream") != NULL;
	return follows ? MHD_queue_response(connection, 200, gateway->later)
		       : MHD_queue_response(connection, 503, gateway->busy);
}

static void gateway_give_back(struct td_gateway *gateway, struct td_request *request)
{
	gateway->requests.under_way--;
	if (gateway->requests.idle_count == IDLE_REQUESTS) {
		td_request_free(request);
		return;
	}
	td_request_reset(request);
	request->next = gateway->requests.idle;
	gateway->requests.idle = request;
	gateway->requests.idle_count++;
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **context,
	enum MHD_RequestTerminationCode why)
{
	struct td_request *request = *context;
	(void)connection;
	(void)why;
	if (request != NULL) {
		*context = NULL;
		td_server_client(request->client, TD_CLIENT_IDLE);
		gateway_give_back(arg, request);
	}
}

/* ---- life ---- */
static rt_err gateway_listen_at(
	const char *host, const char *port, bool *out_in_use, int *out_fd, struct rt_errinfo *info)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
	struct addrinfo *found = NULL;
	int failed = getaddrinfo(host[0] == '\0' ? NULL : host, port, &hints, &found);
	if (failed != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "http: %s: %s", host, gai_strerror(failed));
	}
	int yes = 1;
	int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	bool good = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) == 0 &&
		    bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0;
	int why = errno;
	freeaddrinfo(found);
	*out_in_use = why == EADDRINUSE;
	if (!good) {
		if (fd >= 0) {
			close(fd);
		}
		errno = why;
		return rt_errinfo_set(info, RT_E_IO, "http: listen at %s:%s: %m", host, port);
	}
	*out_fd = fd;
	return RT_OK;
}

/* The port stands at the same place in addresses of both kinds. */
static uint16_t gateway_port_of(int fd)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} bound;
	socklen_t size = sizeof(bound);
	memset(&bound, 0, sizeof(bound));
	return getsockname(fd, &bound.any, &size) == 0 ? ntohs(bound.four.sin_port) : 0;
}

static rt_err gateway_open_socket(struct td_gateway *gateway, int *out_fd, struct rt_errinfo *info)
{
	const char *address = gateway->options.address;
	const char *colon = strrchr(address, ':');
	char host[256];
	bool in_use = false;
	if (colon == NULL || (size_t)(colon - address) >= sizeof(host)) {
		return rt_errinfo_set(info, RT_E_INVAL, "http: \"%s\" is not HOST:PORT", address);
	}
	bool six = address[0] == '[' && colon > address && colon[-1] == ']';
	snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - (six ? 2 : 0),
		address + (six ? 1 : 0));
	if (strcmp(host, "*") == 0) {
		host[0] = '\0';
	}
	rt_err err = gateway_listen_at(host, colon + 1, &in_use, out_fd, info);
	if (err == RT_E_IO && in_use && gateway->options.any_port) {
		rt_log(RT_LOG_WARN, "http", "%s is in use; taking a free port (see --http)",
			address);
		err = gateway_listen_at(host, "0", &in_use, out_fd, info);
	}
	if (err == RT_OK) {
		snprintf(gateway->url, sizeof(gateway->url), "http://%.*s:%u",
			(int)(colon - address), address, gateway_port_of(*out_fd));
	}
	return err;
}

/* Paths and parameters are decoded by us, piece by piece: a slash in an id is no border. */
static size_t leave_escaped(void *arg, struct MHD_Connection *connection, char *text)
{
	(void)arg;
	(void)connection;
	return strlen(text);
}

static RT_PRINTF(2, 0) void log_library(void *arg, const char *format, va_list args)
{
	char text[256];
	(void)arg;
	vsnprintf(text, sizeof(text), format, args);
	text[strcspn(text, "\r\n")] = '\0';
	rt_log(RT_LOG_DEBUG, "http", "%s", text);
}

static rt_err start_daemon(struct td_gateway *gateway, int fd, struct rt_errinfo *info)
{
	/* Without a polling thread of its own: that stalls with 128 connections ready at once. */
	gateway->daemon = MHD_start_daemon(
		MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_ERROR_LOG, 0, NULL, NULL,
		td_request_on, gateway, MHD_OPTION_EXTERNAL_LOGGER, log_library, NULL,
		MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
		gateway->options.connections_max, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES,
		MHD_OPTION_NOTIFY_COMPLETED, on_completed, gateway, MHD_OPTION_NOTIFY_CONNECTION,
		td_server_on_connection, gateway, MHD_OPTION_UNESCAPE_CALLBACK, leave_escaped, NULL,
		MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, MHD_OPTION_END);
	if (gateway->daemon == NULL) {
		close(fd);
		return rt_errinfo_set(info, RT_E_IO, "http: the server does not start");
	}
	return RT_OK;
}

static void open_loop(struct td_gateway *gateway)
{
	const union MHD_DaemonInfo *epoll =
		MHD_get_daemon_info(gateway->daemon, MHD_DAEMON_INFO_EPOLL_FD);
	int failed = uv_loop_init(&gateway->loop);
	failed |= uv_poll_init(&gateway->loop, &gateway->poll, epoll->epoll_fd);
	failed |= uv_timer_init(&gateway->loop, &gateway->timer);
	failed |= uv_timer_init(&gateway->loop, &gateway->sweep);
	failed |= rt_wake_open(&gateway->wake, &gateway->loop, gateway_on_wake, gateway);
	failed |= uv_sem_init(&gateway->stopped, 0);
	gateway->poll.data = gateway->timer.data = gateway->sweep.data = gateway;
	failed |= uv_poll_start(&gateway->poll, UV_READABLE, gateway_on_poll);
	RT_ASSERT(failed == 0);
}

static void gateway_run(void *arg)
{
	struct td_gateway *gateway = arg;
	pthread_setname_np(pthread_self(), "http");
	run_daemon(gateway);
	uv_run(&gateway->loop, UV_RUN_DEFAULT);
}

static void make_busy(struct td_gateway *gateway)
{
	static char text[] = "{\"error\":\"too many requests are under way\"}";
	gateway->busy = RT_MUST(
		MHD_create_response_from_buffer(sizeof(text) - 1, text, MHD_RESPMEM_PERSISTENT));
	static char later[] = "retry: 5000\n: too many requests are under way\n\n";
	gateway->later = RT_MUST(
		MHD_create_response_from_buffer(sizeof(later) - 1, later, MHD_RESPMEM_PERSISTENT));
	MHD_add_response_header(gateway->busy, "Content-Type", "application/json");
	MHD_add_response_header(gateway->busy, "Retry-After", "1");
	MHD_add_response_header(gateway->later, "Content-Type", "text/event-stream");
	MHD_add_response_header(gateway->later, "Cache-Control", "no-store");
}

static bool always_there(const char *path)
{
	return strncmp(path, "/health/", 8) == 0 || strcmp(path, "/openapi.json") == 0;
}

static rt_err add_routes(struct td_gateway *gateway, struct rt_errinfo *info)
{
	const struct ac_registry *registry = gateway->options.registry;
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_application *application =
			ac_registry_application_at(registry, i);
		const struct troupe_route *route = application->routes;
		for (; route != NULL && route->method != NULL; route++) {
			const struct td_route given = {
				.application = application->name, .route = route};
			RT_TRY(td_router_add(gateway->router, &given, info));
		}
	}
	for (const struct td_native *native = td_natives; native->route.method != NULL; native++) {
		const struct td_route given = {.route = &native->route, .native = native};
		if (!gateway->options.applications_only || always_there(native->route.path)) {
			RT_TRY(td_router_add(gateway->router, &given, info));
		}
	}
	const struct td_upload_route *const *upload = gateway->options.uploads;
	for (; upload != NULL && *upload != NULL; upload++) {
		const struct td_route given = {.route = &(*upload)->route, .upload = *upload};
		RT_TRY(td_router_add(gateway->router, &given, info));
	}
	return RT_OK;
}

static rt_err gateway_start(struct td_gateway *gateway, struct rt_errinfo *info)
{
	int fd = -1;
	RT_TRY(add_routes(gateway, info));
	if (gateway->options.elsewhere != NULL) {
		RT_TRY(td_elsewhere_open(gateway->options.elsewhere, &gateway->elsewhere, info));
	}
	RT_TRY(gateway_open_socket(gateway, &fd, info));
	RT_TRY(start_daemon(gateway, fd, info));
	open_loop(gateway);
	gateway->runs = uv_thread_create(&gateway->thread, gateway_run, gateway) == 0;
	return gateway->runs ? RT_OK : rt_errinfo_set(info, RT_E_NOMEM, "http: no thread");
}

rt_err td_gateway_open(
	const struct td_gateway_options *options, struct td_gateway **out, struct rt_errinfo *info)
{
	struct td_gateway *gateway = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*gateway)));
	memset(gateway, 0, sizeof(*gateway));
	gateway->options = *options;
	gateway->chain_end = &gateway->chain;
	if (options->requests_max == 0) {
		gateway->options.requests_max = 4096;
	}
	if (options->connections_max == 0) {
		gateway->options.connections_max = TD_CONNECTIONS_MAX;
	}
	uint64_t seed = rt_clock_now_ns();
	(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
	rt_random_seed(&gateway->random, seed);
	if (options->spool_dir != NULL) {
		td_files_sweep(options->spool_dir);
	}
	ac_codec_init(&gateway->codec, options->registry);
	make_busy(gateway);
	gateway->router = td_router_new();
	rt_err err = gateway_start(gateway, info);
	if (err != RT_OK) {
		td_gateway_close(gateway);
		return err;
	}
	*out = gateway;
	return RT_OK;
}

const char *td_gateway_url(const struct td_gateway *gateway)
{
	return gateway->url;
}

void td_gateway_stop(struct td_gateway *gateway)
{
	if (gateway->runs && atomic_load(&gateway->order) == SERVE) {
		atomic_store(&gateway->order, STOP);
		rt_wake_send(&gateway->wake);
		uv_sem_wait(&gateway->stopped);
	}
}

static void close_loop(struct td_gateway *gateway)
{
	uv_close((uv_handle_t *)&gateway->poll, NULL);
	uv_close((uv_handle_t *)&gateway->timer, NULL);
	uv_close((uv_handle_t *)&gateway->sweep, NULL);
	rt_wake_close(&gateway->wake);
	uv_run(&gateway->loop, UV_RUN_DEFAULT);
	int open = uv_loop_close(&gateway->loop);
	RT_ASSERT(open == 0);
	uv_sem_destroy(&gateway->stopped);
}

void td_gateway_close(struct td_gateway *gateway)
{
	if (gateway == NULL) {
		return;
	}
	if (gateway->runs) {
		td_gateway_stop(gateway);
		/* This answers the calls that wait for events of other nodes. */
		troupe_client_close(gateway->elsewhere);
		gateway->elsewhere = NULL;
		atomic_store(&gateway->order, CLOSE);
		rt_wake_send(&gateway->wake);
		uv_thread_join(&gateway->thread);
		while (atomic_load(&gateway->answering) > 0) {
			sched_yield(); /* the call was taken before its sender had woken us */
		}
	}
	if (gateway->daemon != NULL) {
		close_loop(gateway);
		MHD_stop_daemon(gateway->daemon);
	}
	MHD_destroy_response(gateway->busy);
	MHD_destroy_response(gateway->later);
	while (gateway->requests.idle != NULL) {
		struct td_request *request = gateway->requests.idle;
		gateway->requests.idle = request->next;
		td_request_free(request);
	}
	troupe_client_close(gateway->elsewhere);
	free(gateway->keys);
	td_router_free(gateway->router);
	ac_codec_done(&gateway->codec);
	free(gateway);
}
