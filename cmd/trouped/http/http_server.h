/*
 * http_server.h - the HTTP server. It serves the routes of all applications, the generic routes of
 * every aggregate and view, the routes for operators, and the web pages.
 *
 * Threads:  call open, use_threads, stop and close from one thread that is not a shard thread. The
 *           server's own thread accepts connections and serves the requests that may take long.
 *           Connections that send commands and queries move to the shard threads.
 * Limits:   TD_CONNECTIONS_MAX and the options below; docs/limits.md says how a client sees them.
 * Blocking: close waits for the calls in flight, so the node must still complete them.
 */
#ifndef CMD_TROUPED_HTTP_HTTP_SERVER_H
#define CMD_TROUPED_HTTP_HTTP_SERVER_H

#include "actors/catalog/registry.h"
#include "cmd/trouped/internal_client.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "runtime/base/err.h"
#include "sharding/node/node.h"

/* The default limit on connections. Half as many event streams are allowed in addition. */
#define TD_CONNECTIONS_MAX 10000u

struct td_http_server;
struct td_traces;
/* Defined in upload.h. */
struct td_upload_route;

struct td_http_server_options {
	const char *address; /* HOST:PORT to listen on; port 0 picks a free port. */
	/* If true and the port is in use, the server logs a warning and listens on a free port. */
	bool any_port;
	const struct ac_registry *registry;
	/* The node that executes the calls. If NULL, calls go to `client` or to `views`. */
	struct sh_node *node;
	/* The RPC server, whose statistics /metrics includes. May be NULL. */
	const struct td_rpc_server *rpc_server;
	struct td_view_hooks views;
	struct td_auth *auth;
	/* Receives a span for each request. NULL disables tracing. */
	struct td_traces *traces;
	/* The alerts to add to status responses. If NULL, a status lists only the alerts that
	 * follow from its own fields. */
	struct td_alerts *alerts;
	struct rt_tls *tls; /* The TLS context, or NULL for plain HTTP. */
	/* If true, plain HTTP is accepted on the same port as TLS. */
	bool lenient;
	/* The host names and web origins that requests may name. */
	struct td_origins origins;
	/* The route groups to serve (the words of --routes), as a NULL-terminated list. NULL serves
	 * all. */
	const char *const *routes;
	/* Returns true if the views have caught up; /health/ready calls it with views.arg. NULL if
	 * the node runs no views. */
	bool (*caught_up)(void *arg);
	/* The client that forwards reads to other nodes if `node` is NULL. Set its fields, but do
	 * not open it. */
	struct td_client client;
	/* The routes that accept file uploads, as a NULL-terminated list. May be NULL. */
	const struct td_upload_route *const *uploads;
	/* If true, only the routes of applications, /health and /openapi.json are served, and no
	 * web pages. */
	bool applications_only;
	const char *spool_dir; /* The directory for uploaded files. NULL means /tmp. */
	/* The most requests in flight, not counting event streams. 0 means as many as the
	 * connection limit. */
	uint32_t requests_max;
	/* The most connections; 0 means TD_CONNECTIONS_MAX. The server lowers it if file
	 * descriptors are scarce. */
	uint32_t connections_max;
};

/* Listens on options->address and starts the server's thread. Returns RT_E_INVAL for a malformed
 * address, an unknown route group or an invalid route, RT_E_EXISTS if two routes collide, or
 * RT_E_IO if it cannot listen. */
rt_err td_http_server_open(const struct td_http_server_options *options,
	struct td_http_server **out, struct rt_errinfo *info);
/* Returns the server's base URL with the port that was bound, such as "http://127.0.0.1:7480". The
 * string is valid until close. */
const char *td_http_server_url(const struct td_http_server *server);
/* Distributes connections among these shard threads from now on. The threads must run until
 * td_http_server_stop has returned. Call it at most once. */
void td_http_server_use_threads(struct td_http_server *server, struct rt_system *threads);
/* Returns how many calls, requests and connections were rejected for lack of capacity since the
 * server was opened. Any thread may call it. */
uint64_t td_http_server_busy(const struct td_http_server *server);

/* Stops passing calls to the node. Once it has returned, new calls get 503 and the shard threads
 * are no longer used. Calls in flight continue. Idempotent. */
void td_http_server_stop(struct td_http_server *server);
/* Stops the server, waits until all requests in flight have their responses, then closes all
 * connections and frees the server. NULL is a no-op. */
void td_http_server_close(struct td_http_server *server);

#endif
