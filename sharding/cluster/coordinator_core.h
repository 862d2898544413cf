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
#include "sharding/cluster/copysets.h"
#include "sharding/cluster/reports.h"

/* A call to the entity "cluster" that is in flight. */
struct sh_pending_call {
	uint64_t ticket; /* 0 if no call is in flight */
	uint64_t at_ms;
};

/* Which version of the cluster table (members, placements, leaders) a node was last sent. */
struct sh_pushed_table {
	uint64_t node, at_ms, version, routes;
	bool left; /* the node has just left the cluster, and must get the table that says so */
};

struct sh_coordinator {
	struct sh_coordinator_options options;

	bool awake;
	uint64_t now, woke, term;
	uint64_t tick_at, ticked, push_at, pushed;

	Troupe__Cluster__ClusterState *state; /* NULL until the entity has responded */
	uint64_t version;                     /* sequence number of that state */
	bool stale;                           /* a newer state exists, and must be queried */
	/* asked_ms is when the entity "cluster" was last queried for its state. hold_ms is the end
	 * of a backoff, before which no command is sent to that entity. */
	uint64_t asked_ms, hold_ms;
	struct sh_pending_call query, command;
	/* true while port->ask is executing, to detect a port that responds before it returns */
	bool asking;
	uint64_t tickets;
	const char *doing; /* name of the command in flight */

	struct sh_reports reports; /* initialised when the first state arrives */
	struct sh_pushed_table told[SH_CLUSTER_KNOWN_MAX];
	uint32_t told_count;

	/* Scratch arrays for sh_allocate, of group_count elements each. */
	struct sh_alloc_group *groups;
	struct sh_placement *next;
	uint32_t group_count;
	struct sh_copysets copysets;
};

/* ---- coordinator.c ---- */
/* Returns true if the node is reachable. This node always is. */
bool sh_coordinator_reaches(const struct sh_coordinator *coordinator, uint64_t node);
/* Returns the ms since the node's last report, or since this coordinator was activated or resumed
 * after a stall, if that is later. */
uint64_t sh_coordinator_silent_ms(
	const struct sh_coordinator *coordinator, uint64_t node, uint64_t now_ms);
/* Fills *out with the group's state, as input for sh_allocate. */
void sh_coordinator_group(const struct sh_coordinator *coordinator, uint32_t group, uint64_t now_ms,
	struct sh_alloc_group *out);
/* Sends a command that expects the known state's version. If sending fails, the next tick decides
 * again. Always returns true, meaning that nothing else is to be decided now. */
bool sh_coordinator_command(
	struct sh_coordinator *coordinator, const char *name, const ProtobufCMessage *message);

/* ---- coordinator_decide.c ---- */
/* Sends the first command that is due, if the newest state is known and no command is in flight. */
void sh_coordinator_decide(struct sh_coordinator *coordinator);

/* ---- coordinator_push.c ---- */
/* Sends the table to every node that has not got it, or is due to get it again. */
void sh_coordinator_push(struct sh_coordinator *coordinator);
/* Notes which nodes have left the cluster according to `newer`, so that they are sent the cluster
 * table one last time. Call it before `newer` replaces the state. */
void sh_coordinator_note_left(
	struct sh_coordinator *coordinator, const Troupe__Cluster__ClusterState *newer);

#endif
