/* rpc_server.c - opens, stops and closes the RPC server and reports its statistics. */
#include "cmd/trouped/rpc/rpc_server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define SEND_WITHIN_MS 250u /* how long close waits for the last responses to be sent */
#define LINGER_MS      20u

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

/* Returns a copy of the URL in which a port of 0 is replaced by the port that was bound. */
static char *rpc_server_dialable(const char *url, int port)
{
	size_t length = strlen(url);
	if (strncmp(url, "ws://", 5) == 0) {
		length = 5 + strcspn(url + 5, "/"); /* A path may follow the port. */
	}
	if (port == 0 || length <= 2 || strncmp(url + length - 2, ":0", 2) != 0) {
		return RT_MUST(strdup(url));
	}
	return rt_text_format("%.*s:%d%s", (int)(length - 2), url, port, url + length);
}

static rt_err rpc_server_set_up(struct td_rpc_server *server, struct rt_errinfo *info)
{
	const struct td_rpc_server_options *options = &server->options;
	bool needs_tokens = td_auth_required(options->auth);
	const struct td_net_options net = {.ops = &td_rpc_net_ops,
		.limits = td_net_limits_for_rpc(options->connections_max,
			options->descriptors_wanted, options->tls != NULL),
		.tls = options->tls,
		.queues = options->beside == NULL && (options->tls != NULL || needs_tokens),
		.evicts = needs_tokens,
		.grace_ms = TD_GRACE_MS};
	RT_TRY(td_net_init(&server->net, &net, info));
	for (size_t i = 0; i < options->url_count; i++) {
		const char *url = options->urls[i];
		int port = 0;
		if (td_url_is_tls(url) && options->tls == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"listen on %s: a TLS URL needs --tls auto, or --tls-cert and "
				"--tls-key",
				url);
		}
		RT_TRY(td_url_is_nngs(url) ? td_ws_listen(server, url, &port, info)
					   : td_listen_url(&server->net.sockets, url, &port, info));
		server->urls[i] = rpc_server_dialable(url, port);
	}
	return td_net_start(&server->net, info);
}

rt_err td_rpc_server_open(const struct td_rpc_server_options *options, struct td_rpc_server **out,
	struct rt_errinfo *info)
{
	if (options->url_count == 0 || options->url_count > TD_URLS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the RPC server needs 1 to %u URLs to listen on", TD_URLS_MAX);
	}
	struct td_rpc_server *server = RT_MUST(aligned_alloc(RT_CACHELINE, sizeof(*server)));
	memset(server, 0, sizeof(*server));
	server->options = *options;
	rpc_server_defaults(&server->options);
	server->counters = options->beside != NULL ? options->beside->counters
						   : td_counters_new("rpc", options->registry);
	server->options.alerts =
		options->beside != NULL ? options->beside->options.alerts : options->alerts;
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

void td_rpc_server_use_threads(struct td_rpc_server *server, struct rt_system *threads)
{
	td_net_use_threads(&server->net, threads);
}

/* ---- close ---- */

void td_rpc_server_stop(struct td_rpc_server *server)
{
	td_net_stop_accepting(&server->net);
	td_net_stop(&server->net);
}

static void rpc_server_send_the_rest(struct td_rpc_server *server)
{
	while (atomic_load(&server->active) > 0) {
		uv_sleep(1);
	}
	uint64_t end_ms = rt_clock_now_ms() + SEND_WITHIN_MS;
	while ((td_net_has_unsent(&server->net) || td_ws_has_unsent(server->ws)) &&
		rt_clock_now_ms() < end_ms) {
		uv_sleep(1);
	}
	if (atomic_load(&server->net.connections) > 0) {
		/* Lets clients read: nng's REQ socket drops an unread response on disconnect. */
		uv_sleep(LINGER_MS);
	}
}

void td_rpc_server_close(struct td_rpc_server *server)
{
	if (server == NULL) {
		return;
	}
	td_rpc_server_stop(server);
	if (server->net.running) {
		rpc_server_send_the_rest(server);
	}
	td_net_close(&server->net);
	if (server->ws != NULL) {
		if (!td_ws_close(server->ws)) {
			return;
		}
		rt_system_stop(server->net.own);
		td_ws_stop_callbacks(server->ws);
	}
	td_net_done(&server->net);
	if (server->ws != NULL) {
		td_ws_free(server->ws);
	}
	for (size_t i = 0; i < TD_URLS_MAX; i++) {
		free(server->urls[i]);
	}
	td_counters_free(server->options.beside == NULL ? server->counters : NULL);
	free(server);
}

void td_rpc_server_stats(const struct td_rpc_server *server, struct td_rpc_server_stats *out)
{
	*out = (struct td_rpc_server_stats){
		.connections = atomic_load(&server->net.connections),
		.connections_max = server->net.options.limits.connections,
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
