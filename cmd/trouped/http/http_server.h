/*
 * http_server.h - the HTTP door: routes of all applications, those that every aggregate and view has,
 * and what operators ask for.
 *
 * Threads:  open, stop and close from one thread. Everything else happens on the gateway's own
 *           thread, which runs one loop; answers of the node are handed to it in batches.
 * Limits:   TD_CONNECTIONS_MAX, and below; docs/http.md names what a client sees of them.
 * Blocking: close waits for the calls under way; the node must still answer them or have done so.
 */
#ifndef CMD_TROUPED_HTTP_HTTP_SERVER_H
#define CMD_TROUPED_HTTP_HTTP_SERVER_H

#include "actors/contract/registry.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "runtime/base/err.h"
#include "sharding/node/node.h"

#define TD_CONNECTIONS_MAX 10000u /* and half as many streams besides */

struct td_http_server;
struct td_traces;
struct td_upload_route; /* upload.h */

struct td_http_server_options {
	const char *address; /* HOST:PORT; port 0: any */
	bool any_port;       /* the port is in use: takes another one and says so */
	const struct ac_registry *registry;
	struct sh_node *node;                   /* NULL: all calls go to views */
	const struct td_rpc_server *rpc_server; /* the other door, for /metrics; NULL: none */
	struct td_view_hooks views;
	struct td_auth *auth;
	struct td_traces *traces;     /* NULL: no spans are made */
	struct td_alerts *alerts;     /* NULL: only those that a status itself shows */
	struct rt_tls *tls;           /* NULL: plain HTTP */
	bool lenient;                 /* plain HTTP beside TLS */
	struct td_origins origins;    /* the host names and web origins that are allowed */
	const char *const *routes;    /* groups that are served, ending with NULL; NULL: all */
	bool (*caught_up)(void *arg); /* have the views caught up? arg: of views; NULL: no views */
	const char *elsewhere;        /* URLs of nodes that have the events, without a node here */
	const struct td_upload_route *const *uploads; /* ends with NULL; NULL: none */
	bool applications_only;   /* no other routes but /health and /openapi.json, and no pages */
	const char *spool_dir;    /* for files that are sent; NULL: /tmp */
	uint32_t requests_max;    /* under way, besides streams; 0: as many as connections */
	uint32_t connections_max; /* 0: TD_CONNECTIONS_MAX. Fewer where descriptors are few */
};

/* RT_E_INVAL: not an address, no such group, or two routes that are the same. RT_E_IO: cannot listen there. */
RT_NODISCARD rt_err td_http_server_open(const struct td_http_server_options *options,
	struct td_http_server **out, struct rt_errinfo *info);
/* "http://127.0.0.1:7480", or https, with the port that was bound. Valid until close. */
const char *td_http_server_url(const struct td_http_server *server);
/* group: a word of --routes. */
bool td_http_server_serves(const struct td_http_server *server, const char *group);
/* Calls, requests and connections for which the node had no room, since open. Any thread. */
uint64_t td_http_server_busy(const struct td_http_server *server);

/* No call reaches the node once this has returned: new ones are answered 503. Calls under way go
 * on. Idempotent. */
void td_http_server_stop(struct td_http_server *server);
/* Stops, waits until everything under way is answered, closes and frees. NULL is a no-op. */
void td_http_server_close(struct td_http_server *server);

#endif
