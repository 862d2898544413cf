/*
 * gate.h - turns the feature `runs` on without an operator's command.
 *
 * The process managers of workers and modules wait while the feature is off. So a node that has
 * such a process manager asks the entity "cluster" to turn the feature on, which that entity
 * refuses while any member is older than 0.15.0. A cluster without such process managers never
 * asks, and so can still be rolled back.
 */
#ifndef ACTORS_CONSUMER_PROCESS_GATE_H
#define ACTORS_CONSUMER_PROCESS_GATE_H

#include "actors/catalog/registry.h"
#include "actors/consumer/feed/request.h"

/* The end of a status message, which follows the name of a process manager. */
#define AC_GATE_WAITS                                                                          \
	"waits until every node runs 0.15.0 or later, and then goes on by itself; finish the " \
	"upgrade; to see each node's version: troupe cluster status"

/* Returns true if the feature is on. Otherwise asks for it, unless *retry_ms lies in the future.
 * Call it on the port's thread, with *retry_ms initially 0. */
bool ac_gate_open(
	const struct ac_registry *registry, const struct ac_request_port *port, uint64_t *retry_ms);

#endif
