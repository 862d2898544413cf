/*
 * daemon.h - the parts of one trouped process, and the order in which they start and stop.
 *
 * Threads: the main thread, except for the node's hooks.
 */
#ifndef CMD_TROUPED_DAEMON_H
#define CMD_TROUPED_DAEMON_H

#include "cmd/applications.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/config/config.h"
#include "cmd/trouped/config/listen_addresses.h"
#include "cmd/trouped/config/memory_budget.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/http/http_server.h"
#include "cmd/trouped/inlets/inlets.h"
#include "cmd/trouped/rpc/rpc_server.h"
#include "cmd/trouped/traces/traces.h"
#include "cmd/trouped/views/projection_runner.h"

#define TD_URLS_BYTES    2048u
/* interval at which the node checks whether its certificate has arrived */
#define TD_CERTS_STEP_MS 20u
#define TD_SEEK_MS       1000u /* interval at which a node looks for its cluster */

struct td_daemon {
	struct td_config config;
	struct td_memory_budget budget;
	struct ac_registry *registry;
	struct sh_node *node;       /* NULL without the write role */
	struct td_views *views;     /* NULL without the view role */
	struct td_effects *effects; /* NULL without the effects role */
	struct td_inlets *inlets;   /* NULL without the write role */
	struct td_certs *certs;     /* NULL if TLS is off */
	struct td_traces *traces;   /* NULL if tracing is off */
	struct td_consumers *consumers;
	struct td_issuers *issuers; /* set with the config; may be NULL */
	struct td_auth *auth;
	struct td_alerts *alerts;
	struct rt_hostnames own_names; /* the host names in the node's addresses */
	struct td_rpc_server *rpc_server;
	/* The server of the local socket, and its directory; NULL if the node has neither TLS nor
	 * tokens. */
	struct td_rpc_server *local;
	int local_dir_fd;
	struct td_http_server *gateway;                /* NULL if HTTP is off */
	struct td_loads *loads;                        /* NULL if HTTP or the examples are off */
	char join[TD_URLS_BYTES], feed[TD_URLS_BYTES]; /* comma-separated URLs */
	char instance[160];
	/* NULL-terminated names of the projections that run; if empty, the config decides between
	 * all and none. */
	const char *projections[CMD_LIST_MAX + 1];
	const char *routes[CMD_LIST_MAX + 1];
};

/* Creates and starts the parts that `config` asks for. Returns RT_E_CLOSED if a shutdown was
 * requested meanwhile. Call td_daemon_stop after a failure too. */
rt_err td_daemon_start(struct td_daemon *server, struct rt_errinfo *info);
/* Stops and frees all parts. The node completes the calls in flight, and their responses are sent
 * before the servers close. */
void td_daemon_stop(struct td_daemon *server);
/* Writes the URL at which other parts of this process call this node. */
void td_daemon_own_url(const struct td_daemon *server, char out[TD_URLS_BYTES]);

/* ---- node_status_hooks.c; on any thread ---- */

/* Returns the callbacks through which the daemon adds certificates, tracing, effects and memory
 * usage to the node's calls and status. They read the daemon's fields without a lock, so those
 * parts, and `auth`, must be set before the first call arrives. */
struct sh_node_hooks td_node_hooks_table(struct td_daemon *server);
/* Handles any call in a process that has no write role, and therefore no sh_node: serves the
 * status, usage, views and certificate calls, and fails the rest as UNAVAILABLE. */
void td_node_hooks_dispatch(struct td_daemon *server, struct ac_call *call);

#endif
