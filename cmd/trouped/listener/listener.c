#include "cmd/trouped/listener/listener.h"

#include <nng/nng.h>
#include <nng/supplemental/util/platform.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/listener/connection.h"
#include "cmd/trouped/listener/listener_core.h"
#include "runtime/base/assert.h"

#define CLIENT_MESSAGES_MAX 256u
#define CLIENT_BYTES_MAX    (32u * 1024u * 1024u)
#define LINGER_MS           20

/* An nng thread: must not block. */
static void listener_on_pipe(nng_pipe pipe, nng_pipe_ev event, void *arg)
{
	struct td_listener *listener = arg;
	uint32_t id = (uint32_t)nng_pipe_id(pipe);
	if (event == NNG_PIPE_EV_REM_POST) {
		td_peers_remove(listener->peers, id);
		atomic_fetch_add(&listener->submitting, 1); /* The node stays meanwhile. */
		if (!atomic_load(&listener->stopping) && listener->options.node != NULL) {
			sh_node_hung_up(listener->options.node, id);
		}
		atomic_fetch_sub(&listener->submitting, 1);
	} else if (atomic_load(&listener->stopping) ||
		   !td_peers_admit(listener->peers, id, td_connection_key(pipe))) {
		atomic_fetch_add_explicit(&listener->refused, 1, memory_order_relaxed);
		nng_pipe_close(pipe);
	}
}

static void listener_defaults(struct td_listener_options *options)
{
#define OR(field, value) (options->field != 0 ? options->field : (value))
	options->contexts = OR(contexts, 2048);
	options->connections_max = OR(connections_max, 1024);
	options->calls_max = OR(calls_max, 65536);
	options->client_calls_max = OR(client_calls_max, 16384);
	options->send_timeout_ms = OR(send_timeout_ms, 250);
#undef OR
}

static rt_err listener_open_doors(struct td_listener *listener, struct rt_errinfo *info)
{
	uint32_t count = listener->options.contexts;
	listener->doors = RT_MUST(aligned_alloc(RT_CACHELINE, count * sizeof(*listener->doors)));
	memset(listener->doors, 0, count * sizeof(*listener->doors));
	for (; listener->door_count < count; listener->door_count++) {
		struct td_door *door = &listener->doors[listener->door_count];
		door->listener = listener;
		door->state = TD_DOOR_SHUT;
		int failed = nng_aio_alloc(&door->aio, td_door_moved, door);
		if (failed == 0) {
			failed = nng_ctx_open(&door->ctx, listener->socket.at);
		}
		if (failed != 0) {
			nng_aio_free(door->aio);
			return rt_errinfo_set(info, RT_E_NOMEM, "context %u: %s",
				listener->door_count, nng_strerror(failed));
		}
	}
	return RT_OK;
}

static rt_err listener_set_up(struct td_listener *listener, struct rt_errinfo *info)
{
	const struct td_listener_options *options = &listener->options;
	const struct td_peer_limits limits = {.connections = options->connections_max,
		.messages = CLIENT_MESSAGES_MAX,
		.calls = options->client_calls_max,
		.bytes = CLIENT_BYTES_MAX};
	listener->peers = td_peers_new(&limits);
	listener->pool = td_callpool_new(options->calls_max);
	RT_TRY(td_socket_open(&listener->socket, listener_on_pipe, listener, info));
	RT_TRY(listener_open_doors(listener, info));
	for (uint32_t i = 0; i < listener->door_count; i++) {
		td_door_receive(&listener->doors[i]);
	}
	for (size_t i = 0; i < options->url_count; i++) {
		RT_TRY(td_socket_listen(&listener->socket, options->urls[i], info));
	}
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
	return index < listener->socket.url_count ? listener->socket.urls[index] : NULL;
}

void td_listener_stop(struct td_listener *listener)
{
	/* The nng listeners stay: closing one closes its connections and loses answers. */
	atomic_store(&listener->stopping, true);
	while (atomic_load(&listener->submitting) > 0) {
		nng_msleep(1);
	}
}

void td_listener_close(struct td_listener *listener)
{
	if (listener == NULL) {
		return;
	}
	td_listener_stop(listener);
	while (atomic_load(&listener->active) > 0) {
		nng_msleep(1);
	}
	if (listener->socket.open) {
		if (td_peers_count(listener->peers) > 0) {
			/* nng does not linger: a context is done when its answer is with the
			 * connection, and closing throws away what the kernel has not taken. */
			nng_msleep(LINGER_MS);
		}
		if (!td_socket_close(&listener->socket)) {
			return;
		}
	}
	for (uint32_t i = 0; i < listener->door_count; i++) {
		nng_aio_stop(listener->doors[i].aio); /* waits for its callback */
		nng_aio_free(listener->doors[i].aio);
	}
	free(listener->doors);
	td_callpool_free(listener->pool);
	td_peers_free(listener->peers);
	td_socket_done(&listener->socket);
	free(listener);
}

void td_listener_stats(const struct td_listener *listener, struct td_listener_stats *out)
{
	*out = (struct td_listener_stats){
		.connections = td_peers_count(listener->peers),
		.messages_under_way = atomic_load(&listener->active),
		.messages = atomic_load(&listener->messages),
		.calls = atomic_load(&listener->calls),
		.malformed = atomic_load(&listener->malformed),
		.busy = atomic_load(&listener->busy),
		.refused_connections = atomic_load(&listener->refused),
		.send_failures = atomic_load(&listener->send_failures),
	};
}
