/* coordinator_push.c - sends the cluster table to each node: when its version changes, when a
 * leader changes, when the node reports an older version, and periodically. */
#include <stdlib.h>

#include "runtime/base/assert.h"
#include "sharding/cluster/coordinator_core.h"

#define PUSH_AGAIN_MS 500u /* resend interval for a node that still reports an older table */

static struct sh_pushed_table *push_told(struct sh_coordinator *coordinator, uint64_t node)
{
	uint32_t at = 0;
	while (at < coordinator->told_count && coordinator->told[at].node != node) {
		at++;
	}
	if (at == coordinator->told_count) {
		if (at == SH_CLUSTER_KNOWN_MAX) {
			/* Reuse the entry of a node that is no longer in the member list. */
			at = 0;
			while (sh_cluster_node(coordinator->state, coordinator->told[at].node)) {
				at++;
				RT_ASSERT(at < SH_CLUSTER_KNOWN_MAX);
			}
		} else {
			coordinator->told_count++;
		}
		coordinator->told[at] = (struct sh_pushed_table){.node = node};
	}
	return &coordinator->told[at];
}

static bool push_is_behind(
	const struct sh_coordinator *coordinator, const struct sh_pushed_table *told)
{
	const struct sh_seen_node *seen = sh_reports_node(&coordinator->reports, told->node);
	return seen != NULL && seen->version < coordinator->version && seen->at_ms >= told->at_ms &&
	       coordinator->now >= told->at_ms + PUSH_AGAIN_MS;
}

static bool push_is_due(const struct sh_coordinator *coordinator,
	const Troupe__Cluster__Member *member, const struct sh_pushed_table *told)
{
	if (member->state == SH_NODE_LEFT) {
		return told->left || push_is_behind(coordinator, told);
	}
	return told->version != coordinator->version ||
	       told->routes != coordinator->reports.routes || push_is_behind(coordinator, told) ||
	       coordinator->now >= told->at_ms + SH_TABLE_EVERY_MS;
}

/* Returns the packed ClusterTable, which the caller frees. Its data is NULL if out of memory. */
static struct rt_bytes push_pack_table(const struct sh_coordinator *coordinator)
{
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	Troupe__Cluster__Route routes[SH_CLUSTER_GROUPS_MAX], *list[SH_CLUSTER_GROUPS_MAX];
	table.version = coordinator->version;
	table.coordinator = coordinator->options.node;
	table.term = coordinator->term;
	table.state = coordinator->state;
	table.routes = list;
	for (uint32_t i = 0; i < coordinator->group_count; i++) {
		const struct sh_seen_group *seen = &coordinator->reports.groups[i];
		if (seen->leader != 0) {
			Troupe__Cluster__Route *route = &routes[table.n_routes];
			troupe__cluster__route__init(route);
			route->shard = i;
			route->leader = seen->leader;
			route->term = seen->term;
			list[table.n_routes++] = route;
		}
	}
	size_t size = troupe__cluster__cluster_table__get_packed_size(&table);
	uint8_t *packed = malloc(size + 1);
	if (packed != NULL) {
		troupe__cluster__cluster_table__pack(&table, packed);
	}
	return rt_bytes_of(packed, size);
}

static uint32_t push_list_due(
	struct sh_coordinator *coordinator, uint64_t due[SH_CLUSTER_KNOWN_MAX])
{
	const Troupe__Cluster__ClusterState *state = coordinator->state;
	uint32_t count = 0;
	for (size_t i = 0; state != NULL && i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (push_is_due(coordinator, member, push_told(coordinator, member->node))) {
			due[count++] = member->node;
		}
	}
	return count;
}

void sh_coordinator_push(struct sh_coordinator *coordinator)
{
	const struct sh_coordinator_port *port = coordinator->options.port;
	uint64_t due[SH_CLUSTER_KNOWN_MAX];
	uint32_t count = push_list_due(coordinator, due);
	coordinator->push_at = UINT64_MAX;
	if (count == 0) {
		return;
	}
	struct rt_bytes table = push_pack_table(coordinator);
	if (table.data == NULL) {
		return; /* The next tick retries. */
	}
	coordinator->pushed = coordinator->now;
	for (uint32_t i = 0; i < count; i++) {
		*push_told(coordinator, due[i]) = (struct sh_pushed_table){.node = due[i],
			.at_ms = coordinator->now,
			.version = coordinator->version,
			.routes = coordinator->reports.routes};
	}
	/* Do not access the coordinator from here on. Pushing the table to this node may call back
	 * with a report, or end this node's leadership. */
	for (uint32_t i = 0; i < count; i++) {
		port->push(port->arg, due[i], table);
	}
	rt_bytes_free(table);
}

void sh_coordinator_note_left(
	struct sh_coordinator *coordinator, const Troupe__Cluster__ClusterState *newer)
{
	for (size_t i = 0; coordinator->state != NULL && i < coordinator->state->n_members; i++) {
		const Troupe__Cluster__Member *old = coordinator->state->members[i];
		const Troupe__Cluster__Member *member = sh_cluster_node(newer, old->node);
		if (old->state != SH_NODE_LEFT && member != NULL && member->state == SH_NODE_LEFT) {
			push_told(coordinator, old->node)->left = true;
		}
	}
}
