/* rpc_server.c - opens, stops and closes the RPC server and its I/O loops, and reports its
 * statistics. */
#include "cmd/trouped/rpc/rpc_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define SEND_WITHIN_MS 250u /* the last answers, at close */
#define LINGER_MS      20u

/* ---- running a step on an I/O loop ---- */

struct loop_step {
	struct rt_post post;
	struct td_io_loop *loop;
	void (*run)(struct td_io_loop *loop, void *arg);
	void *arg;
	uv_sem_t done;
};

static void rpc_server_run_step(struct rt_thread *thread, struct rt_post *post)
{
	struct loop_step *step = RT_CONTAINER(post, struct loop_step, post);
	(void)thread;
	if (step->run != NULL) {
		step->run(step->loop, step->arg);
	}
	uv_sem_post(&step->done);
}

/* Runs a function on the loop's thread, after everything posted there before, and waits for it. */
static void rpc_server_step(
	struct td_io_loop *loop, void (*run)(struct td_io_loop *, void *), void *arg)
{
	struct loop_step step = {
		.post.run = rpc_server_run_step, .loop = loop, .run = run, .arg = arg};
	RT_ASSERT(uv_sem_init(&step.done, 0) == 0);
	rt_thread_post(loop->thread, &step.post);
	uv_sem_wait(&step.done);
	uv_sem_destroy(&step.done);
}

static void rpc_server_wait_for_none(const _Atomic uint32_t *count)
{
	while (atomic_load(count) > 0) {
		uv_sleep(1);
	}
}

/* ---- open ---- */

static void rpc_server_defaults(struct td_rpc_server_options *options)
{
#define OR(field, value) (options->field != 0 ? options->field : (value))
	options->calls_max = OR(calls_max, 65536);
	options->client_calls_max = OR(client_calls_max, 16384);
	options->polls_max = OR(polls_max, 1536);
	options->stall_timeout_ms = OR(stall_timeout_ms, 10000);
	options->held_bytes_max = OR(held_bytes_max, rt_budget(RT_BUDGET_HELD));
#undef OR
}

/* What clients dial: the port that the system chose in place of 0. */
static char *rpc_server_dialable(const char *url, int port)
{
	char *text = NULL;
	size_t length = strlen(url);
	if (strncmp(url, "ws://", 5) == 0) {
		length = 5 + strcspn(url + 5, "/"); /* A path may follow the port. */
	}
	if (port == 0 || length <= 2 || strncmp(url + length - 2, ":0", 2) != 0) {
		return RT_MUST(strdup(url));
	}
	RT_ASSERT(asprintf(&text, "%.*s:%d%s", (int)(length - 2), url, port, url + length) > 0);
	return text;
}

static rt_err rpc_server_set_up(struct td_rpc_server *server, struct rt_errinfo *info)
{
	const struct rt_system_options one = {.threads = 1};
	RT_TRY(rt_system_new(&one, &server->own, info));
	server->accept_loop = RT_MUST(calloc(1, sizeof(*server->accept_loop)));
	td_io_loop_init(server->accept_loop, server, rt_system_thread(server->own, 0));
	for (size_t i = 0; i < server->options.url_count; i++) {
		const char *url = server->options.urls[i];
		int port = 0;
		if (td_url_is_tls(url) && server->options.tls == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"listen on %s: that needs --tls auto, or --tls-cert and --tls-key",
				url);
		}
		RT_TRY(td_url_is_nngs(url) ? td_ws_listen(server, url, &port, info)
					   : td_listen_open(&server->acceptor, url, &port, info));
		server->urls[i] = rpc_server_dialable(url, port);
	}
	RT_TRY(td_acceptor_start(server, info));
	RT_TRY(rt_system_start(server->own, info));
	server->running = true;
	return RT_OK;
}

rt_err td_rpc_server_open(const struct td_rpc_server_options *options, struct td_rpc_server **out,
	struct rt_errinfo *info)
{
	if (options->url_count == 0 || options->url_count > TD_URLS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "1 to %u URLs", TD_URLS_MAX);
	}
	struct td_rpc_server *server = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*server)));
	memset(server, 0, sizeof(*server));
	server->options = *options;
	rpc_server_defaults(&server->options);
	server->counters = options->beside != NULL ? options->beside->counters
						   : td_counters_new("rpc", options->registry);
	server->options.alerts =
		options->beside != NULL ? options->beside->options.alerts : options->alerts;
	td_acceptor_init(server);
	rt_err err = rpc_server_set_up(server, info);
	if (err != RT_OK) {
		td_rpc_server_close(server);
		return err;
	}
	*out = server;
	return RT_OK;
}

const char *td_rpc_server_url(const struct td_rpc_server *server, size_t index)
{
	return index < server->options.url_count ? server->urls[index] : NULL;
}

static void rpc_server_add_loops(struct td_io_loop *accept_loop, void *threads)
{
	struct td_rpc_server *server = accept_loop->server;
	uint32_t count = rt_system_thread_count(threads);
	RT_ASSERT(server->loops == NULL && !atomic_load(&server->stopping));
	server->loops = RT_MUST(calloc(count, sizeof(*server->loops)));
	server->loop_count = count;
	for (uint32_t i = 0; i < count; i++) {
		td_io_loop_init(&server->loops[i], server, rt_system_thread(threads, i));
	}
}

void td_rpc_server_use_threads(struct td_rpc_server *server, struct rt_system *threads)
{
	rpc_server_step(server->accept_loop, rpc_server_add_loops, threads);
}

/* ---- close ---- */

static void rpc_server_stop_accepting(struct td_io_loop *accept_loop, void *arg)
{
	(void)arg;
	td_acceptor_stop(accept_loop->server);
}

static void rpc_server_evacuate(struct td_io_loop *loop, void *arg)
{
	(void)arg;
	td_io_loop_evacuate(loop);
}

/* A loop has seen `stopping` once its step has run. So no connection leaves the accept loop after
 * the first step, and one that has left arrives before the step of its new loop. */
void td_rpc_server_stop(struct td_rpc_server *server)
{
	if (atomic_exchange(&server->stopping, true)) {
		return;
	}
	if (!server->running) {
		td_acceptor_stop(server);
		return;
	}
	rpc_server_step(server->accept_loop, rpc_server_stop_accepting, NULL);
	for (uint32_t i = 0; i < server->loop_count; i++) {
		rpc_server_step(&server->loops[i], rpc_server_evacuate, NULL);
	}
	for (uint32_t i = 0; i < server->loop_count; i++) {
		rpc_server_wait_for_none(&server->loops[i].count);
	}
	rpc_server_wait_for_none(&server->posting);
	for (uint32_t i = 0; i < server->loop_count; i++) {
		rpc_server_step(&server->loops[i], NULL, NULL);
	}
}

static void rpc_server_look_for_unsent(struct td_io_loop *accept_loop, void *found)
{
	*(bool *)found =
		td_io_loop_has_unsent(accept_loop) || td_ws_has_unsent(accept_loop->server->ws);
}

static void rpc_server_hang_up(struct td_io_loop *accept_loop, void *arg)
{
	(void)arg;
	td_io_loop_close_all(accept_loop);
}

static void rpc_server_send_the_rest(struct td_rpc_server *server)
{
	rpc_server_wait_for_none(&server->active);
	rpc_server_wait_for_none(&server->posting);
	uint64_t end_ms = rt_clock_now_ms() + SEND_WITHIN_MS;
	for (bool unsent = true; unsent && rt_clock_now_ms() < end_ms; uv_sleep(unsent ? 1 : 0)) {
		rpc_server_step(server->accept_loop, rpc_server_look_for_unsent, &unsent);
	}
	if (atomic_load(&server->connections) > 0) {
		/* nng's REQ forgets an answer if the connection ends before it is asked for. */
		uv_sleep(LINGER_MS);
	}
	rpc_server_step(server->accept_loop, rpc_server_hang_up, NULL);
	rpc_server_wait_for_none(&server->accept_loop->count);
}

void td_rpc_server_close(struct td_rpc_server *server)
{
	if (server == NULL) {
		return;
	}
	td_rpc_server_stop(server);
	if (server->running) {
		rpc_server_send_the_rest(server);
	}
	if (server->ws != NULL && !td_ws_close(server->ws)) {
		return;
	}
	if (server->own != NULL) {
		rt_system_stop(server->own);
	}
	if (server->ws != NULL) {
		td_ws_stop_callbacks(server->ws);
	}
	rt_system_free(server->own);
	if (server->ws != NULL) {
		td_ws_free(server->ws);
	}
	for (size_t i = 0; i < TD_URLS_MAX; i++) {
		free(server->urls[i]);
	}
	td_counters_free(server->options.beside == NULL ? server->counters : NULL);
	free(server->loops);
	free(server->accept_loop);
	free(server);
}

void td_rpc_server_stats(const struct td_rpc_server *server, struct td_rpc_server_stats *out)
{
	*out = (struct td_rpc_server_stats){
		.connections = atomic_load(&server->connections),
		.connections_max = server->options.connections_max,
		.messages_in_flight = atomic_load(&server->active),
		.messages = atomic_load(&server->messages),
		.calls = atomic_load(&server->calls),
		.malformed = atomic_load(&server->malformed),
		.busy = atomic_load(&server->busy),
		.refused_connections = atomic_load(&server->refused),
		.send_failures = atomic_load(&server->send_failures),
	};
}

const struct td_counters *td_rpc_server_counters(const struct td_rpc_server *server)
{
	return server->counters;
}
