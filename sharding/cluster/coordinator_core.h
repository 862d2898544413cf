/*
 * coordinator_core.h - private declarations shared by the files of the coordinator (coordinator.h).
 *
 *   coordinator.c         life cycle, calls to the entity, incoming reports
 *   coordinator_decide.c  chooses the next command
 *   coordinator_push.c    sends the table to the nodes
 *   coordinator_status.c  prints the cluster's status as JSON
 */
#ifndef SHARDING_CLUSTER_COORDINATOR_CORE_H
#define SHARDING_CLUSTER_COORDINATOR_CORE_H

#include "sharding/cluster/allocate.h"
#include "sharding/cluster/coordinator.h"
#include "sharding/cluster/reports.h"

/* A call to the entity "cluster" that is in flight. */
struct sh_pending_call {
	uint64_t ticket; /* 0: none */
	uint64_t at_ms;
};

/* The newest table that a node was sent. */
struct sh_pushed_table {
	uint64_t node, at_ms, version, routes;
	bool left; /* it has just left the cluster, and the next table says so */
};

struct sh_coordinator {
	struct sh_coordinator_options options;

	bool awake;
	uint64_t now, woke, term;
	uint64_t tick_at, ticked, push_at, pushed;

	Troupe__Cluster__ClusterState *state; /* NULL: not known yet */
	uint64_t version;                     /* of the state */
	bool stale;                           /* there is a newer one: ask for it */
	uint64_t asked_ms, hold_ms;           /* no command before that */
	struct sh_pending_call query, command;
	bool asking; /* inside of port->ask */
	uint64_t tickets;
	const char *doing; /* name of the command */

	struct sh_reports reports; /* from the first state on */
	struct sh_pushed_table told[SH_CLUSTER_KNOWN_MAX];
	uint32_t told_count;

	/* For one plan at a time; group_count each. */
	struct sh_alloc_group *groups;
	struct sh_placement *next;
	uint32_t group_count;
};

/* ---- coordinator.c ---- */
/* Whether the node is reachable; this one always is. */
bool sh_coordinator_reaches(const struct sh_coordinator *coordinator, uint64_t node);
/* Since the node's last report, or since this coordinator could have heard one. */
uint64_t sh_coordinator_silent_ms(
	const struct sh_coordinator *coordinator, uint64_t node, uint64_t now_ms);
/* The group as the plan sees it. */
void sh_coordinator_group(const struct sh_coordinator *coordinator, uint32_t group, uint64_t now_ms,
	struct sh_alloc_group *out);
/* Sends a command that rests on the state as it is known; if that fails, the next tick decides
 * anew. Always true: nothing else is decided now. */
bool sh_coordinator_command(
	struct sh_coordinator *coordinator, const char *name, const ProtobufCMessage *message);

/* ---- coordinator_decide.c ---- */
/* Sends the first command that is due, if the newest state is known and no command is under way. */
void sh_coordinator_decide(struct sh_coordinator *coordinator);

/* ---- coordinator_push.c ---- */
/* Sends the table to every node that has not got it, or is due to get it again. */
void sh_coordinator_push(struct sh_coordinator *coordinator);
/* Before `newer` replaces the state: nodes that leave with it are still to hear so. */
void sh_coordinator_note_left(
	struct sh_coordinator *coordinator, const Troupe__Cluster__ClusterState *newer);

#endif
