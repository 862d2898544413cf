/*
 * rpc_server.h - the server for the binary client protocol (docs/protocol.md).
 *
 * A message from a client is a batch of calls. The server parses the message, hands the calls to
 * the node, and sends back one message with all responses.
 *
 * Threads:  call open, use_threads, stop and close from one thread that is not a shard thread. A
 *           connection starts on the server's accept thread and later moves to a shard thread.
 * Memory:   a message stays allocated until its last call is done, because the calls point into it.
 * Limits:   the options below; up to 256 MiB of messages in total; 32 MiB and 256 messages for each
 *           connection. A message over a limit gets BUSY, as does a message on a connection over
 *           the connection limit. A client is disconnected if it sends more than PR_FRAME_MAX,
 *           stalls inside a message, or does not read its responses. Where tokens are required,
 *           unauthenticated connections are served in a fair queue and are evicted for new
 *           connections (runtime/tls/handshake_queue.h).
 * Blocking: close waits for the calls in flight, so the node must still complete them.
 */
#ifndef CMD_TROUPED_RPC_RPC_SERVER_H
#define CMD_TROUPED_RPC_RPC_SERVER_H

#include <stddef.h>
#include <stdint.h>

#include "cmd/trouped/alerts/alerts.h"
#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/metrics/counters.h"
#include "cmd/trouped/net/listen.h"
#include "cmd/trouped/rpc/origins.h"
#include "proto/json.h"
#include "runtime/base/err.h"
#include "runtime/tls/tls.h"
#include "sharding/node/node.h"

struct td_rpc_server;

/* Callbacks that handle calls about projections and views. On a node without the write role they
 * handle every call except PING. */
struct td_view_hooks {
	/* Accepts a call and completes it now or later. Must not block. NULL if this node has no
	 * handler for such calls. */
	void (*take)(void *arg, struct ac_call *call);
	/* Appends the status of the views to `out` as a JSON array. Must not block. NULL if this
	 * node runs no views. */
	void (*status)(void *arg, struct pr_buffer *out);
	void *arg;
};

struct td_rpc_server_options {
	/* The URLs to listen on; their schemes are tcp://, tls+tcp://, ipc:// or ws://. */
	const char *const *urls;
	size_t url_count;
	/* The node that executes the calls. If NULL, all calls go to `views`. */
	struct sh_node *node;
	/* The aggregate types by which the metrics count calls. May be NULL. */
	const struct ac_registry *registry;
	struct td_view_hooks views;
	struct td_auth *auth;
	/* The alerts to add to status responses. If NULL, a status lists only the alerts that
	 * follow from its own fields. */
	struct td_alerts *alerts;
	/* The TLS context, or NULL to disable TLS. TLS is accepted on tcp:// URLs too, but never on
	 * ws://. */
	struct rt_tls *tls;
	/* If true, tls+tcp:// URLs accept plaintext connections too. */
	bool lenient;
	/* The host names and web origins from which a browser page may connect to ws://. */
	struct td_origins origins;
	/* NULL, except in the server of the node's local socket, where it points to the main RPC
	 * server. The local socket reports that server's statistics and shares its counters. */
	const struct td_rpc_server *beside;
	/* The most client connections; 0 allows as many as memory and file descriptors do. An
	 * eighth of the descriptors is always reserved for the store and the cluster. With 0,
	 * `descriptors_wanted` more are reserved, up to a quarter of all. */
	uint32_t connections_max;
	/* The file descriptors that other servers in this process need for their connections. */
	uint32_t descriptors_wanted;

	/* The remaining limits exist so that tests can lower them; 0 selects the default. */

	/* The most calls in flight on all connections together (default: 65,536). */
	uint32_t calls_max;
	/* The most calls in flight on one connection (default: 16,384). */
	uint32_t client_calls_max;
	/* The most messages that may long-poll for events at once (default: 1,536). */
	uint32_t polls_max;
	/* How long a client may make no progress in sending or reading before it is disconnected
	 * (default: 10,000). */
	uint32_t stall_timeout_ms;
	/* The most memory that is buffered for all stalled clients together (default: 512 MiB, less
	 * on a small machine). */
	size_t held_bytes_max;
};

/* Listens on all URLs and starts the accept thread. Returns RT_E_INVAL for a malformed URL or
 * for tls+tcp:// without options->tls, RT_E_IO if an address is in use or not permitted, or
 * RT_E_NOMEM. */
rt_err td_rpc_server_open(const struct td_rpc_server_options *options, struct td_rpc_server **out,
	struct rt_errinfo *info);
/* Returns the URL by which clients reach options.urls[index]: a port of 0 is replaced by the port
 * that was bound. The string is valid until close. */
const char *td_rpc_server_url(const struct td_rpc_server *server, size_t index);

/* Distributes connections among these shard threads from now on. The threads must run until
 * td_rpc_server_stop has returned. Call it at most once. */
void td_rpc_server_use_threads(struct td_rpc_server *server, struct rt_system *threads);

/* Stops passing calls to the node. Once it has returned, new calls get UNAVAILABLE, new connections
 * are refused and the shard threads are no longer used. Calls in flight continue. Idempotent. */
void td_rpc_server_stop(struct td_rpc_server *server);
/* Stops the server, waits until the calls in flight are complete and their responses sent, then
 * closes all connections and frees the server. NULL is a no-op. */
void td_rpc_server_close(struct td_rpc_server *server);

struct td_rpc_server_stats {
	uint32_t connections, connections_max;
	uint32_t messages_in_flight;
	uint64_t messages, calls; /* totals since the server was opened */
	uint64_t malformed, busy, refused_connections, send_failures;
};
void td_rpc_server_stats(const struct td_rpc_server *server, struct td_rpc_server_stats *out);
/* Returns the metric counters of the calls to this server and to the local socket beside it. They
 * are valid until close. */
const struct td_counters *td_rpc_server_counters(const struct td_rpc_server *server);

/* Completes a node's status, which is JSON without blanks between tokens: adds the views and the
 * alerts, redacts what the caller may not see, and follows each renamed field with a copy under its
 * conventional name, such as "alerts" for "troubles". */
void td_status_complete(struct pr_buffer *status, const struct td_view_hooks *views,
	struct td_alerts *alerts, const struct td_caller *caller);

/* Validates a URL to listen on. Sets *out_loopback to true if only programs on this machine can
 * reach it (a loopback address, ipc or inproc). Returns RT_E_INVAL if the URL is malformed or its
 * transport is not supported. */
rt_err td_url_check(const char *url, bool *out_loopback, struct rt_errinfo *info);

#endif
