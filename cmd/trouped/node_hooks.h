/*
 * node_hooks.h - what the daemon says and notes in its node's place: keys, spans, effects and memory.
 *
 * Threads: any. All that it points to is borrowed.
 */
#ifndef CMD_TROUPED_NODE_HOOKS_H
#define CMD_TROUPED_NODE_HOOKS_H

#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/memory_budget.h"
#include "cmd/trouped/traces/traces.h"
#include "cmd/trouped/views/views.h"

struct td_node_hooks {
	struct td_certs *certs;   /* NULL: nothing is encrypted */
	struct td_traces *traces; /* NULL: no spans are made */
	struct td_views *views;   /* NULL: without the view role */
	const struct td_memory_budget *budget;
	struct td_effects *effects; /* NULL: without that role */
	const char *instance,
		*elsewhere;   /* of a process without a node: its name, and whom it asks */
	struct td_auth *auth; /* set before the first call is taken */
};

struct sh_node_hooks td_node_hooks_table(struct td_node_hooks *hooks);
/* Any call, where there is no node. */
void td_node_hooks_dispatch(struct td_node_hooks *hooks, struct ac_call *call);

#endif
