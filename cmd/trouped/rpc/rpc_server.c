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

/* ---- steps in a hall ---- */

struct hall_step {
	struct rt_post post;
	struct td_hall *hall;
	void (*run)(struct td_hall *hall, void *arg);
	void *arg;
	uv_sem_t done;
};

static void listener_run_step(struct rt_thread *worker, struct rt_post *post)
{
	struct hall_step *step = RT_CONTAINER(post, struct hall_step, post);
	(void)worker;
	if (step->run != NULL) {
		step->run(step->hall, step->arg);
	}
	uv_sem_post(&step->done);
}

/* Runs a function on the hall's thread, after all that was posted there, and waits for it. */
static void listener_step(struct td_hall *hall, void (*run)(struct td_hall *, void *), void *arg)
{
	struct hall_step step = {
		.post.run = listener_run_step, .hall = hall, .run = run, .arg = arg};
	RT_ASSERT(uv_sem_init(&step.done, 0) == 0);
	rt_thread_post(hall->worker, &step.post);
	uv_sem_wait(&step.done);
	uv_sem_destroy(&step.done);
}

static void listener_wait_for_none(const _Atomic uint32_t *count)
{
	while (atomic_load(count) > 0) {
		uv_sleep(1);
	}
}

/* ---- open ---- */

static void listener_defaults(struct td_listener_options *options)
{
#define OR(field, value) (options->field != 0 ? options->field : (value))
	options->calls_max = OR(calls_max, 65536);
	options->client_calls_max = OR(client_calls_max, 16384);
	options->polls_max = OR(polls_max, 1536);
	options->patience_ms = OR(patience_ms, 10000);
	options->held_bytes_max = OR(held_bytes_max, rt_budget(RT_BUDGET_HELD));
#undef OR
}

/* What clients dial: the port that the system chose in place of 0. */
static char *listener_dialable(const char *url, int port)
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

static rt_err listener_set_up(struct td_listener *listener, struct rt_errinfo *info)
{
	const struct rt_system_options one = {.threads = 1, .spin_us = RT_SPIN_NONE};
	RT_TRY(rt_system_new(&one, &listener->own, info));
	listener->lobby = RT_MUST(calloc(1, sizeof(*listener->lobby)));
	td_hall_init(listener->lobby, listener, rt_system_thread(listener->own, 0));
	for (size_t i = 0; i < listener->options.url_count; i++) {
		const char *url = listener->options.urls[i];
		int port = 0;
		if (td_url_is_tls(url) && listener->options.tls == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"listen on %s: that needs --tls auto, or --tls-cert and --tls-key",
				url);
		}
		RT_TRY(td_url_is_nngs(url) ? td_ws_listen(listener, url, &port, info)
					   : td_ports_open(&listener->entrance, url, &port, info));
		listener->urls[i] = listener_dialable(url, port);
	}
	RT_TRY(td_entrance_start(listener, info));
	RT_TRY(rt_system_start(listener->own, info));
	listener->running = true;
	return RT_OK;
}

rt_err td_listener_open(const struct td_listener_options *options, struct td_listener **out,
	struct rt_errinfo *info)
{
	if (options->url_count == 0 || options->url_count > TD_URLS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "1 to %u URLs", TD_URLS_MAX);
	}
	struct td_listener *listener = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*listener)));
	memset(listener, 0, sizeof(*listener));
	listener->options = *options;
	listener_defaults(&listener->options);
	listener->counters = options->beside != NULL ? options->beside->counters
						     : td_counters_new("rpc", options->registry);
	listener->options.alerts =
		options->beside != NULL ? options->beside->options.alerts : options->alerts;
	td_entrance_init(listener);
	rt_err err = listener_set_up(listener, info);
	if (err != RT_OK) {
		td_listener_close(listener);
		return err;
	}
	*out = listener;
	return RT_OK;
}

const char *td_listener_url(const struct td_listener *listener, size_t index)
{
	return index < listener->options.url_count ? listener->urls[index] : NULL;
}

static void listener_add_halls(struct td_hall *lobby, void *workers)
{
	struct td_listener *listener = lobby->listener;
	uint32_t count = rt_system_thread_count(workers);
	RT_ASSERT(listener->halls == NULL && !atomic_load(&listener->stopping));
	listener->halls = RT_MUST(calloc(count, sizeof(*listener->halls)));
	listener->hall_count = count;
	for (uint32_t i = 0; i < count; i++) {
		td_hall_init(&listener->halls[i], listener, rt_system_thread(workers, i));
	}
}

void td_listener_use(struct td_listener *listener, struct rt_system *workers)
{
	listener_step(listener->lobby, listener_add_halls, workers);
}

/* ---- close ---- */

static void listener_stop_accepting(struct td_hall *lobby, void *arg)
{
	(void)arg;
	td_entrance_stop(lobby->listener);
}

static void listener_vacate(struct td_hall *hall, void *arg)
{
	(void)arg;
	td_hall_vacate(hall);
}

/* After its step a hall has seen `stopping`. So nothing moves out of the lobby after the first one,
 * and what has moved arrives before the step of its hall. */
void td_listener_stop(struct td_listener *listener)
{
	if (atomic_exchange(&listener->stopping, true)) {
		return;
	}
	if (!listener->running) {
		td_entrance_stop(listener);
		return;
	}
	listener_step(listener->lobby, listener_stop_accepting, NULL);
	for (uint32_t i = 0; i < listener->hall_count; i++) {
		listener_step(&listener->halls[i], listener_vacate, NULL);
	}
	for (uint32_t i = 0; i < listener->hall_count; i++) {
		listener_wait_for_none(&listener->halls[i].count);
	}
	listener_wait_for_none(&listener->posting);
	for (uint32_t i = 0; i < listener->hall_count; i++) {
		listener_step(&listener->halls[i], NULL, NULL);
	}
}

static void listener_look_for_unsent(struct td_hall *lobby, void *found)
{
	*(bool *)found = td_hall_has_unsent(lobby) || td_ws_has_unsent(lobby->listener->ws);
}

static void listener_hang_up(struct td_hall *lobby, void *arg)
{
	(void)arg;
	td_hall_close_all(lobby);
}

static void listener_send_the_rest(struct td_listener *listener)
{
	listener_wait_for_none(&listener->active);
	listener_wait_for_none(&listener->posting);
	uint64_t end_ms = rt_clock_now_ms() + SEND_WITHIN_MS;
	for (bool unsent = true; unsent && rt_clock_now_ms() < end_ms; uv_sleep(unsent ? 1 : 0)) {
		listener_step(listener->lobby, listener_look_for_unsent, &unsent);
	}
	if (atomic_load(&listener->connections) > 0) {
		/* nng's REQ forgets an answer if the connection ends before it is asked for. */
		uv_sleep(LINGER_MS);
	}
	listener_step(listener->lobby, listener_hang_up, NULL);
	listener_wait_for_none(&listener->lobby->count);
}

void td_listener_close(struct td_listener *listener)
{
	if (listener == NULL) {
		return;
	}
	td_listener_stop(listener);
	if (listener->running) {
		listener_send_the_rest(listener);
	}
	if (listener->ws != NULL && !td_ws_close(listener->ws)) {
		return;
	}
	if (listener->own != NULL) {
		rt_system_stop(listener->own);
	}
	if (listener->ws != NULL) {
		td_ws_quiet(listener->ws);
	}
	rt_system_free(listener->own);
	if (listener->ws != NULL) {
		td_ws_free(listener->ws);
	}
	for (size_t i = 0; i < TD_URLS_MAX; i++) {
		free(listener->urls[i]);
	}
	td_counters_free(listener->options.beside == NULL ? listener->counters : NULL);
	free(listener->halls);
	free(listener->lobby);
	free(listener);
}

void td_listener_stats(const struct td_listener *listener, struct td_listener_stats *out)
{
	*out = (struct td_listener_stats){
		.connections = atomic_load(&listener->connections),
		.connections_max = listener->options.connections_max,
		.messages_under_way = atomic_load(&listener->active),
		.messages = atomic_load(&listener->messages),
		.calls = atomic_load(&listener->calls),
		.malformed = atomic_load(&listener->malformed),
		.busy = atomic_load(&listener->busy),
		.refused_connections = atomic_load(&listener->refused),
		.send_failures = atomic_load(&listener->send_failures),
	};
}

const struct td_counters *td_listener_tally(const struct td_listener *listener)
{
	return listener->counters;
}
