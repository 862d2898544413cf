/*
 * node_status_hooks.h - the callbacks through which the daemon adds certificates, tracing, effects
 * and memory usage to the node's calls and status.
 *
 * Threads:  any.
 * Memory:   everything that the struct points to is borrowed.
 */
#ifndef CMD_TROUPED_NODE_STATUS_HOOKS_H
#define CMD_TROUPED_NODE_STATUS_HOOKS_H

#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/config/memory_budget.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/traces/traces.h"
#include "cmd/trouped/views/projection_runner.h"

struct td_node_hooks {
	struct td_certs *certs;   /* NULL if TLS is off */
	struct td_traces *traces; /* NULL if tracing is off */
	struct td_views *views;   /* NULL without the view role */
	const struct td_memory_budget *budget;
	struct td_effects *effects; /* NULL without the effects role */
	/* For a process without the write role: its instance name, and the comma-separated URLs of
	 * the nodes that it reads from. */
	const char *instance, *elsewhere;
	struct td_auth *auth; /* must be set before the first call arrives */
};

/* Returns the callback table for struct sh_node_options. */
struct sh_node_hooks td_node_hooks_table(struct td_node_hooks *hooks);
/* Handles any call in a process that has no write role, and therefore no sh_node: serves the
 * status, usage, views and certificate calls, and fails the rest as UNAVAILABLE. */
void td_node_hooks_dispatch(struct td_node_hooks *hooks, struct ac_call *call);

#endif
