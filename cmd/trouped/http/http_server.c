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

#define EVENTS        256 /* of a turn */
#define ANSWERS       16  /* of a turn, unless it had more events */
#define IDLE_REQUESTS 2048u
#define ARENA_BYTES   2048u
#define STRANGERS_NS  (5 * RT_NS_PER_MS) /* of a turn */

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
		td_seats_close(gateway);
	}
}

/* Some at a time, so that the node gets new requests and works while the rest is sent. */
static void gateway_answer(struct td_gateway *gateway, int most)
{
	if (gateway->answered == NULL) {
		gateway->answered = take_finished(gateway);
	}
	for (int i = 0; i < most && gateway->answered != NULL; i++) {
		struct ac_call *call = gateway->answered;
		gateway->answered = call->next;
		call->next = NULL;
		td_figures_answered(call->owner);
		td_request_answered(call->owner);
	}
}

/* Whoever hands a call back after the look at `finished` sees `sleeps`, and wakes us.
 * How many events there were. */
static int gateway_poll(struct td_gateway *gateway, uint64_t until_ms)
{
	struct epoll_event events[EVENTS];
	int wait_ms = until_ms == UINT64_MAX ? -1 : (int)(until_ms - gateway->now_ms);
	wait_ms = gateway->answered != NULL || !TAILQ_EMPTY(&gateway->seats.crowd.waiting)
			  ? 0
			  : wait_ms;
	atomic_store(&gateway->sleeps, wait_ms != 0);
	int count = epoll_wait(gateway->epoll, events, EVENTS,
		atomic_load(&gateway->finished) != NULL ? 0 : wait_ms);
	atomic_store(&gateway->sleeps, false);
	gateway->now_ns = rt_clock_now_ns();
	gateway->now_ms = gateway->now_ns / RT_NS_PER_MS;
	bool comes = false;
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr == &gateway->seats) {
			comes = true;
		} else if (events[i].data.ptr != NULL) {
			td_client_ready(events[i].data.ptr, events[i].events);
		}
	}
	if (comes) { /* last: those who have left make room */
		td_seats_accept(gateway);
	}
	return count;
}

/* Strangers get as long as the rest of the turn has had, within bounds: a busy node still takes new
 * clients, and a flood of them delays a request by little. */
static void gateway_serve_strangers(struct td_gateway *gateway)
{
	struct rt_handshake_queue *crowd = &gateway->seats.crowd;
	if (TAILQ_EMPTY(&crowd->waiting)) {
		return;
	}
	uint64_t now_ns = rt_clock_now_ns();
	uint64_t share_ns = now_ns - gateway->now_ms * RT_NS_PER_MS;
	uint64_t until_ns = now_ns + (share_ns < STRANGERS_NS ? share_ns : STRANGERS_NS);
	while (rt_handshake_queue_serve(crowd) && rt_clock_now_ns() < until_ns) {
	}
}

static void gateway_run(void *arg)
{
	struct td_gateway *gateway = arg;
	uint64_t until_ms = UINT64_MAX;
	pthread_setname_np(pthread_self(), "http");
	while (!gateway->ending || gateway->requests.under_way > 0 ||
		!TAILQ_EMPTY(&gateway->clients[TD_CLIENT_READING])) {
		int events = gateway_poll(gateway, until_ms);
		gateway_submit(gateway);
		gateway_answer(gateway, events > ANSWERS ? events : ANSWERS);
		gateway_serve_strangers(gateway);
		uint64_t seats_ms = td_seats_sweep(gateway);
		gateway_submit(gateway);
		gateway_obey(gateway);
		until_ms = td_client_sweep(gateway);
		gateway_submit(
			gateway); /* what stood in line behind a refusal that was held back */
		until_ms = seats_ms < until_ms ? seats_ms : until_ms;
		td_figures_turn(gateway);
	}
}

/* Each write is an edge, so nobody has to read. */
static void gateway_wake(struct td_gateway *gateway)
{
	(void)eventfd_write(gateway->wake, 1);
}

/* ---- calls ---- */

/* Any thread. The one that finds the list empty wakes the gateway, if that sleeps. */
static void gateway_finished(struct ac_call *call)
{
	struct td_gateway *gateway = ((struct td_request *)call->owner)->gateway;
	atomic_fetch_add(&gateway->answering, 1);
	struct ac_call *newest = atomic_load_explicit(&gateway->finished, memory_order_relaxed);
	do {
		call->next = newest;
	} while (!atomic_compare_exchange_weak(&gateway->finished, &newest, call));
	if (newest == NULL && atomic_load(&gateway->sleeps)) {
		gateway_wake(gateway);
	}
	atomic_fetch_sub(&gateway->answering, 1);
}

struct ac_call *td_server_promise(struct td_request *request)
{
	struct ac_call *call = &request->call;
	*call = (struct ac_call){.done = gateway_finished, .owner = request};
	return call;
}

static void gateway_pass_on(struct td_gateway *gateway, struct ac_call *call)
{
	const struct td_gateway_options *options = &gateway->options;
	if (options->node != NULL && pr_kind_of(call->in.kind)->by != PR_BY_VIEWS) {
		call->next = NULL;
		*gateway->chain_end = call;
		gateway->chain_end = &call->next;
	} else if (td_elsewhere_take(gateway->elsewhere, call)) {
		return;
	} else {
		options->views.take(options->views.arg, call);
	}
}

void td_server_call(struct td_request *request, bool own)
{
	struct td_gateway *gateway = request->gateway;
	struct ac_call *call = &request->call;
	call->next = NULL;
	call->done = gateway_finished;
	call->owner = request;
	call->heap = NULL;
	call->out = (struct pr_answer){0};
	call->guarded.limited = false;
	request->called_ns = own ? 0 : gateway->now_ns;
	if (gateway->refusing) {
		call->out.retry_after_ms = 1000;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		gateway_finished(call);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && !request->who.vouched) {
		/* An application may write at a GET, which any page can have a browser send. */
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN, TD_NOT_OUR_PAGE);
		gateway_finished(call);
	} else if (call->in.kind == TROUPE__KIND__KIND_COMMAND && request->cors.foreign &&
		   request->who.caller.principal == NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_FORBIDDEN,
			"a link on a page of another origin may not send a command; see "
			"--allowed-origins");
		gateway_finished(call);
	} else {
		call = td_auth_admit(
			gateway->options.auth, own ? &gateway->itself : &request->who.caller, call);
		request->who.caller.prepaid &= own;
		if (call != NULL) {
			gateway_pass_on(gateway, call);
		}
	}
}

/* ---- requests ---- */
struct td_request *td_server_request(struct td_gateway *gateway)
{
	struct td_request *request = gateway->requests.idle;
	if (request != NULL) {
		gateway->requests.idle = request->next;
		gateway->requests.idle_count--;
	} else {
		request = RT_MUST(aligned_alloc(_Alignof(struct td_request), sizeof(*request)));
		memset(request, 0, sizeof(*request));
		rt_arena_init(&request->arena, ARENA_BYTES, 0);
		request->gateway = gateway;
	}
	gateway->requests.under_way++;
	request->began_ns = gateway->now_ns;
	return request;
}

void td_server_give_back(struct td_request *request)
{
	struct td_gateway *gateway = request->gateway;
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

/* ---- life ---- */
static rt_err add_applications(struct td_gateway *gateway, struct rt_errinfo *info)
{
	const struct ac_registry *registry = gateway->options.registry;
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_application *application =
			ac_registry_application_at(registry, i);
		uint32_t group = cmd_applications_is_example(application) ? TD_GROUP_EXAMPLES
									  : TD_GROUP_APPLICATION;
		const struct troupe_route *route =
			(gateway->groups & group) != 0 ? application->routes : NULL;
		for (; route != NULL && route->method != NULL; route++) {
			const struct td_route given = {
				.application = application->name, .route = route};
			RT_TRY(td_router_add(gateway->router, &given, info));
		}
	}
	return RT_OK;
}

static rt_err add_routes(struct td_gateway *gateway, struct rt_errinfo *info)
{
	RT_TRY(td_groups_read(gateway->options.routes, &gateway->groups, info));
	if (gateway->options.applications_only) {
		gateway->groups &= TD_GROUP_APPLICATION | TD_GROUP_EXAMPLES;
	}
	RT_TRY(add_applications(gateway, info));
	if (ac_registry_find(gateway->options.registry, rt_bytes_str("views")) != NULL) {
		rt_log(RT_LOG_WARN, "http",
			"a module has an aggregate named views: its queries and events cannot be "
			"read "
			"under /v1, since /v1/views is the route of views");
	}
	for (const struct td_native *native = td_natives; native->route.method != NULL; native++) {
		const struct td_route given = {.route = &native->route, .native = native};
		rt_err err = (gateway->groups & native->group) == native->group
				     ? td_router_add(gateway->router, &given, info)
				     : RT_OK;
		if (err == RT_E_EXISTS && native->group == TD_GROUP_PAGES) {
			rt_log(RT_LOG_WARN, "http", "an application has %s: pages cannot sign in",
				native->route.path);
		} else if (err == RT_E_EXISTS && native->yields) {
			rt_log(RT_LOG_WARN, "http",
				"an application has %s: the node's own is not served",
				native->route.path);
		} else if (err != RT_OK) {
			return err;
		}
	}
	const struct td_upload_route *const *upload =
		(gateway->groups & TD_GROUP_EXAMPLES) != 0 ? gateway->options.uploads : NULL;
	for (; upload != NULL && *upload != NULL; upload++) {
		const struct td_route given = {.route = &(*upload)->route, .upload = *upload};
		RT_TRY(td_router_add(gateway->router, &given, info));
	}
	return RT_OK;
}

/* As at the node's own socket. */
static void gateway_know_itself(struct td_gateway *gateway)
{
	struct td_auth_state auth_state = {.caller.local = true};
	struct pr_answer refusal;
	enum td_auth_result found = td_auth_identify(gateway->options.auth, &auth_state,
		(struct rt_bytes){0}, true, &gateway->itself, &refusal);
	RT_ASSERT(found == TD_AUTH_OK);
}

static rt_err gateway_start(struct td_gateway *gateway, struct rt_errinfo *info)
{
	struct epoll_event woken = {.events = EPOLLIN | EPOLLET};
	gateway_know_itself(gateway);
	RT_TRY(add_routes(gateway, info));
	if (gateway->options.elsewhere != NULL) {
		RT_TRY(td_elsewhere_open(gateway->options.elsewhere, &gateway->elsewhere, info));
	}
	gateway->epoll = epoll_create1(EPOLL_CLOEXEC);
	gateway->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (epoll_ctl(gateway->epoll, EPOLL_CTL_ADD, gateway->wake, &woken) != 0) {
		return rt_errinfo_set(info, RT_E_IO, "http: no descriptors for its loop");
	}
	RT_TRY(td_seats_open(gateway, info));
	RT_TRY(td_figures_open(gateway, info));
	if (gateway->options.requests_max == 0) {
		gateway->options.requests_max = gateway->seats.most[TD_SEAT_REQUESTS];
	}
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
	gateway->epoll = gateway->wake = gateway->seats.fd = gateway->seats.spare = -1;
	TAILQ_INIT(&gateway->seats.standing);
	rt_handshake_queue_init(&gateway->seats.crowd, NULL, td_client_take_turn);
	for (enum td_client_state state = 0; state < TD_CLIENT_STATES; state++) {
		TAILQ_INIT(&gateway->clients[state]);
	}
	int failed = uv_sem_init(&gateway->stopped, 0);
	RT_ASSERT(failed == 0);
	uint64_t seed = rt_clock_now_ns();
	(void)uv_random(NULL, NULL, &seed, sizeof(seed), 0, NULL);
	rt_random_seed(&gateway->random, seed);
	if (options->spool_dir != NULL) {
		td_files_sweep(options->spool_dir);
	}
	ac_codec_init(&gateway->codec, options->registry);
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

bool td_gateway_serves(const struct td_gateway *gateway, const char *group)
{
	const char *const words[] = {group, NULL};
	uint32_t bit = 0;
	return td_groups_read(words, &bit, NULL) == RT_OK && (gateway->groups & bit) != 0;
}

void td_gateway_stop(struct td_gateway *gateway)
{
	if (gateway->runs && atomic_load(&gateway->order) == SERVE) {
		atomic_store(&gateway->order, STOP);
		gateway_wake(gateway);
		uv_sem_wait(&gateway->stopped);
		td_figures_stop(gateway);
	}
}

static void gateway_close_loop(struct td_gateway *gateway)
{
	for (enum td_client_state state = 0; state < TD_CLIENT_CLOSED; state++) {
		while (!TAILQ_EMPTY(&gateway->clients[state])) {
			td_client_close(TAILQ_FIRST(&gateway->clients[state]));
		}
	}
	(void)td_client_sweep(gateway);
	td_seats_close(gateway);
	if (gateway->wake >= 0) {
		close(gateway->wake);
	}
	if (gateway->epoll >= 0) {
		close(gateway->epoll);
	}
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
		gateway_wake(gateway);
		uv_thread_join(&gateway->thread);
		while (atomic_load(&gateway->answering) > 0) {
			sched_yield(); /* the call was taken before its sender had woken us */
		}
	}
	gateway_close_loop(gateway);
	td_figures_close(gateway);
	while (gateway->requests.idle != NULL) {
		struct td_request *request = gateway->requests.idle;
		gateway->requests.idle = request->next;
		td_request_free(request);
	}
	troupe_client_close(gateway->elsewhere);
	free(gateway->keys);
	free(gateway->paging);
	pr_text_clear(&gateway->said);
	td_router_free(gateway->router);
	ac_codec_done(&gateway->codec);
	free(gateway);
}
